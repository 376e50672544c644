using OverlayNet.Kernel;

namespace OverlayNet.Tools.Output;

/// <summary>Whether somebody looks at what is printed, and how much room there is.</summary>
internal static class Terminal
{
    private const int StandardOutput = 1;
    private const nuint WindowSize = 0x5413;
    private const string Plain = "\u001b[0m", Red = "\u001b[31m", Yellow = "\u001b[33m", Green = "\u001b[32m";
    private static TextWriter? _rawOutput, _rawError;

    /// <summary>From now on, no command can print control characters by accident. Pipes count too: many end at a terminal.</summary>
    public static void FilterConsole()
    {
        (_rawOutput, _rawError) = (Console.Out, Console.Error);
        Console.SetOut(new PrintableWriter(_rawOutput));
        Console.SetError(new PrintableWriter(_rawError));
    }

    /// <summary>For the program's own colours and cursor movements. The caller makes the text between them printable.</summary>
    public static TextWriter Unfiltered(TextWriter writer) =>
        (writer == Console.Out ? _rawOutput : writer == Console.Error ? _rawError : null) ?? writer;

    /// <returns>Null: a pipe or a file, which gets everything as it is.</returns>
    public static int? WidthOf(TextWriter output) =>
        ReferenceEquals(output, Console.Out) && !Console.IsOutputRedirected ? Columns() : null;

    /// <summary>As https://no-color.org asks.</summary>
    public static bool HasColour =>
        Environment.GetEnvironmentVariable("NO_COLOR") is null or "" && Environment.GetEnvironmentVariable("TERM") is not ("dumb" or null);

    /// <param name="text">Perhaps padded.</param>
    /// <param name="state">A word for a state; others stay as they are.</param>
    public static string Colour(string text, string state) => state switch
    {
        "ok" or "ready" or "healthy" or "running" or "leader" => Green + text + Plain,
        "FAILED" or "NO" or "unhealthy" or "unreachable" or "lost" or "dead" or "hung" or "down" => Red + text + Plain,
        "starting" or "recovering" or "draining" or "unmanaged" or "unadmitted" or "drain" or "pause" or "stopped" or "degraded"
            or "unknown" => Yellow + text + Plain,
        _ => text,
    };

    private static unsafe int? Columns()
    {
        // struct winsize (asm-generic/termios.h): rows, columns and two more, 16 bits each. Console.WindowWidth would first switch the
        // terminal's keypad to another mode.
        ulong size;
        return Libc.Ioctl(StandardOutput, WindowSize, (nint)(&size)) == 0 && (ushort)(size >> 16) is > 0 and var columns ? columns : null;
    }
}
