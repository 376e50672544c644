using System.CommandLine;
using System.CommandLine.Parsing;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary>The flags of a health check, as services and endpoints take them; the daemon reads what they say.</summary>
/// <param name="what">Whose check it is, for the help text.</param>
/// <param name="withoutCheck">The sentence that says what omitting <c>--health</c> means.</param>
/// <param name="withoutSetting">The same for a setting, given the value that a new check has.</param>
internal sealed class HealthOptions(string what, string withoutCheck, Func<object, string> withoutSetting)
{
    public const string Replaced = $"A new check resets the other --health-* settings to their defaults. {HelpText.Unchanged}";

    private readonly Option<string?> _check = Inputs.Text("--health",
        $"{what}: http:/PATH, https:/PATH, tcp, grpc, udp, exec:COMMAND, ttl:30s or none. To check a specific port, write http:8080/PATH " +
            $"or tcp:5432. {withoutCheck}", "CHECK");
    private readonly Option<string?> _interval = Inputs.Text("--health-interval",
        $"Time between health checks (with a unit: 200ms, 5s, 1m). {withoutSetting(Seconds(Defaults.Health.IntervalMs))}", "DURATION");
    private readonly Option<string?> _timeout = Inputs.Text("--health-timeout",
        $"Timeout of each health check (with a unit: 200ms, 5s, 1m). {withoutSetting(Seconds(Defaults.Health.TimeoutMs))}", "DURATION");
    private readonly Option<int?> _failures = Inputs.Number(
        "--health-failures", 1, 100,
        $"Number of consecutive failed health checks that mark a backend unhealthy. {withoutSetting(Defaults.Health.Failures)}", "COUNT");
    private readonly Option<int?> _successes = Inputs.Number(
        "--health-successes", 1, 100,
        $"Number of consecutive successful health checks that mark a backend healthy. {withoutSetting(Defaults.Health.Successes)}",
        "COUNT");
    private readonly Option<string[]> _settings = Inputs.Texts("--health-option",
        $"Advanced health check setting. For HTTP: method ({Defaults.Health.Method}), host, header, status ({Defaults.Health.Status}), " +
            "body, verify (no). For UDP: send, expect. For all checks: hold (minimum time between state changes), ramp (time to regain " +
            $"full weight, {Seconds(Defaults.Health.RampMs)}), panic (use all backends if fewer than this percentage are healthy, " +
            $"{Defaults.Health.PanicPercent}), shrink (percentage of backends that may fail at once without confirmation, " +
            $"{Defaults.Health.ShrinkPercent}), eject (percentage of backends that may be ejected for failing client connections, " +
            $"{Defaults.Health.EjectPercent}), peers (other nodes that confirm a timeout, {Defaults.Health.Peers}). " +
            $"{withoutSetting("the values in parentheses")}",
        "KEY=VALUE");

    private Option[] All => [_check, _interval, _timeout, _failures, _successes, _settings];

    public void AddTo(Command command)
    {
        foreach (var option in All)
            command.Options.Add(option);
    }

    public bool IsGiven(CommandResult result) => All.Any(option => result.GetResult(option) is { Implicit: false });

    /// <summary>Null when no flag is given.</summary>
    public List<string>? Words(ParseResult parsed)
    {
        var words = new List<string>();
        if (parsed.GetValue(_check) is { } check)
            words.Add(check);
        foreach (var (key, value) in new[]
                 {
                     ("interval", parsed.GetValue(_interval)), ("timeout", parsed.GetValue(_timeout)),
                     ("failures", Number(parsed.GetValue(_failures))), ("successes", Number(parsed.GetValue(_successes))),
                 })
        {
            if (value is not null)
                words.Add($"{key}={value}");
        }
        words.AddRange(parsed.GetValue(_settings) ?? []);
        return words.Count > 0 ? words : null;
    }

    private static string Seconds(int milliseconds) => $"{Text.Number(milliseconds / 1000)}s";

    private static string? Number(int? value) => value is { } number ? Text.Number(number) : null;
}
