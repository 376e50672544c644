using System.Collections;
using System.Globalization;
using System.Reflection;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Dns;
using OverlayNet.TestHarness.Compatibility;

namespace OverlayNet.UnitTests.Promises;

/// <summary>
/// Every setting of the released daemon is taken from a file, the environment and a flag, means what it meant, and is at first what it was.
/// What is new needs no line in a release's <c>settings.txt</c>.
/// </summary>
public sealed class SettingPromiseTests
{
    private const string Separator = " | ";

    /// <summary>Lines of <c>key | initial value | text that is given | value that is read</c>.</summary>
    public static TheoryData<string> Released =>
        [.. Releases.All.SelectMany(release => File.ReadLines(Releases.File(release, "settings.txt")))
            .Where(line => line.Length > 0 && line[0] != '#').Distinct()];

    [Theory]
    [MemberData(nameof(Released))]
    public void A_setting_means_what_it_meant(string released)
    {
        var parts = released.Split(Separator);
        var (key, text) = (parts[0], parts[2]);
        var dashed = string.Concat(key.Select(c => c == '.' ? "-" : char.IsUpper(c) ? $"-{char.ToLowerInvariant(c)}" : c.ToString()));
        var file = Path.Combine(Path.GetTempPath(), $"overlaynet-test-{Guid.NewGuid():N}.yaml");
        var nothing = new Dictionary<string, string>();
        try
        {
            File.WriteAllText(file, $"{key}: \"{text}\"\n");
            Assert.Equal(released, Line(ConfigurationLoader.Load(["--config", file], nothing)));
            File.WriteAllText(file, "");
            Assert.Equal(released, Line(ConfigurationLoader.Load(["--config", file, $"--{dashed}", text], nothing)));
            var variables = new Dictionary<string, string> { [$"OVERLAYNET_{dashed.Replace('-', '_').ToUpperInvariant()}"] = text };
            Assert.Equal(released, Line(ConfigurationLoader.Load(["--config", file], variables)));
        }
        finally
        {
            File.Delete(file);
        }

        // The option's own name is nobody's but ours.
        string Line(DaemonOptions options)
        {
            var initial = new DaemonOptions();
            var changed = typeof(DaemonOptions).GetProperties(BindingFlags.Public | BindingFlags.Instance)
                .Select(property => (Before: Text(property.GetValue(initial)), After: Text(property.GetValue(options))))
                .Where(value => value.Before != value.After).ToList();
            return string.Join(Separator, key, string.Join(" and ", changed.Select(value => value.Before)), text,
                string.Join(" and ", changed.Select(value => value.After)));
        }
    }

    private static string Text(object? value) => value switch
    {
        null => "none",
        // The host's name is what it is.
        string text => text == new DaemonOptions().NodeName ? "(host)" : text,
        DnsDomainUpstreams domain => $"{domain.Domain}={string.Join('+', domain.Upstreams)}",
        IEnumerable many => string.Join(',', many.Cast<object>().Select(Text).DefaultIfEmpty("none")),
        _ => Convert.ToString(value, CultureInfo.InvariantCulture)!,
    };
}
