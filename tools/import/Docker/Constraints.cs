using System.Text.RegularExpressions;
using OverlayNet.Contracts;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Import.Docker;

/// <summary>Evaluates Swarm's placement constraints on the cluster's nodes. Pure.</summary>
internal static partial class Constraints
{
    public const string Syntax = "node.hostname, node.id, node.role or node.labels.KEY, with == or !=";

    public static bool IsSupported(string constraint) => Expression().IsMatch(constraint);

    /// <summary>It is meant to keep a service off one node, but there is no such node.</summary>
    public static bool ExcludesUnknownNode(string constraint, IEnumerable<Node> nodes) => Expression().Match(constraint) is var match
        && match.Groups["key"].Value.ToLowerInvariant() is "node.hostname" or "node.id" && match.Groups["operator"].Value == "!="
        && nodes.All(node => Allows(constraint, node));

    /// <param name="constraint">A supported one.</param>
    public static bool Allows(string constraint, Node node)
    {
        var match = Expression().Match(constraint);
        var (key, wanted) = (match.Groups["key"].Value, match.Groups["value"].Value.Trim());
        bool Is(string? value) => wanted.Equals(value, StringComparison.OrdinalIgnoreCase);
        var isEqual = key.ToLowerInvariant() switch
        {
            // A node's name is one DNS label, whereas Swarm knows a host by its full name.
            "node.hostname" => node.Name == DnsLabel.From(wanted) || node.Name == DnsLabel.From(wanted.Split('.')[0]),
            "node.id" => Is(node.Id),
            "node.role" => Is(Text.Word(node.Role)),
            "node.platform.os" => Is("linux"),
            _ => Is(node.Labels.GetValueOrDefault(match.Groups["label"].Value)),
        };
        return isEqual == (match.Groups["operator"].Value == "==");
    }

    [GeneratedRegex(@"^\s*(?<key>node\.(hostname|id|role|platform\.os|labels\.(?<label>[^\s=!]+)))\s*(?<operator>==|!=)(?<value>.*\S)\s*\z",
        RegexOptions.IgnoreCase | RegexOptions.CultureInvariant)]
    private static partial Regex Expression();
}
