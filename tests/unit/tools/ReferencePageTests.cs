using System.Collections;
using System.CommandLine;
using System.Globalization;
using System.Net;
using System.Reflection;
using System.Text;
using System.Text.RegularExpressions;
using OverlayNet.Daemon.Configuration;
using OverlayNet.TestHarness;
using OverlayNet.Tools;
using OverlayNet.Tools.Help;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.UnitTests.Tools;

/// <summary>The manual's lists of commands and settings are what the programs say of themselves. This class writes them, and finds when
/// they differ.</summary>
public sealed partial class ReferencePageTests
{
    /// <summary>Set to 1, the lists are written instead of compared.</summary>
    private const string Variable = "OVERLAYNET_WRITE_REFERENCE";

    private const string HowTo = $"regenerate the page with: {Variable}=1 dotnet test tests/unit --filter ReferencePageTests";

    // A text that each kind of setting takes, and that is no setting's initial value.
    private static readonly string[] Values =
        ["77", "77000000", "/srv/77.sock", "192.0.2.77", "192.0.2.77:77", "true", "false", "nft", "debug", "77d", "etcd://a:77",
            "http://a:77", "a.example=192.0.2.77", "name77", "keep"];

    private static readonly (string Title, string[] Prefixes)[] Subjects =
    [
        ("The node and its cluster", ["state", "socket", "node", "cluster", "listen", "managers", "join", "agent"]),
        ("Networks and services", ["vxlan", "host", "firewall", "tunnel", "vip"]),
        ("DNS", ["dns"]),
        ("Managers", ["manager", "store", "etcd", "backup"]),
        ("Runtimes and Consul's API", ["docker", "podman", "consul"]),
        ("Monitoring", ["metrics", "otlp", "log"]),
    ];

    [Fact]
    public void Every_command_is_in_the_manual_as_the_program_has_it()
    {
        var index = new StringBuilder();
        foreach (var (title, commands) in HelpGroups.CommandsOf(CommandLine.Root()))
        {
            var page = $"commands/{title.ToLowerInvariant().Replace(' ', '-')}.md";
            var heading = $"{title[0]}{title[1..].ToLowerInvariant()} commands";
            index.Append(CultureInfo.InvariantCulture, $"\n### {heading}\n\n| Command | Description |\n|---|---|\n");
            var text =
                new StringBuilder($"# {heading}\n\nThe [command-line reference](../cli.md) has the global options and conventions.\n");
            foreach (var command in commands)
            {
                index.Append(CultureInfo.InvariantCulture,
                    $"| [{command.Name}]({page}#{command.Name}) | {Escape(HelpText.Summary(command))} |\n");
                Describe(text, command);
            }
            Compare($"docs/reference/{page}", null, text.ToString());
        }

        Compare("docs/reference/cli.md", "## Every command", index.ToString());
    }

    [Fact]
    public void Every_setting_is_in_the_manual_as_the_daemon_has_it()
    {
        var text = new StringBuilder();
        foreach (var (subject, prefixes) in Subjects)
        {
            text.Append(CultureInfo.InvariantCulture, $"\n### {subject}\n\n| Setting | Default | Meaning |\n|---|---|---|\n");
            foreach (var setting in OptionKeys.All.Where(setting => prefixes.Contains(setting.Key.Split('.')[0])))
            {
                var stated = StatedDefault().Match(setting.Meaning);
                var initial = stated.Success ? Escape(stated.Groups[1].Value) : Initial(setting) is { } value ? Code(value) : "not set";
                var meaning = (stated.Success ? setting.Meaning[..stated.Index] : setting.Meaning).TrimEnd('.');
                text.Append(CultureInfo.InvariantCulture, $"| `{setting.Key}` | {initial} | {Escape(meaning)} |\n");
            }
        }

        Assert.Empty(OptionKeys.All.Select(setting => setting.Key.Split('.')[0]).Except(Subjects.SelectMany(subject => subject.Prefixes)));
        Compare("docs/reference/settings.md", "## Every setting", text.ToString());
    }

