using System.CommandLine;
using System.Text.RegularExpressions;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Registry;
using OverlayNet.Tools;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.UnitTests.Tools;

/// <summary>Walks every command and every setting: all durations share one syntax, and so do all booleans.</summary>
public sealed partial class ValueSyntaxTests
{
    private const int Seconds = 1000, Milliseconds = 1, UnitRequired = 0;

    private static readonly (string Text, int Milliseconds)[] Spellings = [("500ms", 500), ("30s", 30_000), ("1h", 3_600_000)];

    // The unit of a bare number, which must never change, and the range. A new duration option fails the tests until it has a line here.
    private static readonly Dictionary<string, (int Bare, string Range)> Expected = new()
    {
        ["--advert"] = (Milliseconds, "10ms to 255s"),
        ["--affinity"] = (Seconds, "0 to 1d"),
        ["--after"] = (Seconds, "0 to 366d"),
        ["--announce-every"] = (Milliseconds, "0 to 1h"),
        ["--drain"] = (Seconds, "0 to 1d"),
        ["--duration"] = (Seconds, "100ms to 1d"),
        ["--health-interval"] = (Seconds, "50ms to 1h"),
        ["--health-timeout"] = (Seconds, "10ms to 1h"),
        ["--interval"] = (Seconds, "100ms to 1h"),
        ["--lost-after"] = (Seconds, "10s to 366d"),
        ["--preempt-delay"] = (Milliseconds, "0 to 1h"),
        ["--since"] = (Seconds, "1s to 90d"),
        ["--slow-start"] = (Seconds, "0 to 1d"),
        ["--startup-delay"] = (Milliseconds, "0 to 1h"),
        ["--stop-on-client-after"] = (Seconds, "10s to 366d"),
        ["--timeout"] = (Seconds, "0 to 1d"),
        ["--ttl"] = (Seconds, "1s to 366d"),
        ["agent.heartbeat"] = (Seconds, "100ms to 1d"),
        ["agent.resync"] = (Seconds, "100ms to 1d"),
        ["backup.interval"] = (Seconds, "1s to 1d"),
        ["manager.certificateLife"] = (UnitRequired, "15s to 7300d"),
        ["manager.deadAfter"] = (Seconds, "10s to 1d"),
        ["manager.unmanagedAfter"] = (Seconds, "1s to 1d"),
        ["tunnel.rotate"] = (Seconds, "1m to 366d"),
    };

    [Fact]
    public void Every_flag_that_takes_a_time_is_a_duration_option()
    {
        // These contain durations, which the tests below cover, or only mention time.
        string[] others = ["--since", "--track", "--health", "--health-option", "--profile", "--scheduler", "--send"];
        var suspects = Flags().Select(one => one.Flag).Where(flag => flag is not (DurationOption or Option<bool> or Option<bool?>)
            && MentionsTime().IsMatch($"{flag.Name} {flag.HelpName} {flag.Description}"));

        Assert.Equal(others.Order(), suspects.Select(flag => flag.Name).Distinct().Order());
    }

    [Fact]
    public void Every_duration_flag_takes_units_and_bare_numbers()
    {
        var flags = Flags().Where(one => one.Flag is DurationOption).ToList();

        Assert.Equal(Expected.Keys.Where(key => key[0] == '-').Order(), flags.Select(one => one.Flag.Name).Distinct().Order());
        foreach (var (path, flag) in flags)
        {
            var option = (DurationOption)flag;
            Assert.Contains(Expected[flag.Name].Range, flag.Description, StringComparison.Ordinal);
            Check(flag.Name, flag.Description!.Contains("rounded up", StringComparison.Ordinal), text =>
            {
                // 'attach' checks its options only when it has a namespace.
                var parsed = Root.Parse([.. path is ["attach"] ? ["attach", "--pid=1"] : path, flag.Name, text]);
                var error = parsed.Errors.FirstOrDefault(error => error.Message.StartsWith($"{flag.Name} '", StringComparison.Ordinal));
                return error is null ? option.ValueIn(parsed)!.Value : throw new FormatException(error.Message);
            });
        }
    }

