namespace OverlayNet.Dns.Forward;

/// <summary>Servers that stand in for each other.</summary>
/// <param name="domain">Domain these serve; empty for the default ones.</param>
/// <param name="upstreams">In the order to ask them.</param>
/// <param name="substitutes">Asked only when none of the others is of use: their view may be another.</param>
/// <param name="rotate">Whether each question begins with another server.</param>
internal sealed class UpstreamGroup(string domain, IReadOnlyList<Upstream> upstreams, IReadOnlyList<Upstream> substitutes, bool rotate)
{
    private uint _turn;

    public byte[] WireDomain { get; } = DnsName.Encode(domain);

    public IReadOnlyList<Upstream> Upstreams => upstreams;

    public RaceKind Kind => rotate ? RaceKind.Equal : RaceKind.Ordered;

    /// <summary>Why no server can be used; null: one can.</summary>
    public DnsOutage? Outage => upstreams.Concat(substitutes).ToList() is var all
        && all.Exists(one => one is { IsReportedDown: false, IsLooping: false, IsRejecting: false })
        ? null
        : new DnsOutage(domain, [.. all.Select(one => (one.Endpoint,
            one.IsLooping ? UpstreamFault.Loop : one.IsDown ? UpstreamFault.Down : UpstreamFault.Rejecting))]);

    /// <summary>The servers to ask now, in this order. One that is down keeps its place, and the next is asked with it.</summary>
    public IReadOnlyList<Upstream> InOrder()
    {
        var first = rotate && upstreams.Count > 0 ? (int)(Interlocked.Increment(ref _turn) % (uint)upstreams.Count) : 0;
        var usable = Usable(upstreams, first);
        return substitutes.Count > 0 && usable.TrueForAll(upstream => upstream.IsDown) ? [.. Usable(substitutes, 0), .. usable] : usable;
    }

    /// <summary>The servers that the host would ask before this one.</summary>
    public Upstream[] Outranking(Upstream server) =>
        rotate && upstreams.Contains(server) ? [] : [.. upstreams.Concat(substitutes).TakeWhile(other => other != server)];

    private static List<Upstream> Usable(IReadOnlyList<Upstream> upstreams, int first)
    {
        var usable = new List<Upstream>(upstreams.Count);
        for (var i = 0; i < upstreams.Count; i++)
        {
            var upstream = upstreams[(first + i) % upstreams.Count];
            if (!upstream.IsLooping && !usable.Contains(upstream))
                usable.Add(upstream);
        }

        return usable;
    }
}
