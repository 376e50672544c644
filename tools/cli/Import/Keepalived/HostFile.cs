namespace OverlayNet.Tools.Import.Keepalived;

/// <summary>One host's keepalived configuration.</summary>
/// <param name="Node">The name of the node that the host becomes.</param>
internal sealed record HostFile(string Node, Statement Tree)
{
    /// <summary>All <c>global_defs</c> blocks as one.</summary>
    public Statement Global { get; } = new(Tree.Place, ["global_defs"], [.. Tree.All("global_defs").SelectMany(block => block.Block)]);

    public IReadOnlyList<Statement> SyncGroups { get; } = Tree.All("vrrp_sync_group");
}