    [Fact]
    public void Every_duration_setting_takes_units_and_bare_numbers()
    {
        var settings = OptionKeys.All.Where(setting => MentionsTime().IsMatch($"{setting.Key} {setting.Meaning}")
            || ((string[])["77", "77s", "77m"]).Any(text => Changed(setting, text) is TimeSpan)).ToList();

        Assert.Equal(Expected.Keys.Where(key => key[0] != '-').Order(), settings.Select(setting => setting.Key).Order());
        foreach (var setting in settings)
        {
            Check(setting.Key, roundsUp: false, text =>
            {
                var options = new DaemonOptions();
                setting.Set(options, text);
                return (TimeSpan)typeof(DaemonOptions).GetProperties().Single(property =>
                    property.PropertyType == typeof(TimeSpan) && Differs(property, Set(setting, "77m"))).GetValue(options)!;
            });
        }
    }

    [Theory]
    [InlineData("ttl:", Seconds, "50ms to 7d")]
    [InlineData("interval=", Seconds, "50ms to 1h")]
    [InlineData("timeout=", Seconds, "10ms to 1h")]
    [InlineData("hold=", Seconds, "0 to 1h")]
    [InlineData("ramp=", Seconds, "0 to 1h")]
    public void Durations_in_a_health_check(string setting, int bare, string range) => Check((bare, range), roundsUp: false, text =>
    {
        var check = Refused(() => HealthSpecs.Parse(setting == "ttl:" ? [setting + text] : ["tcp", "interval=1h", setting + text], null)!);
        return TimeSpan.FromMilliseconds(
            setting switch { "timeout=" => check.TimeoutMs, "hold=" => check.HoldMs, "ramp=" => check.RampMs, _ => check.IntervalMs });
    });

    [Theory]
    [InlineData("interval", "100ms to 1h")]
    [InlineData("timeout", "10ms to 1h")]
    public void Durations_in_a_track(string setting, string range) => Check((Milliseconds, range), roundsUp: false, text =>
    {
        var vip = VipOptions.Set.Defaults with { Addresses = ["192.0.2.100/24"], Vrid = 1, Interface = "eth0" };
        var request = new VipUpdateRequest { Tracks = [$"script:/bin/check,{setting}={text}"] };
        var track = Refused(() => VipSettings.Apply(vip, request, isNew: false, id => id)).Tracks[0];
        return TimeSpan.FromMilliseconds(setting == "interval" ? track.IntervalMs : track.TimeoutMs);
    });

    [Theory]
    [InlineData("service update --drain 500ms --affinity 1h web", "\"affinitySeconds\":3600", "\"drainSeconds\":1")]
    [InlineData("vip update --advert 0.5s --preempt-delay 1m30s web", "\"advertMs\":500", "\"preemptDelayMs\":90000")]
    [InlineData("token create --ttl 1h worker", "\"ttlSeconds\":3600", "POST")]
    [InlineData("service gc --after 1.5m", "?after=90", "POST")]
    [InlineData("events --since 500ms", "?since=500ms", "GET")]
    [InlineData("events --cluster --since 1h30m", "?since=1h30m", "GET")]
    [InlineData("network create --encrypted=yes --internal=OFF app", "\"encrypted\":true", "\"internal\":false")]
    [InlineData("network create -- --encrypted=yes", "\"name\":\"--encrypted=yes\"", "\"encrypted\":false")]
    public async Task The_daemon_gets_the_value_in_the_unit_of_its_field(string line, string first, string second)
    {
        await using var daemon = await FakeDaemon.Start();

        await daemon.Run(line.Split(' '));

        var sent = string.Join('\n', daemon.Asked.Select(asked => asked.Request + asked.Body));
        Assert.All([first, second], part => Assert.Matches(Regex.Escape(part) + "(?![0-9])", sent));
    }

    [Fact]
    public async Task Every_switch_takes_the_same_words_and_refuses_others()
    {
        var switches = Flags().Where(one => one.Flag is Option<bool> or Option<bool?>).ToList();

        Assert.True(switches.Count > 40);
        foreach (var (path, flag) in switches)
        {
            foreach (var (word, value) in new[] { ("yes", true), ("No", false), ("1", true), ("off", false), ("false", false) })
            {
                var parsed = SwitchValues.Parse(Root, [.. path, $"{flag.Aliases.FirstOrDefault() ?? flag.Name}={word}"], out var complaint);
                Assert.Null(complaint);
                Assert.Equal(value, flag is Option<bool> plain ? parsed.GetValue(plain) : parsed.GetValue((Option<bool?>)flag));
            }
            SwitchValues.Parse(Root, [.. path, $"{flag.Name}=maybe"], out var refusal);
            Assert.Equal($"{flag.Name} 'maybe' is neither true nor false", refusal?.Message);
        }
        await using var daemon = await FakeDaemon.Start();
        Assert.Equal(2, (await daemon.Run("network", "create", "--encrypted=maybe")).Code);
        Assert.Empty(daemon.Asked);
    }

