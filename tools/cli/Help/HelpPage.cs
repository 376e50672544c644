using System.CommandLine;
using System.CommandLine.Invocation;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Help;

/// <summary>What <c>--help</c> prints. Text is wrapped only on a terminal.</summary>
internal sealed class HelpPage : SynchronousCommandLineAction
{
    private const string Indent = "  ", Gap = "   ";
    private const int MaxTermWidth = 30, MinTextWidth = 30;

    private static readonly (string Term, string Text)[] Beginning =
    [
        ("overlaynet init", "create a cluster on the first host"),
        ("overlaynet token show worker", "print the join command for the other hosts"),
        ("overlaynet network create app", "create a network for 'docker run --network app'"),
        ("overlaynet doctor", "diagnose problems on this node"),
        ("overlaynet COMMAND --help", "show a command's options and examples"),
    ];

    public override bool ClearsParseErrors => true;

    public override int Invoke(ParseResult parseResult)
    {
        var output = parseResult.InvocationConfiguration.Output;
        Write(output, parseResult.CommandResult.Command, Terminal.WidthOf(output) ?? int.MaxValue);
        return ExitCodes.Ok;
    }

    internal static void Write(TextWriter output, Command command, int width)
    {
        Wrap(command.Description ?? "", width).ForEach(output.WriteLine);
        Lines("Usage", [HelpText.Usage(command)]);
        if (command.Aliases.Count > 0)
            Lines("Aliases", [string.Join(", ", command.Aliases)]);
        Section("Arguments", [.. command.Arguments.Select(argument => (argument.Name, argument.Description ?? ""))]);
        var commands = HelpGroups.CommandsOf(command);
        var nameWidth = commands.SelectMany(group => group.Members).Select(verb => verb.Name.Length).DefaultIfEmpty().Max();
        foreach (var (title, verbs) in commands)
            Section($"{title} Commands", [.. verbs.Select(verb => (verb.Name.PadRight(nameWidth), HelpText.Summary(verb)))]);
        foreach (var (title, options) in HelpGroups.OptionsOf(command).Append(new("Global", [.. HelpGroups.InheritedBy(command)])))
            Section($"{title} Options", [.. options.Select(option => (HelpText.Syntax(option), HelpText.Meaning(option)))]);
        if (command is RootCommand)
            Section("Where to begin", Beginning);
        if (command is CliCommand { Examples: var examples })
            Lines("Examples", [.. examples.Select(CliCommand.Typed)]);

        void Section(string heading, (string Term, string Text)[] rows) => Lines(heading.TrimStart(), [.. Columns(rows, width)]);

        void Lines(string heading, List<string> lines)
        {
            if (lines.Count > 0)
                output.WriteLine($"\n{heading}:");
            lines.ForEach(line => output.WriteLine(Indent + line));
        }
    }

    /// <summary>A long term has a line of its own, so that it does not push every text to the right.</summary>
    private static IEnumerable<string> Columns((string Term, string Text)[] rows, int width)
    {
        var termWidth = rows.Select(row => Math.Min(row.Term.Length, MaxTermWidth)).DefaultIfEmpty().Max();
        foreach (var (term, text) in rows)
        {
            if (term.Length > termWidth)
                yield return term;
            var lead = term.Length > termWidth ? "" : term;
            foreach (var line in Wrap(text, Math.Max(MinTextWidth, width - Indent.Length - termWidth - Gap.Length)))
            {
                yield return lead.PadRight(termWidth) + Gap + line;
                lead = "";
            }
        }
    }

    private static List<string> Wrap(string text, int width)
    {
        var lines = new List<string>();
        foreach (var word in text.Split(' '))
        {
            if (lines is [.., var last] && last.Length + 1 + word.Length <= width)
                lines[^1] = $"{last} {word}";
            else
                lines.Add(word);
        }
        return lines;
    }
}
