using System.Net;
using System.Text.Json.Serialization;
using OverlayNet.Kernel;

namespace OverlayNet.Contracts;

/// <summary>What a node may do in the cluster.</summary>
public enum NodeRole
{
    Worker,
    Manager,
}

/// <summary>Whether a node takes work, in Swarm's terms.</summary>
public enum NodeAvailability
{
    Active,
    Pause,
    Drain,
}

/// <summary>
/// What the managers know of a node's daemon. <see cref="Unmanaged"/>: its daemon is silent while its endpoints may live on.
/// </summary>
public enum NodeState
{
    Ready,
    Unmanaged,
    Down,
}

/// <summary>How a service's name resolves: to its virtual IP or to its endpoints.</summary>
public enum EndpointMode
{
    Vip,
    Dnsrr,
}

/// <summary>Transport of a service port.</summary>
public enum PortProtocol
{
    Tcp,
    Udp,
}

/// <summary>Where a published port answers: on every node, or only where a task runs.</summary>
public enum PublishMode
{
    Ingress,
    Host,
}

/// <summary>Which endpoints a connection to a published port may go to: all of them, or only those on the node it came to.</summary>
public enum PublishPolicy
{
    Cluster,

    /// <summary>The client's address is always kept; a node without an endpoint refuses.</summary>
    Local,
}

/// <summary>Which writer carries a service's VIP on a node.</summary>
public enum BalancerKind
{
    Auto,
    Ipvs,
    Nft,
    Ebpf,
}

/// <summary>An endpoint's place in its life; weights follow from it (see docs/reference/services.md).</summary>
public enum EndpointState
{
    /// <summary>An address is allocated; the kernel path is not there yet. Never balanced to, never in DNS.</summary>
    Starting,
    Healthy,

    /// <summary>Back after a failure: takes a reduced share.</summary>
    Recovering,

    /// <summary>Weight 0: live flows go on, new ones go elsewhere.</summary>
    Draining,
    Unhealthy,
    Unreachable,
    Maintenance,
}

/// <summary>Whether an endpoint is a container's attachment or a node's own in-subnet address.</summary>
public enum EndpointKind
{
    Container,
    Node,

    /// <summary>Never stored: the stand-in for a <see cref="Backend"/> that is not a container.</summary>
    External,
}

/// <summary>A machine that runs the daemon.</summary>
public sealed record Node
{
    public required string Id { get; init; }
    public required string Name { get; init; }

    /// <summary>The data centre's name; part of the node's identity and of full DNS names.</summary>
    public required string Dc { get; init; }
    public NodeRole Role { get; init; }
    public NodeAvailability Availability { get; init; }
    public NodeState State { get; init; }

    /// <summary>The underlay address: the VTEP and the address other nodes reach this one at.</summary>
    public required IPAddress Address { get; init; }

    /// <summary>Behind a 1:1 NAT, the address that <see cref="Address"/> is translated to; otherwise null.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public IPAddress? LocalAddress { get; init; }

    /// <summary>The node's address as its own host has it.</summary>
    [JsonIgnore]
    public IPAddress HostAddress => LocalAddress ?? Address;

    /// <summary>TCP port of this node's API for other nodes.</summary>
    public int ApiPort { get; set; } = 7373;

    /// <summary>MTU of the underlay interface in bytes.</summary>
    public int UnderlayMtu { get; set; } = 1500;

    /// <summary>Prefixes the node's own routing table has, defaults and our own networks excluded: subnets must not overlap them.</summary>
    public IReadOnlyList<IPNetwork> HostRoutes { get; set; } = [];

    /// <summary>Those of <see cref="HostRoutes"/> that the host is directly connected to; null: it runs an earlier release.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public IReadOnlyList<IPNetwork>? Lans { get; init; }

    /// <summary>The DNS servers that the node and its host use: subnets must not contain them.</summary>
    public IReadOnlyList<IPAddress> NameServers { get; set; } = [];

    /// <summary>The node's setting host.networks; read it by <see cref="HostAccess"/>.</summary>
    public IReadOnlyList<string>? HostNetworks { get; init; }

    /// <summary>The addresses that its VRRP advertisements come from, one for each interface and family; null: none.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public IReadOnlyList<VrrpSource>? VrrpSources { get; init; }

    /// <summary>A manager that only votes: it carries no containers, published ports or floating VIPs.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Witness { get; init; }