    [Fact]
    public void Every_boolean_setting_takes_the_same_words_and_refuses_others()
    {
        var settings = OptionKeys.All.Where(setting => (Changed(setting, "true") ?? Changed(setting, "false")) is bool).ToList();

        Assert.True(settings.Count >= 4);
        foreach (var setting in settings)
        {
            Assert.All(["Y", "on", "1"], word => Assert.Equal(Changed(setting, "true"), Taken(setting, word)));
            Assert.All(["N", "off", "0"], word => Assert.Equal(Changed(setting, "false"), Taken(setting, word)));
            Assert.Throws<FormatException>(() => Set(setting, "maybe"));
        }
    }

    private static RootCommand Root { get; } = CommandLine.Root();

    private static IEnumerable<(string[] Path, Option Flag)> Flags() => FlagsOf(Root, []);

    private static IEnumerable<(string[] Path, Option Flag)> FlagsOf(Command command, string[] path) =>
        command.Options.Select(flag => (path, flag)).Concat(command.Subcommands.SelectMany(verb => FlagsOf(verb, [.. path, verb.Name])));

    private static void Check(string name, bool roundsUp, Func<string, TimeSpan> read) => Check(Expected[name], roundsUp, read);

    /// <summary>Each spelling gives its value, or an error with the range if it is outside.</summary>
    private static void Check((int Bare, string Range) expected, bool roundsUp, Func<string, TimeSpan> read)
    {
        var limits = expected.Range.Split(" to ").Select(limit => Durations.Parse(limit, Durations.Second)!.Value).ToList();
        foreach (var (text, milliseconds) in Spellings.Append(("120", expected.Bare == UnitRequired ? -1 : 120 * expected.Bare))
            .Concat(((string[])["-1s", "99999d", "NaN", "1H", "soon"]).Select(wrong => (wrong, -1))))
        {
            var value = TimeSpan.FromMilliseconds(roundsUp && milliseconds == 500 ? 1000 : milliseconds);
            if (value >= limits[0] && value <= limits[1])
                Assert.Equal(value, read(text));
            else
                Assert.Contains(expected.Range, Assert.Throws<FormatException>(() => read(text)).Message, StringComparison.Ordinal);
        }
        Assert.Equal(limits, expected.Range.Split(" to ").Select(read));
    }

    private static T Refused<T>(Func<T> parse)
    {
        try
        {
            return parse();
        }
        catch (RegistryException e) when (e.Status == 400)
        {
            throw new FormatException(e.Error.Remedy);
        }
    }

    private static DaemonOptions Set(OptionKey setting, string text)
    {
        var options = new DaemonOptions();
        setting.Set(options, text);
        return options;
    }

    /// <summary>The new value of the duration or boolean that a setting changes; null: it changes none.</summary>
    private static object? Taken(OptionKey setting, string text)
    {
        var options = Set(setting, text);
        return typeof(DaemonOptions).GetProperties().Where(property => Differs(property, options))
            .Select(property => property.GetValue(options)).FirstOrDefault(value => value is TimeSpan or bool);
    }

    /// <summary>Like <see cref="Taken"/>, and null if the setting refuses the text.</summary>
    private static object? Changed(OptionKey setting, string text)
    {
        try
        {
            return Taken(setting, text);
        }
        catch (FormatException)
        {
            return null;
        }
    }

    private static bool Differs(System.Reflection.PropertyInfo property, DaemonOptions options) =>
        !Equals(property.GetValue(options), property.GetValue(new DaemonOptions()));

    [GeneratedRegex(@"\b((milli)?seconds|minutes|hours|days|ms|duration|(how|this) long|delay|interval|lifetime|timeout|ttl|\d+ ?(ms|s))\b",
        RegexOptions.IgnoreCase)]
    private static partial Regex MentionsTime();
}
