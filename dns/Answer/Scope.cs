using System.Net;
using OverlayNet.Dns.Table;

namespace OverlayNet.Dns.Answer;

/// <summary>The networks one client sees, in search order. Immutable; the views inside change by themselves.</summary>
internal sealed class Scope
{
    private readonly NetworkNames?[] _byLabel;
    private readonly uint[] _labelHash;

    /// <param name="views">In search order, the nodes' view last.</param>
    /// <param name="internalOnly">No network with a way out is among them.</param>
    public Scope(NetworkNames[] views, bool internalOnly)
    {
        Views = views;
        InternalOnly = internalOnly;
        Subnets = [.. views.SelectMany(v => v.Network.Subnets)];
        var size = (int)System.Numerics.BitOperations.RoundUpToPowerOf2((uint)Math.Max(4, views.Length * 4));
        _byLabel = new NetworkNames?[size];
        _labelHash = new uint[size];
        foreach (var (view, label) in views.Select(view => (view, view.Label)).Concat(views.Select(view => (view, view.Labels[^1]))))
        {
            if (label.Length == 0 || Find(label) is not null)
                continue;
            var hash = NameHash.Compute(label);
            var i = hash & (uint)(size - 1);
            while (_byLabel[i] is not null)
                i = (i + 1) & (uint)(size - 1);
            _byLabel[i] = view;
            _labelHash[i] = hash;
        }
    }

    public NetworkNames[] Views { get; }

    /// <summary>Not counting the nodes' view.</summary>
    public bool HasSeveralNetworks => Views.Length > 2;

    public bool InternalOnly { get; }

    /// <summary>The node itself asks, which is on no network and sees all.</summary>
    public bool IsNode { get; init; }

    /// <summary>Under which number the kernel holds this scope's answers; 0: it holds none.</summary>
    public uint KernelNumber { get; init; }

    public IPNetwork[] Subnets { get; }

    /// <summary>The network with this name (lower-case wire label), or null.</summary>
    public NetworkNames? Find(ReadOnlySpan<byte> label)
    {
        var hash = NameHash.Compute(label);
        for (var i = hash & (uint)(_byLabel.Length - 1); ; i = (i + 1) & (uint)(_byLabel.Length - 1))
        {
            var view = _byLabel[i];
            if (view is null)
                return null;
            if (_labelHash[i] == hash && (label.SequenceEqual(view.Label) || label.SequenceEqual(view.Labels[^1])))
                return view;
        }
    }
}

/// <summary>What a listener answers from. Replaced as one reference when networks, sources or the zone change.</summary>
internal sealed class ListenerView(ZoneInfo zone, Scope scope, SourceMap? sources, IPAddress[] addresses, DomainSet? delegations,
    bool forwardSingleLabel)
{
    public ZoneInfo Zone { get; } = zone;

    public Scope DefaultScope { get; } = scope;

    /// <summary>Addresses of this listener, the answer to <c>ns.domain</c>.</summary>
    public IPAddress[] Addresses { get; } = addresses;

    /// <summary>Domains below ours that other servers hold (another data centre's, say); null: none.</summary>
    public DomainSet? Delegations { get; } = delegations;

    public bool ForwardSingleLabel { get; } = forwardSingleLabel;

    /// <summary>Domains of one label that other servers hold; null: none.</summary>
    public DomainSet? ForwardedLabels { get; init; }

    public SourceMap? Sources { get; } = sources;

    /// <summary>The same on all listeners, because they share the in-kernel answers; null: there are no neighbours.</summary>
    public NeighbourTable? Neighbours { get; init; }

    /// <summary>
    /// On a listener for redirected queries: how to reach a client's own resolver, which gets the names that the cluster does not have,
    /// and the views to answer from when that resolver has no answer: the usual one, and one that <see cref="ForwardsForInternal"/>.
    /// Null on other listeners.
    /// </summary>
    public (OpenClientResolver Open, ListenerView Fallback, ListenerView Outside)? Relay { get; init; }

    public DynamicZoneView? Dynamic { get; init; }

    public PendingClients? Pending { get; init; }

    /// <summary>Null: BusyBox's nslookup gets no special treatment.</summary>
    public NslookupQueries? Nslookups { get; init; }

    /// <summary>External names are also forwarded for clients whose overlay networks are all internal.</summary>
    public bool ForwardsForInternal { get; init; }

    public Scope ScopeOf(in ClientAddress client) =>
        Sources is null ? DefaultScope : Sources.Find(client) ?? DefaultScope;
}

/// <summary>A few domains to match names against.</summary>
internal sealed class DomainSet(byte[][] domains)
{
    /// <param name="name">Lower-case wire name with the root octet, as are the domains.</param>
    public bool Covers(ReadOnlySpan<byte> name)
    {
        foreach (var domain in domains)
        {
            if (DnsName.IsAtOrBelow(name, domain))
                return true;
        }

        return false;
    }
}
