namespace OverlayNet.Contracts;

/// <summary>Who holds a floating VIP, as far as the node that answers knows.</summary>
public sealed record VipOwnership
{
    /// <summary>Node names, or the address of a VRRP router outside the cluster. Several: split brain. Null: not known.</summary>
    public IReadOnlyList<string>? Holders { get; init; }
    public IReadOnlyList<VipTakeoverFailure> TakeoverFailures { get; set; } = [];

    /// <summary>The nodes that last reported plain VRRP, although the floating VIP has been converted to fenced.</summary>
    public IReadOnlyList<VipUnconvertedNode> Unconverted { get; set; } = [];

    /// <summary>From the registry alone.</summary>
    /// <param name="lease">Decides for a fenced floating VIP, whatever the nodes report.</param>
    public static VipOwnership Of(FloatingVip vip, IEnumerable<Node> nodes, VipHolder? lease)
    {
        var holders = nodes
            .Where(node => vip.Mode == FloatingVipMode.Fenced ? node.Id == lease?.NodeId : VipMemberReport.Of(node, vip)?.Master == true)
            .OrderBy(node => node.Name, StringComparer.Ordinal).ToList();
        return new VipOwnership
        {
            Holders = holders.ConvertAll(node => node.Name),
            Unconverted =
            [
                .. nodes.Where(node => vip.Mode == FloatingVipMode.Fenced && VipMemberReport.LastOf(node, vip) is { Plain: true })
                    .Select(node => node.Name).Order(StringComparer.Ordinal).Select(name => new VipUnconvertedNode(name)),
            ],
            TakeoverFailures =
            [
                .. from node in holders
                   let reason = VipMemberReport.Of(node, vip)?.TakeoverFailure
                   where reason is not null
                   select new VipTakeoverFailure(node.Name, reason),
            ],
        };
    }
}

/// <summary>A holder whose <c>--on-takeover</c> program has not succeeded yet.</summary>
public sealed record VipTakeoverFailure(string Node, string Reason)
{
    public override string ToString() => $"the takeover program is failing on {Node}: {Reason}";
}

/// <summary>A node that has not confirmed the conversion of a floating VIP to fenced.</summary>
public sealed record VipUnconvertedNode(string Node)
{
    public const string Remedy = "restore that node's connection to the managers, or stop its daemon";

    public override string ToString() =>
        $"{Node} has not confirmed the conversion to fenced and may still run plain VRRP, so two nodes may hold the address";
}
