using System.CommandLine;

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

    /// <summary>It is refused for a peer cluster, so its help does not offer that option.</summary>
    public bool IsLocalOnly { get; init; }

    /// <summary>An example as it is typed.</summary>
    public static string Typed(string example) =>
        example.Contains("(overlaynet ", StringComparison.Ordinal) ? example : $"overlaynet {example}";
}
