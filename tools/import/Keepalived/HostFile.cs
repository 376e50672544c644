namespace OverlayNet.Tools.Import.Keepalived;

/// <summary>One host's keepalived configuration.</summary>
/// <param name="Node">The name of the node that the host becomes.</param>
internal sealed record HostFile(string Node, Statement Tree)
{
    private const int FirstRulePriority = 16384;
    private int _rules4, _rules6;

    /// <summary>All <c>global_defs</c> blocks as one.</summary>
    public Statement Global { get; } = new(Tree.Place, ["global_defs"], [.. Tree.All("global_defs").SelectMany(block => block.Block)]);

    /// <summary>By the names of their instances.</summary>
    public ILookup<string, Statement> SyncGroups { get; } = (
        from sync in Tree.All("vrrp_sync_group")
        from member in sync.In("group").SelectMany(line => line.Words)
        select (member, sync)).ToLookup(one => one.member, one => one.sync);

    /// <summary>keepalived numbers the rules without a priority downwards, so the last one in the file comes first.</summary>
    public int NextRulePriority(bool isIPv6) => FirstRulePriority - (isIPv6 ? _rules6++ : _rules4++);
}
