using System.Collections;
using System.Reflection;
using OverlayNet.Dns;

namespace OverlayNet.Daemon.Configuration;

/// <summary>A setting whose configured value differs from the one in use.</summary>
/// <param name="Apply">Puts the new value into <see cref="RunningConfiguration.Options"/>.</param>
internal sealed record SettingChange(string Key, Action Apply);

/// <summary>The settings in use, and how the configuration differs from them by now.</summary>
internal sealed class RunningConfiguration
{
    private static readonly FieldInfo[] Fields = typeof(DaemonOptions).GetFields(BindingFlags.Instance | BindingFlags.NonPublic);
    private readonly IReadOnlyList<string> _arguments;
    private readonly IReadOnlyDictionary<string, string> _environment;
    private readonly Dictionary<string, string> _given;

    /// <inheritdoc cref="ConfigurationLoader.Load"/>
    public RunningConfiguration(IReadOnlyList<string> arguments, IReadOnlyDictionary<string, string> environment)
    {
        (_arguments, _environment) = (arguments, environment);
        (Options, _given) = ConfigurationLoader.Read(arguments, environment);
    }

    /// <summary>One object for the daemon's whole life, so code that reads a setting at each use follows a reload.</summary>
    public DaemonOptions Options { get; }

    /// <summary>Reads the file again. Flags and variables still override it. Nothing is changed yet.</summary>
    /// <exception cref="ConfigurationException">The file is invalid.</exception>
    public (DaemonOptions Configured, List<SettingChange> Changes) Compare()
    {
        var (configured, given) = ConfigurationLoader.Read(_arguments, _environment);
        return (configured, [.. OptionKeys.All.Select(key => ChangeOf(key, given.GetValueOrDefault(key.Key))).OfType<SettingChange>()]);
    }

    // Setting the key alone on top of the defaults shows which fields it controls. It also compares values instead of their
    // spellings: 60s equals 1m, and a default that is written out is no change.
    private SettingChange? ChangeOf(OptionKey key, string? text)
    {
        var (before, after) = (Only(key, _given.GetValueOrDefault(key.Key)), Only(key, text));
        var changed = Array.FindAll(Fields, field => !AreEqual(field.GetValue(before), field.GetValue(after)));
        return changed.Length == 0 ? null : new SettingChange(key.Key, () =>
        {
            foreach (var field in changed)
                field.SetValue(Options, field.GetValue(after));
            if (text is null)
                _given.Remove(key.Key);
            else
                _given[key.Key] = text;
        });
    }

    private static DaemonOptions Only(OptionKey key, string? text)
    {
        var options = new DaemonOptions();
        if (text is not null)
            key.Set(options, text);
        return options;
    }

    private static bool AreEqual(object? one, object? other) => (one, other) switch
    {
        (string a, string b) => a == b,
        // Uri.Equals ignores credentials.
        (Uri a, Uri b) => a.AbsoluteUri == b.AbsoluteUri,
        (DnsDomainUpstreams a, DnsDomainUpstreams b) => a.Domain == b.Domain && AreEqual(a.Upstreams, b.Upstreams),
        (IEnumerable a, IEnumerable b) => a.Cast<object>().SequenceEqual(b.Cast<object>(), EqualityComparer<object>.Create(AreEqual)),
        _ => Equals(one, other),
    };
}
