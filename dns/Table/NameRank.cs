namespace OverlayNet.Dns.Table;

/// <summary>Precedence among the objects that have the same name in a network, lowest first.</summary>
internal enum NameRank
{
    None,

    /// <summary>An alias of a container that is starting, stopping or drained.</summary>
    InactiveAlias,
    UnhealthyAlias,

    /// <summary>A container's own name in any state, or an alias of a healthy container.</summary>
    Container,

    /// <summary>A backend's name below its service, or a reverse name. A container's alias cannot add to it.</summary>
    Derived,

    /// <summary>Hides containers with the same name, which would bypass the service's balancing and health checks.</summary>
    Service,
}
