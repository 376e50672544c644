using System.Text.RegularExpressions;

namespace OverlayNet.Overlay.Iptables;

/// <summary>Which packets a rule is about, from all to few.</summary>
internal enum RuleMatch
{
    Everything,

    /// <summary>All packets, up to a rate limit.</summary>
    Rate,

    /// <summary>All packets of one protocol.</summary>
    Protocol,
    Specific,
}

internal enum RuleTarget
{
    /// <summary>None, or one that lets the packet continue, such as MARK.</summary>
    Other,
    Accept,
    Drop,
    Reject,
    Return,
    Log,
    Jump,
    Goto,
}

/// <summary>A rule of iptables' filter table, as far as it decides where our rules go.</summary>
internal sealed partial record FilterRule(RuleMatch Match, RuleTarget Target)
{
    /// <summary>The chain of a jump or goto.</summary>
    public string? Chain { get; init; }

    /// <summary>Interfaces that it matches, not negated; a prefix ends in <c>+</c>.</summary>
    public string? Input { get; init; }

    /// <inheritdoc cref="Input"/>
    public string? Output { get; init; }
    public string? Comment { get; init; }

    /// <summary>iptables-nft only: iptables-restore made the comment an extension, which nft may list but not load again.</summary>
    public bool HasCommentMatch { get; init; }

    /// <summary>What deletes it: its handle in iptables-nft, its arguments in iptables-legacy.</summary>
    public ulong Handle { get; init; }

    /// <inheritdoc cref="Handle"/>
    public string Arguments { get; init; } = "";

    /// <summary>The short id of the node that added it; null: it is not an OverlayNet rule.</summary>
    public string? Owner => OwnComment().Match(Comment ?? "") is { Success: true } match ? match.Groups[1].Value : null;

    [GeneratedRegex("^overlaynet-([0-9a-z]{1,6}) (?:out|back)(?: continues)?$")]
    private static partial Regex OwnComment();
}

/// <summary>iptables' filter table of one address family.</summary>
/// <param name="DropsByPolicy">The policy of FORWARD is DROP.</param>
internal sealed record FilterTable(bool DropsByPolicy, IReadOnlyDictionary<string, List<FilterRule>> Chains)
{
    internal const string Name = "filter", Forward = "FORWARD";

    /// <summary>The bridges that Docker has rules for. This finds those with custom names too.</summary>
    internal IEnumerable<string> DockerBridges() =>
        from chain in Chains
        from rule in chain.Value
        let name = rule.Chain == "DOCKER" || chain.Key == "DOCKER-ISOLATION-STAGE-2" ? rule.Output
            : chain.Key is "DOCKER-ISOLATION-STAGE-1" or "DOCKER-INTERNAL" or "DOCKER-FORWARD" ? rule.Input ?? rule.Output
            : null
        where name is not null && !name.EndsWith('+') && rule.Owner is null
        select name;
}

/// <summary>One of our two rules: it accepts what is forwarded from, or to, the links of a node's networks.</summary>
/// <param name="Links">Prefix of their names.</param>
internal sealed record AcceptRule(string Owner, string Links, bool Inbound)
{
    /// <summary>It only takes the packet past the end of a chain, back to the chain that jumped there.</summary>
    internal bool Returns { get; init; }

    internal string Comment => $"overlaynet-{Owner} {(Inbound ? "back" : "out")}{(Returns ? " continues" : "")}";

    internal bool Is(FilterRule rule) =>
        rule.Comment == Comment && !rule.HasCommentMatch && (Inbound ? rule.Output : rule.Input) == Links + "+";
}

/// <summary>What to change in a <see cref="FilterTable"/>, in one transaction.</summary>
/// <param name="Inserted">Each goes in front of the rule named, or to the end of its chain.</param>
internal sealed record FilterChange(IReadOnlyList<(string Chain, FilterRule Rule)> Deleted,
    IReadOnlyList<(string Chain, FilterRule? Before, AcceptRule Rule)> Inserted)
{
    internal bool IsEmpty => Deleted.Count + Inserted.Count == 0;
}
