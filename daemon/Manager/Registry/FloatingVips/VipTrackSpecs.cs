using System.Globalization;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Parses the values of <c>--track</c>. Pure.</summary>
internal static class VipTrackSpecs
{
    private const int MaxProcesses = 65535;

    private const string Remedy = "write KIND:TARGET[,weight=N][,interval=DURATION][,timeout=DURATION][,rise=N][,fall=N], such as " +
        "interface:eth1, process:haproxy,weight=-20, script:/usr/bin/check, route:0.0.0.0/0 or file:/run/drain";

    private static readonly DurationRange Interval = new("100ms", "1h") { BareUnit = Durations.Millisecond },
        Timeout = new("10ms", "1h") { BareUnit = Durations.Millisecond },
        Delay = new("0ms", "1h") { BareUnit = Durations.Millisecond };

    /// <exception cref="RegistryException">Names the field, its value and the remedy.</exception>
    public static VipTrack Parse(string spec)
    {
        var colon = spec.IndexOf(':', StringComparison.Ordinal);
        if (colon < 1 || !Enum.TryParse<VipTrackKind>(spec[..colon], ignoreCase: true, out var kind) || !Enum.IsDefined(kind))
            throw Invalid(spec, "expected the prefix interface:, process:, cmdline:, script:, command:, route: or file:");
        var rest = spec[(colon + 1)..];
        var parts = kind is VipTrackKind.Command or VipTrackKind.Cmdline ? CommandSyntax.SplitSettings(rest) : [.. rest.Split(',')];
        var track = parts.Skip(1).Aggregate(new VipTrack { Kind = kind, Target = parts[0] }, (sofar, part) => With(sofar, part, spec));
        switch (kind)
        {
            case VipTrackKind.Interface:
                Names.Interface(track.Target);
                break;
            case VipTrackKind.Script or VipTrackKind.File:
                VipPrograms.Path("tracks", track.Target);
                break;
            case VipTrackKind.Command:
                VipPrograms.CheckCommand("tracks", track.Target);
                break;
            case VipTrackKind.Cmdline:
                VipPrograms.Words("tracks", track.Target);
                break;
            case VipTrackKind.Route when Prefixes.Parse(track.Target) is null:
                throw Invalid(spec, $"'{track.Target}' is not a prefix in CIDR form");
            case VipTrackKind.Process when track.Target.Length is 0 or > 15:
                throw Invalid(spec, "a process name must have 1 to 15 characters");
        }
        return track.Quorum > track.QuorumMax
            ? throw Invalid(spec, "quorum is greater than quorum-max, so the condition could never hold",
                "lower quorum, or raise quorum-max")
            : track;
    }

    private static VipTrack With(VipTrack track, string part, string spec)
    {
        var (name, value) = part.Split('=', 2) is [var left, var right] ? (left, right) : (part, "");
        int? number = int.TryParse(value, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out var parsed) ? parsed : null;
        var isOn = name == part ? true : Booleans.Parse(value);
        var (isCommand, countsProcesses) = (track.Kind == VipTrackKind.Command, track.Kind is VipTrackKind.Process or VipTrackKind.Cmdline);
        return (name, number) switch
        {
            ("weight", >= -253 and <= 253) => track with { Weight = parsed },
            ("weight", -254 or 254) when track.Kind == VipTrackKind.File => track with { Weight = parsed },
            ("interval", _) => track with { IntervalMs = Milliseconds(Interval) },
            ("timeout", _) when track.RunsProgram() => track with { TimeoutMs = Milliseconds(Timeout) },
            ("rise", >= 1 and <= 100) => track with { Rise = parsed },
            ("fall", >= 1 and <= 100) => track with { Fall = parsed },
            ("reverse", _) when isOn is { } on => track with { Reverse = on },
            ("node", _) when value.Length > 0 => track with { Node = value },
            ("user", _) when isCommand => track with { User = VipPrograms.Account("tracks", value) },
            ("optional", _) when isCommand && isOn is { } on => track with { Optional = on },
            ("secure", _) when isCommand && isOn is { } on => track with { Secure = on },
            ("quorum", >= 1 and <= MaxProcesses) when countsProcesses => track with { Quorum = parsed },
            ("quorum-max", >= 0 and <= MaxProcesses) when countsProcesses => track with { QuorumMax = parsed },
            ("fork-delay", _) when countsProcesses => track with { ForkDelayMs = Milliseconds(Delay) },
            ("terminate-delay", _) when countsProcesses => track with { TerminateDelayMs = Milliseconds(Delay) },
            ("match", _) when track.Kind == VipTrackKind.Cmdline && value is "exact" or "partial" or "initial" =>
                track with { Match = Enum.Parse<VipArgumentMatch>(value, ignoreCase: true) },
            ("default", not null) when track.Kind == VipTrackKind.File => track with { Default = parsed },
            _ => throw Invalid(spec, $"'{part}' is unknown or out of range; allowed are weight -253 to 253, interval {Interval}, " +
                $"rise and fall 1 to 100, reverse, node=NAME{FurtherSettings(track.Kind)}"),
        };

        int Milliseconds(DurationRange range) =>
            (int)Durations.Milliseconds(range.Parse(value) ?? throw Invalid(spec, $"'{value}' is not a valid {name}", range.Remedy));
    }

    private static string FurtherSettings(VipTrackKind kind) => kind switch
    {
        VipTrackKind.Script => $", timeout {Timeout}",
        VipTrackKind.Command => $", timeout {Timeout}, user=USER[:GROUP], optional, secure",
        VipTrackKind.Process => $", quorum 1 to {MaxProcesses}, quorum-max 0 to {MaxProcesses}, fork-delay and terminate-delay {Delay}",
        VipTrackKind.Cmdline => $"{FurtherSettings(VipTrackKind.Process)}, match=exact|partial|initial",
        VipTrackKind.File => ", default=N",
        _ => "",
    };

    private static RegistryException Invalid(string spec, string problem, string remedy = Remedy) =>
        Refuse.Invalid("invalid-track", "tracks", spec, problem, remedy);
}