    /// <summary>What the node last said about its floating VIPs; null: nothing to report, or its heartbeats have stopped.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public IReadOnlyList<VipMemberReport>? VipReports { get; init; }

    /// <summary>One of <see cref="ManagerStores"/>; null: a worker, or a manager that serves the cluster's own database.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? Store { get; init; }

    /// <summary>What its kernel and its daemon can do, by name, as found at its start.</summary>
    public IReadOnlyList<string> Features { get; set; } = [];
    public string Version { get; set; } = "";
    public int ProtocolVersion { get; set; } = Protocol.Version;
    public IReadOnlyDictionary<string, string> Labels { get; set; } = NoLabels.Instance;

    /// <summary>The run of its daemon that speaks for the node; null: of a release that does not say.</summary>
    public NodeSession? Session { get; init; }

    /// <summary>As the node says it; read it by <see cref="NodeTunnel.Of"/>.</summary>
    public NodeTunnel? Tunnel { get; init; }

    /// <summary>A public key that the node is asked to replace. One that is away does so when it returns.</summary>
    public string? RetiredKey { get; init; }

    /// <summary>A restore or rollback lost its membership. It exchanges traffic, but managers refuse it until it joins again.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Unadmitted { get; init; }

    /// <summary>When it was last promoted or demoted; 0: never, or by an earlier release.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public long RoleSinceUnixMs { get; init; }

    /// <summary>What restores and rollbacks could not keep as this node had it; null: nothing.</summary>
    public IReadOnlyList<RestoreConflict>? Conflicts { get; init; }

    /// <inheritdoc cref="UnreadFields"/>
    [JsonExtensionData]
    public UnreadFields? Unread { get; set; }

    /// <summary>Whether one of <see cref="HostRoutes"/> is a LAN, which no network may overlap however wide it is.</summary>
    public bool IsLan(IPNetwork route) => Lans?.Contains(route) ?? route.Contains(HostAddress);

    /// <summary>The <see cref="HostRoutes"/> that a network should not overlap: all but summary routes.</summary>
    public IEnumerable<IPNetwork> SpecificRoutes() => HostRoutes.Where(route => !NetworkPrefix.IsSummary(route) || IsLan(route));

    /// <summary>Whether this record has a demotion that another record of the same node lacks.</summary>
    public bool WasDemotedSince(Node other) =>
        Role == NodeRole.Worker && other.Role == NodeRole.Manager && !Unadmitted && RoleSinceUnixMs > other.RoleSinceUnixMs;

    /// <summary>Whether a VRRP advertisement from that address is this node's.</summary>
    public bool AdvertisesFrom(IPAddress source) =>
        Address.Equals(source)
        // By bytes: the scope id of a link-local address differs between hosts.
        || VrrpSources?.Any(own => own.Address.GetAddressBytes().AsSpan().SequenceEqual(source.GetAddressBytes())) == true;
}

/// <summary>The values of <see cref="Node.Store"/>.</summary>
public static class ManagerStores
{
    /// <summary>The manager has not opened the database, so it does not vote.</summary>
    public const string Closed = "closed";

    /// <summary>The manager uses an etcd that the operator runs, so the cluster needs no majority of the managers.</summary>
    public const string External = "external";
}

/// <summary>One run of a node's daemon. Of machines that have copies of one state directory only one has the node's session.</summary>
public sealed record NodeSession
{
    /// <summary>Another at each start.</summary>
    public required string Id { get; init; }

    /// <summary>Counts the node's sessions. From a daemon: the last one that its state directory knows of.</summary>
    public long Number { get; init; }

    /// <summary>The daemon's state directory, told from its copies (boot, device and inode).</summary>
    public required string Place { get; init; }

    /// <summary>When the daemon started, in milliseconds since the machine's boot.</summary>
    public long StartedMs { get; init; }

    /// <summary>From a daemon: its state directory has been found to be a copy of another machine's.</summary>
    public bool Copy { get; init; }

    /// <inheritdoc cref="UnreadFields"/>
    [JsonExtensionData]
    public UnreadFields? Unread { get; set; }
}

/// <summary>
/// A service that a container serves besides its first one. What checks find is each service's own; what an operator decides (draining,
/// maintenance) is the container's.
/// </summary>
public sealed record FurtherService
{
    public required string ServiceId { get; init; }
    public EndpointState State { get; init; }
    public long StateSinceUnixMs { get; init; }
    public int RampEighths { get; init; }

