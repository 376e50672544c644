using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;

namespace OverlayNet.Daemon.Configuration;

/// <summary>File, then environment, then flags: each overrides what came before.</summary>
public static class ConfigurationLoader
{
    public const string DefaultFile = "/etc/overlaynet/overlaynetd.yaml";
    private const string EnvironmentPrefix = "OVERLAYNET_";
    private const string ConfigVariable = EnvironmentPrefix + "CONFIG";

    /// <param name="arguments">The command line without the program's name.</param>
    /// <param name="environment">By variable name.</param>
    /// <exception cref="ConfigurationException">An unknown key, a value that cannot be read, a file that is not there.</exception>
    public static DaemonOptions Load(IReadOnlyList<string> arguments, IReadOnlyDictionary<string, string> environment) =>
        Read(arguments, environment).Options;

    /// <inheritdoc cref="Load"/>
    /// <returns>Also the text of each setting that is given, by key.</returns>
    internal static (DaemonOptions Options, Dictionary<string, string> Given) Read(
        IReadOnlyList<string> arguments, IReadOnlyDictionary<string, string> environment)
    {
        var given = new Dictionary<string, string>();
        var flags = ReadFlags(arguments);
        var options = new DaemonOptions();
        var named = flags.Remove("config", out var file);
        file ??= environment.GetValueOrDefault(ConfigVariable) ?? DefaultFile;
        if (File.Exists(file))
        {
            ReadFile(new ConfigurationFile(file), options, given);
        }
        else if (named)
        {
            throw new ConfigurationException(
                $"--config {file}: there is no such file; give an existing file, or omit the flag to use the defaults");
        }
        else if (environment.GetValueOrDefault(ConfigVariable) is { Length: > 0 })
        {
            throw new ConfigurationException(
                $"{ConfigVariable}={file}: there is no such file; give an existing file, or unset the variable to use the defaults");
        }
        foreach (var option in OptionKeys.All)
        {
            var variable = EnvironmentPrefix + Dashed(option.Key).Replace('-', '_').ToUpperInvariant();
            if (environment.TryGetValue(variable, out var value))
                Set(options, given, option.Key, value, variable);
        }
        foreach (var (flag, value) in flags)
        {
            var option = OptionKeys.All.FirstOrDefault(o => Dashed(o.Key) == flag)
                ?? throw Unknown($"--{flag}", "--" + flag, [.. OptionKeys.All.Select(o => "--" + Dashed(o.Key))]);
            Set(options, given, option.Key, value, "--" + flag);
        }
        return options is { JoinToken: not null, JoinTokenFile: not null }
            ? throw new ConfigurationException("join.token and join.tokenFile are both set; remove one of the two")
            : (options, given);
    }

    /// <summary>The documentation of all keys, for --help.</summary>
    public static string Usage() => string.Join('\n',
        OptionKeys.All.Select(option => $"  --{Dashed(option.Key),-24} {option.Key}: {option.Meaning}"));

    /// <summary><c>manager.unmanagedAfter</c> → <c>manager-unmanaged-after</c>.</summary>
    private static string Dashed(string key) => string.Concat(key.Select(c =>
        c == '.' ? "-" : char.IsUpper(c) ? "-" + char.ToLowerInvariant(c) : c.ToString()));

    private static void Set(DaemonOptions options, Dictionary<string, string> given, string key, string value, string where)
    {
        var option = OptionKeys.All.FirstOrDefault(o => o.Key == key)
            ?? throw Unknown(where, key, [.. OptionKeys.All.Select(o => o.Key)]);
        try
        {
            option.Set(options, value);
            given[key] = value;
        }
        catch (FormatException e)
        {
            throw new ConfigurationException(
                $"{where}: {(option.IsSecret ? "the value" : $"'{Problem.Shorten(value)}'")} is not valid: {e.Message}");
        }
    }

    private static ConfigurationException Unknown(string where, string name, IReadOnlyCollection<string> known) => new(
        $"{where}: there is no such setting; {(NearestWord.Of(name, known) is { } near ? $"did you mean {near}? " : "")}The settings " +
            $"are {string.Join(", ", known)}");

    private static Dictionary<string, string> ReadFlags(IReadOnlyList<string> arguments)
    {
        var flags = new Dictionary<string, string>();
        for (var i = 0; i < arguments.Count; i++)
        {
            var argument = arguments[i];
            if (!argument.StartsWith("--", StringComparison.Ordinal))
                throw new ConfigurationException($"'{argument}' is not a flag; settings are given as --name value");
            var equals = argument.IndexOf('=');
            if (equals > 0)
                flags[argument[2..equals]] = argument[(equals + 1)..];
            else if (i + 1 < arguments.Count)
                flags[argument[2..]] = arguments[++i];
            else
                throw new ConfigurationException($"{argument}: a value is missing");
        }
        return flags;
    }

    private static void ReadFile(ConfigurationFile file, DaemonOptions options, Dictionary<string, string> given)
    {
        foreach (var (key, value, place) in file.Settings())
        {
            try
            {
                Set(options, given, key, value, key);
            }
            catch (ConfigurationException e)
            {
                throw file.Refuse(place, e.Message);
            }
        }
    }
}
