using System.CommandLine;
using System.CommandLine.Help;
using System.CommandLine.Invocation;

namespace OverlayNet.Tools.Parsing;

/// <summary>A command whose help ends with examples.</summary>
internal sealed class CliCommand : Command
{
    public CliCommand(string name, string description, params string[] examples)
        : base(name, description) => Examples = examples;

    /// <summary>Without the program's name in front, unless it stands further back.</summary>
    public IReadOnlyList<string> Examples { get; }

    /// <summary>For a create command: its flags, and the request that it makes of them. Cluster files are read with these.</summary>
    public (SpecFlags Flags, Func<ParseResult, object> Request)? Creates { get; set; }

    /// <summary>An example as it is typed.</summary>
    public static string Typed(string example) =>
        example.Contains("(overlaynet ", StringComparison.Ordinal) ? example : $"overlaynet {example}";
}

/// <summary>The usual help, then the command's examples.</summary>
internal sealed class HelpWithExamples(HelpAction help) : SynchronousCommandLineAction
{
    private const string Beginning =
        """
        Where to begin:
          overlaynet init                                       create a cluster on the first host
          overlaynet token show worker                          print the join command for the other hosts
          overlaynet network create --subnet 10.10.0.0/24 app   create an overlay network
          overlaynet attach --network app --netns NAME          attach a container's network namespace
          overlaynet doctor                                     diagnose problems on this node

        """;

    public override bool ClearsParseErrors => true;

    public override int Invoke(ParseResult parseResult)
    {
        var code = help.Invoke(parseResult);
        var output = parseResult.InvocationConfiguration.Output;
        if (parseResult.CommandResult.Command is RootCommand)
            output.WriteLine(Beginning);
        if (parseResult.CommandResult.Command is not CliCommand { Examples.Count: > 0 } command)
            return code;
        output.WriteLine("Examples:");
        foreach (var example in command.Examples)
            output.WriteLine("  " + CliCommand.Typed(example));
        output.WriteLine();
        return code;
    }
}
