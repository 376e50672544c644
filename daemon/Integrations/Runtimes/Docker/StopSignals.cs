using System.Globalization;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>
/// Which signals ask a container to stop. Docker's events do not tell <c>docker stop -s</c> from <c>docker kill -s</c>, so the signal
/// decides. Pure.
/// </summary>
internal static class StopSignals
{
    public const int Term = 15;
    private const int RealTimeMin = 34, RealTimeMax = 64;

    // By number, from 1 (signal(7), x86 and ARM).
    private static readonly string[] Names =
    [
        "HUP", "INT", "QUIT", "ILL", "TRAP", "ABRT", "BUS", "FPE", "KILL", "USR1", "SEGV", "USR2", "PIPE", "ALRM", "TERM", "STKFLT", "CHLD",
        "CONT", "STOP", "TSTP", "TTIN", "TTOU", "URG", "XCPU", "XFSZ", "VTALRM", "PROF", "WINCH", "IO", "PWR", "SYS",
    ];

    public static bool Stops(int signal, string? stopSignal) =>
        Names.ElementAtOrDefault(signal - 1) is "KILL" or "TERM" || signal == Parse(stopSignal);

    /// <summary>These end most servers, but SIGQUIT makes Java print its threads. Other signals reload, or reopen logs.</summary>
    public static bool MayStop(int signal) => Names.ElementAtOrDefault(signal - 1) is "INT" or "QUIT" or "ABRT" or "PWR";

    /// <summary>Reads <c>3</c>, <c>QUIT</c>, <c>SIGQUIT</c> and <c>SIGRTMIN+3</c>; null: it is not a signal.</summary>
    public static int? Parse(string? text)
    {
        var name = (text ?? "").ToUpperInvariant();
        name = name.StartsWith("SIG", StringComparison.Ordinal) ? name[3..] : name;
        return name switch
        {
            ['R', 'T', 'M', 'I', 'N', .. var offset] => RealTimeMin + (offset.Length == 0 ? 0 : Number(offset)),
            ['R', 'T', 'M', 'A', 'X', .. var offset] => RealTimeMax + (offset.Length == 0 ? 0 : Number(offset)),
            _ => Array.IndexOf(Names, name) is >= 0 and var index ? index + 1 : Number(name),
        };
    }

    private static int? Number(string text) =>
        int.TryParse(text, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out var number) ? number : null;
}