    /// <summary>Each command's section is complete in itself, so that a reader can follow a link to it.</summary>
    private static void Describe(StringBuilder text, Command command)
    {
        var level = command.Parents.Any(parent => parent is RootCommand) ? "##" : "###";
        text.Append(CultureInfo.InvariantCulture, $"\n{level} {Name(command)}\n\n{Escape(command.Description!)}\n");
        text.Append(CultureInfo.InvariantCulture, $"\n```text\nUsage: {HelpText.Usage(command)}\n```\n");
        var verbs = command.Subcommands.Where(verb => !verb.Hidden).ToList();
        if (command.Aliases.Count > 0)
            text.Append(CultureInfo.InvariantCulture, $"\nAlias: `{string.Join("`, `", command.Aliases)}`\n");
        if (verbs.Count > 0)
            text.Append(CultureInfo.InvariantCulture, $"\nCommands: {Links(verbs, verb => verb.Name)}\n");

        Table(text, "Argument", [.. command.Arguments.Select(argument => (argument.Name, argument.Description!))]);
        var inherited = HelpGroups.InheritedBy(command).Where(option => verbs.Count == 0 && !option.Parents.Any(one => one is RootCommand));
        var groups = HelpGroups.OptionsOf(command).Append(new("", [.. inherited])).GroupBy(group => group.Title, group => group.Members);
        foreach (var group in groups)
            Table(text, group.Key.Length == 0 ? "Option" : $"{group.Key} Option",
                [.. group.SelectMany(options => options).Select(option => (HelpText.Syntax(option), HelpText.Meaning(option)))]);

        if (command is CliCommand { Examples: { Count: > 0 } examples })
            text.Append(CultureInfo.InvariantCulture,
                $"\nExamples:\n\n```text\n{string.Join('\n', examples.Select(CliCommand.Typed))}\n```\n");
        foreach (var verb in verbs)
            Describe(text, verb);
    }

    private static void Table(StringBuilder text, string heading, List<(string Name, string Meaning)> rows)
    {
        if (rows.Count > 0)
            text.Append(CultureInfo.InvariantCulture, $"\n| {heading} | Description |\n|---|---|\n");
        foreach (var (name, meaning) in rows)
            text.Append(CultureInfo.InvariantCulture, $"| {Code(name)} | {Escape(meaning)} |\n");
    }

    private static string Name(Command command) => ParseComplaint.PathOf(command)["overlaynet ".Length..];

    private static string Links(IEnumerable<Command> commands, Func<Command, string> label) =>
        string.Join(", ", commands.Select(command => $"[{label(command)}](#{Name(command).Replace(' ', '-')})"));

    private static string Code(string cell) => $"`{cell.Replace("|", "\\|", StringComparison.Ordinal)}`";

    /// <summary>Plain text, without what Markdown would take for markup.</summary>
    private static string Escape(string text) => Markup().Replace(text, "\\$0");

    [GeneratedRegex("[|*<$]")]
    private static partial Regex Markup();

    // The last clause of a setting's meaning, where the default is not a fixed value.
    [GeneratedRegex(@"[;.,] [Dd]efault: (.*?)\.?$")]
    private static partial Regex StatedDefault();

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
        TimeSpan time => $"{time.TotalSeconds.ToString(CultureInfo.InvariantCulture)}s",
        IPAddress or IPEndPoint => value.ToString(),
        IEnumerable many => string.Join(", ", many.Cast<object>().Select(Text)) is { Length: > 0 } list ? list : null,
        _ => Convert.ToString(value, CultureInfo.InvariantCulture),
    };

    /// <param name="heading">The generated text follows it; null: the whole page is generated.</param>
    private static void Compare(string page, string? heading, string said)
    {
        var path = Path.Combine(Tree.Root, page);
        var written = File.Exists(path) ? File.ReadAllText(path) : "";
        var place = heading is null ? 0 : written.IndexOf($"\n{heading}\n", StringComparison.Ordinal) + heading.Length + 2;
        Assert.True(heading is null || place > heading.Length + 2, $"{page} has no heading '{heading}'");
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
