using System.Net;

namespace OverlayNet.Dns.Forward;

/// <summary>All groups of upstreams of one configuration. Immutable, except for their health.</summary>
internal sealed class UpstreamSet : IDisposable
{
    private readonly CancellationTokenSource _stop = new();
    private readonly UpstreamGroup[] _groups;
    private readonly UpstreamGroup _default;

    public UpstreamSet(HostResolvers resolvers, IReadOnlyList<DnsDomainUpstreams> domains, ForwardContext context)
    {
        Resolvers = resolvers;
        Domains = domains;
        // One record per address, however many domains it serves.
        var known = new Dictionary<IPEndPoint, Upstream>();
        List<Upstream> Members(IReadOnlyList<IPEndPoint> endpoints)
        {
            var members = new List<Upstream>();
            foreach (var endpoint in endpoints)
            {
                if (!known.TryGetValue(endpoint, out var upstream))
                    known[endpoint] = upstream = new Upstream(endpoint, context, _stop.Token);
                members.Add(upstream);
            }

            return members;
        }

        _default = new UpstreamGroup("", Members(resolvers.Servers), Members(resolvers.Substitutes), resolvers.Rotate);
        foreach (var upstream in _default.Upstreams)
            upstream.Abilities.PrefersTcp = resolvers.UseTcp;
        _groups = [.. domains.Select(d => new UpstreamGroup(d.Domain, Members(d.Upstreams), [], rotate: false))
            .OrderByDescending(g => g.WireDomain.Length)];
        All = [.. known.Values];
    }

    public HostResolvers Resolvers { get; }

    public IReadOnlyList<DnsDomainUpstreams> Domains { get; }

    public IReadOnlyList<Upstream> All { get; }

    /// <summary>Others are asked from now on.</summary>
    public CancellationToken Replaced => _stop.Token;

    /// <summary>The upstreams for a lower-case wire name: those of the longest domain above it.</summary>
    public UpstreamGroup For(ReadOnlySpan<byte> name)
    {
        foreach (var group in _groups)
        {
            if (DnsName.IsAtOrBelow(name, group.WireDomain))
                return group;
        }

        return _default;
    }

    public IEnumerable<DnsOutage> Outages => _groups.Prepend(_default).Select(group => group.Outage).OfType<DnsOutage>();

    /// <summary>Ends all questions under way.</summary>
    public void Dispose() => _stop.Cancel();
}
