namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>The kinds of <see cref="Component"/>.</summary>
internal enum Layer
{
    // Between two nodes.
    Underlay,
    Overlay,
    FullSizePackets,
    Api,
    Etcd,

    // Of the cluster.
    Quorum,
    Vrrp,

    // Of a node.
    Clock,
    Daemon,
    Store,

    /// <summary>It gets the registry's changes, and can report its own.</summary>
    Registry,

    /// <summary>The rows of <c>status</c>.</summary>
    Parts,
    VxlanDevice,
    Egress,
    Ingress,
    Balancer,
    Resolver,
    Upstream,

    // Of a container: its interface and the entries that lead to it, its server, and its DNS queries.
    Link,
    Backend,
    Lookup,

    // Of a service: it has working backends, and all its connections succeed.
    Pool,
    Service,

    // Of a floating VIP: only one machine has it, it answers, and its members can hold it.
    SoleOwner,
    Vip,
    Members,

    /// <summary>Whatever several findings have in common, such as the rule that dropped their probes.</summary>
    Shared,
}

/// <summary>Something that can be broken: a layer of one object, or of the path between two nodes in either direction.</summary>
/// <param name="Name">Null: of every object.</param>
/// <param name="Peer">The other end of a path; null: every other end.</param>
internal readonly record struct Component(Layer Layer, string? Name = null, string? Peer = null)
{
    /// <summary>The other end of the path from a host to what is not in the cluster. No node can have this name.</summary>
    public const string Outside = "(outside)";

    /// <summary>Whether <paramref name="needed"/> fails when this is broken.</summary>
    public bool Supports(Component needed) => Supports(needed.Layer) && (Name is null || needed.Name is null
        || (Peer is null || needed.Peer is null ? Has(needed.Name) || Has(needed.Peer) : Has(needed.Name) && Has(needed.Peer)));

    private static Layer? Below(Layer layer) => layer switch
    {
        Layer.Overlay or Layer.Api or Layer.Etcd => Layer.Underlay,
        Layer.FullSizePackets => Layer.Overlay,
        Layer.Registry => Layer.Quorum,
        Layer.Parts => Layer.Registry,
        Layer.Backend or Layer.Lookup => Layer.Link,
        Layer.Service => Layer.Pool,
        Layer.Vip => Layer.SoleOwner,
        _ => null,
    };

    private bool Supports(Layer? layer) => layer is { } above && (above == Layer || Supports(Below(above)));

    private bool Has(string? name) => name is not null && (name == Name || name == Peer);
}
