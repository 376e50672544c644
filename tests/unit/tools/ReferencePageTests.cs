using System.Collections;
using System.CommandLine;
using System.CommandLine.Help;
using System.Globalization;
using System.Net;
using System.Reflection;
using System.Text;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Tools;
using OverlayNet.Tools.Cli;
using OverlayNet.Tools.Output;
using OverlayNet.UnitTests.Promises;

namespace OverlayNet.UnitTests.Tools;

/// <summary>The manual's lists of commands and settings are what the programs say of themselves. This class writes them, and finds when
/// they differ.</summary>
public sealed partial class ReferencePageTests
{
    /// <summary>Set to 1, the lists are written instead of compared.</summary>
    private const string Variable = "OVERLAYNET_WRITE_REFERENCE";

    private const string HowTo = $"write it anew: {Variable}=1 dotnet test tests/unit --filter ReferencePageTests";

    // A text that each kind of setting takes, and that is no setting's initial value.
    private static readonly string[] Values =
        ["77", "77000000", "/srv/77.sock", "192.0.2.77", "192.0.2.77:77", "true", "false", "nft", "debug", "77d", "etcd://a:77",
            "http://a:77", "a.example=192.0.2.77", "name77", "keep"];

    [Fact]
    public void Every_command_is_in_the_manual_as_the_program_has_it()
    {
        var text = new StringBuilder();
        var described = new HashSet<(string, string?)>();
        foreach (var command in CommandLine.Root().Subcommands)
            Describe(text, command, described);

        Compare("docs/cli.md", "## Every command", text.ToString());
    }

    [Fact]
    public void Every_setting_is_in_the_manual_as_the_daemon_has_it()
    {
        var text = new StringBuilder();
        foreach (var setting in OptionKeys.All)
        {
            var initial = Initial(setting) is { } value && !setting.Meaning.Contains("default:", StringComparison.Ordinal)
                ? $" ({value})"
                : "";
            text.Append(CultureInfo.InvariantCulture, $"- `{setting.Key}`{initial}: {setting.Meaning}\n");
        }

        Compare("docs/configuration.md", "## Every setting", text.ToString());
    }

    /// <summary>An option is explained where it comes first, and named where it comes again.</summary>
    private static void Describe(StringBuilder text, Command command, HashSet<(string, string?)> described)
    {
        if (command.Hidden)
            return;
        if (command.Parents.Any(parent => parent is RootCommand))
            text.Append(CultureInfo.InvariantCulture, $"\n### {command.Name}\n");
        var arguments = string.Concat(
            command.Arguments.Select(argument => argument.Arity.MinimumNumberOfValues == 0 ? $" [{argument.Name}]" : $" {argument.Name}"));
        text.Append(CultureInfo.InvariantCulture,
            $"\n`{ParseComplaint.PathOf(command)["overlaynet ".Length..]}{arguments}`: {command.Description}\n");
        var options = command.Options.Where(option => !option.Hidden && option is not (HelpOption or VersionOption))
            .ToLookup(option => described.Add((option.Name, option.Description)));
        foreach (var option in options[true])
            text.Append(CultureInfo.InvariantCulture,
                $"- `{string.Join(", ", option.Aliases.Append(option.Name))}{(option.HelpName is { } value ? $" {value}" : "")}`: {option.Description}\n");
        if (options[false].Any())
            text.Append(CultureInfo.InvariantCulture,
                $"- as above: {string.Join(", ", options[false].Select(option => $"`{option.Name}`"))}\n");
        foreach (var verb in command.Subcommands)
            Describe(text, verb, described);
    }

    /// <summary>The initial value is that of the property that the setting changes.</summary>
    private static string? Initial(OptionKey setting)
    {
        var initial = new DaemonOptions();
        foreach (var value in Values)
        {
            var changed = new DaemonOptions();
            try
            {
                setting.Set(changed, value);
            }
            catch (FormatException)
            {
                continue;
            }
            var property = typeof(DaemonOptions).GetProperties(BindingFlags.Public | BindingFlags.Instance)
                .FirstOrDefault(property => Text(property.GetValue(initial)) != Text(property.GetValue(changed)));
            if (property is not null)
                return property.Name == nameof(DaemonOptions.NodeName) ? null : Text(property.GetValue(initial));
        }
        throw new InvalidOperationException($"{setting.Key} takes none of the texts of this test: add one to {nameof(Values)}");
    }

    private static string? Text(object? value) => value switch
    {
        null => null,
        string text => text,
        bool or Enum => value.ToString()!.ToLowerInvariant(),
        TimeSpan time => $"{time.TotalSeconds.ToString(CultureInfo.InvariantCulture)} s",
        IPAddress or IPEndPoint => value.ToString(),
        IEnumerable many => string.Join(", ", many.Cast<object>().Select(Text)) is { Length: > 0 } list ? list : null,
        _ => Convert.ToString(value, CultureInfo.InvariantCulture),
    };

    private static void Compare(string page, string heading, string said)
    {
        var path = Path.Combine(FilePromises.Root, page);
        var written = File.ReadAllText(path);
        var place = written.IndexOf($"\n{heading}\n", StringComparison.Ordinal) + heading.Length + 2;
        Assert.True(place > heading.Length + 2, $"{page} has no heading '{heading}'");
        if (Environment.GetEnvironmentVariable(Variable) == "1")
        {
            File.WriteAllText(path, written[..place] + said);
            return;
        }
        var differs = said.Split('\n').Except(written[place..].Split('\n')).Concat(written[place..].Split('\n').Except(said.Split('\n')))
            .FirstOrDefault();
        Assert.True(written[place..] == said, $"{page} is not what the programs say: {differs}\n{HowTo}");
    }
}
