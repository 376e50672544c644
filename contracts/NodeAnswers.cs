using System.Net;

namespace OverlayNet.Contracts;

/// <summary>How to recognise the probes that every node sends all the time.</summary>
public static class ReachabilityProbes
{
    /// <summary>The discard port, where nothing listens.</summary>
    public const int Port = 9;

    /// <summary>Below the range that <c>doctor</c> and <c>trace</c> use.</summary>
    public const ushort EchoIdentifier = 7373;
}

/// <summary>The state of a container backend by its own node's checks, for nodes that have no manager to ask.</summary>
/// <param name="Address">With the service, it identifies the backend: a container that restarts meanwhile gets a new id.</param>
public sealed record OwnBackendState(string ServiceId, IPAddress Address, EndpointState State);

/// <summary>What a member of a set of floating VIPs finds about its own ability to serve them. Null always means: no evidence.</summary>
public sealed record VipAbility
{
    /// <summary><see cref="FloatingVip.LeaseSet"/>.</summary>
    public required string Set { get; init; }
    public bool Holds { get; init; }

    /// <summary>It holds the set, or could take it over now.</summary>
    public bool CanHold { get; init; }

    /// <summary>The gateway of the floating VIPs' interface answers ARP or neighbour discovery.</summary>
    public bool? ReachesGateway { get; init; }

    /// <summary>Some other member answers on that interface.</summary>
    public bool? ReachesMembers { get; init; }

    /// <summary>It reaches some backend of the floating VIPs' services.</summary>
    public bool? ReachesBackends { get; init; }
}