    /// <summary>Null: the endpoint's.</summary>
    public int? Weight { get; init; }

    /// <summary>Null: the service's.</summary>
    public HealthCheck? Health { get; init; }

    /// <summary>Beside the endpoint's.</summary>
    public IReadOnlyDictionary<string, string> Labels { get; set; } = NoLabels.Instance;

    /// <inheritdoc cref="UnreadFields"/>
    [JsonExtensionData]
    public UnreadFields? Unread { get; set; }
}

/// <summary>A container's (or a node's own) attachment to a network.</summary>
public sealed record Endpoint
{
    public required string Id { get; init; }
    public required string Name { get; init; }
    public EndpointKind Kind { get; init; }
    public required string NodeId { get; init; }
    public required string NetworkId { get; init; }

    /// <summary>The service that it serves, or the first of several.</summary>
    public string? ServiceId { get; init; }
    public IReadOnlyList<FurtherService> FurtherServices { get; set; } = [];
    public IPAddress? Address4 { get; init; }
    public IPAddress? Address6 { get; init; }

    /// <summary>Colon-separated hex.</summary>
    public required string Mac { get; init; }
    public EndpointState State { get; init; }

    /// <summary>Since when it is in <see cref="State"/>, by the manager's clock; 0: from before this was recorded.</summary>
    public long StateSinceUnixMs { get; init; }

    /// <summary>It is drained for a rollout, which cuts no connection at the drain timeout.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool KeepsConnections { get; init; }

    /// <summary>While recovering: how many eighths of its weight it has, 2-7; otherwise 0.</summary>
    public int RampEighths { get; init; }

    /// <summary>The weight an operator set, 0-65535; what is balanced by also depends on <see cref="State"/>.</summary>
    public int Weight { get; set; } = 1;

    /// <summary>Where an external one listens; 0: at the service's targets.</summary>
    [JsonIgnore]
    public int Port { get; set; }

    /// <summary>Its own check, where it differs from its service's; null: the service's.</summary>
    public HealthCheck? Health { get; init; }
    public IReadOnlyList<string> Aliases { get; set; } = [];

    /// <summary>By service id, the IP version (4 or 6) in which the container does not listen on that service's ports.</summary>
    public IReadOnlyDictionary<string, int>? MissingIpVersions { get; init; }

    /// <summary>
    /// Path of the network namespace on the endpoint's node; empty for a node's own endpoint, and while an address is only
    /// reserved for a container that a runtime is about to start.
    /// </summary>
    public string Netns { get; set; } = "";

    /// <summary>
    /// Which namespace the path stood for when it was attached, for paths that come to stand for others (<c>/proc/PID/ns/net</c>):
    /// the boot's id and the kernel's cookie of the namespace. Null: whatever the path stands for.
    /// </summary>
    public string? NetnsIdentity { get; init; }

    /// <summary>
    /// The name by which its node recognises the container when it starts again; its addresses are reserved for the node when it is
    /// removed. Null for Docker, whose requests do not identify the container, and for a namespace that is not expected back.
    /// </summary>
    public string? RestartName { get; init; }

    /// <summary>Name of the interface inside the namespace.</summary>
    public string Interface { get; set; } = "eth0";
    public IReadOnlyDictionary<string, string> Labels { get; set; } = NoLabels.Instance;
    public long CreatedAtUnixMs { get; init; }

    /// <summary>After a restore, only other nodes have reported it so far. Its own node will confirm or remove it.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Unconfirmed { get; init; }

    /// <inheritdoc cref="UnreadFields"/>
    [JsonExtensionData]
    public UnreadFields? Unread { get; set; }

    /// <summary>The same for the endpoints that one container has on several networks, as far as the registry can tell.</summary>
    public string ContainerKey() => Netns.Length > 0 ? $"{NodeId} {Netns}" : Id;

    /// <summary>Ids of the services that it serves, the first one first.</summary>
    public IEnumerable<string> Served() =>
        ServiceId is { } first ? FurtherServices.Select(further => further.ServiceId).Prepend(first) : [];

    public bool Serves(string serviceId) => ServiceId == serviceId || FurtherServices.Any(further => further.ServiceId == serviceId);
}

/// <summary>An empty label set, shared so that records without labels compare equal cheaply.</summary>
public static class NoLabels
{
    public static IReadOnlyDictionary<string, string> Instance { get; } = new Dictionary<string, string>();
}
