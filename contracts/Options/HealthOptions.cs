using static OverlayNet.Contracts.OptionType;

namespace OverlayNet.Contracts;

/// <summary>The options of a health check. They share the request's one list, which the daemon parses.</summary>
public static class HealthOptions
{
    private const string Property = nameof(ServiceSpec.Health);
    private static readonly string[] WithOwnFlag = ["interval", "timeout", "failures", "successes"];
    private static readonly HealthCheck Defaults = new();

    public static DurationRange Interval { get; } = new("50ms", "1h");

    public static DurationRange Timeout { get; } = new("10ms", "1h");

    /// <param name="subject">Whose check it is: the beginning of the help text.</param>
    public static SpecOption[] For(string subject)
    {
        var help = $"{subject}: http:/PATH, https:/PATH, tcp, grpc, udp, exec:COMMAND, ttl:30s or none. To check a specific port, " +
            "write http:8080/PATH or tcp:5432.";
        return
        [
            new SpecOption("--health", Property, Text, help)
            {
                ValueName = "CHECK",
                Default = "none",
                Initial = new List<string> { "none" },
                UpdateHelp = $"{help} A new check resets the other --health-* settings to their defaults. Unchanged if omitted.",
            }.Converted((ServiceSpec spec, string check) => (spec.Health ??= []).Insert(0, check), spec => spec.Health?.FirstOrDefault()),
            Setting("interval", "Time between health checks.", $"{Defaults.IntervalMs / 1000}s") with { Duration = Interval },
            Setting("timeout", "Timeout of each health check.", $"{Defaults.TimeoutMs / 1000}s") with { Duration = Timeout },
            Count("failures", "Number of consecutive failed health checks that mark a backend unhealthy.", Defaults.Failures),
            Count("successes", "Number of consecutive successful health checks that mark a backend healthy.", Defaults.Successes),
            new SpecOption("--health-option", Property, List,
                $"Advanced health check setting. For HTTP: method ({Defaults.Method}), host, header, status ({Defaults.Status}), " +
                "body, verify (no). For UDP: send, expect. For all checks: hold (minimum time between state changes), ramp (time to " +
                $"regain full weight, {Defaults.RampMs / 1000}s), panic (use all backends if fewer than this percentage are healthy, " +
                $"{Defaults.PanicPercent}), shrink (percentage of backends that may fail at once without confirmation, " +
                $"{Defaults.ShrinkPercent}), eject (percentage of backends that may be ejected for failing client connections, " +
                $"{Defaults.EjectPercent}), peers (other nodes that confirm a timeout, {Defaults.Peers}).")
            {
                ValueName = "KEY=VALUE",
                Default = "the values in parentheses",
            }.Converted((ServiceSpec spec, List<string> settings) => (spec.Health ??= []).AddRange(settings),
                spec => spec.Health?.Skip(1).Where(word => !WithOwnFlag.Contains(word.Split('=')[0])).ToList()),
        ];
    }

    private static SpecOption Count(string name, string help, int initial) =>
        Setting(name, help, $"{initial}") with { Type = Number, ValueName = "COUNT", Range = (1, 100) };

    private static SpecOption Setting(string name, string help, string initial) =>
        new SpecOption($"--health-{name}", Property, Text, help) { Default = initial }.Converted(
            (ServiceSpec spec, object value) => (spec.Health ??= []).Add($"{name}={value}"),
            spec => spec.Health?.Skip(1).LastOrDefault(word => word.StartsWith($"{name}=", StringComparison.Ordinal))?.Split('=', 2)[1]);
}
