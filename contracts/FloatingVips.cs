using System.Net;
using System.Net.Sockets;
using System.Text.Json.Serialization;

namespace OverlayNet.Contracts;

/// <summary>Who decides which node has a floating VIP.</summary>
public enum FloatingVipMode
{
    /// <summary>The registry's lease: never two owners.</summary>
    Fenced,

    /// <summary>Plain VRRP, as keepalived: a partition or a frozen node gives two owners.</summary>
    Vrrp,
}

/// <summary>How long a lease lasts and how fast a crash is noticed; the figures are in docs/develop/internals/fencing.md.</summary>
public enum FenceProfile
{
    /// <summary>Outlives the loss of the registry's leader; a crash costs at most 4.5 s.</summary>
    Default,

    /// <summary>A crash costs less than a second; the loss of the registry's leader drops the VIP unless the policy is hold-all.</summary>
    Fast,
}

/// <summary>What a holder does without the registry.</summary>
public enum StoreLoss
{
    /// <summary>Silent at the deadline, and nobody takes over.</summary>
    Release,

    /// <summary>Goes on while every peer promises not to acquire.</summary>
    HoldAll,

    /// <summary>Plain VRRP, alarmed.</summary>
    Vrrp,
}

/// <summary>A port that a floating VIP passes to a service's balancer on the holder.</summary>
public sealed record FloatingVipPort
{
    public PortProtocol Protocol { get; init; }

    /// <summary>At the floating VIP.</summary>
    public required int Port { get; init; }

    /// <summary>Of the service.</summary>
    public required int Target { get; init; }

    /// <returns>The first of its targets that the service does not have; 0: it has all.</returns>
    public int MissingIn(Service service) => service.ForwardsEveryPort() ? 0 : Enumerable.Range(Target, Further + 1)
        .FirstOrDefault(target => !service.Ports.Any(port => port.Port == target && port.Protocol == Protocol));

    /// <inheritdoc cref="ServicePort.Further"/>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public int Further { get; init; }

    /// <summary>Null: the floating VIP's service.</summary>
    public string? ServiceId { get; init; }

    public ServicePort AsServicePort() =>
        new() { Protocol = Protocol, Port = Target, Target = Target, Published = Port, Further = Further };

    /// <summary>As <c>--port</c> takes it, without the service.</summary>
    public string Spec() => (AsServicePort() with { Published = Port == Target ? 0 : Port }).Spec();
}

/// <summary>An address that moves between nodes: a VRRP virtual router, with or without the fence.</summary>
public sealed record FloatingVip
{
    public required string Id { get; init; }
    public required string Name { get; init; }

    /// <summary><c>ADDRESS/PREFIX</c> of either family; both families are one virtual router each that move together.</summary>
    public required IReadOnlyList<string> Addresses { get; init; }

    /// <summary>Addresses of either family that move with the others and are in no advertisement.</summary>
    public IReadOnlyList<string> Excluded { get; set; } = [];

    /// <summary>Addresses that an update took away, and until when they rest for everybody else (UNIX milliseconds): this VIP may have them
    /// again at once.</summary>
    public IReadOnlyDictionary<string, long> GivenUp { get; set; } = new Dictionary<string, long>();

    /// <summary>Routes that the holder has: <c>PREFIX[,via=ADDRESS][,interface=NAME][,source=ADDRESS][,table=N][,metric=N]</c>.</summary>
    public IReadOnlyList<string> Routes { get; set; } = [];

    /// <summary>Routing rules that the holder has: <c>from:PREFIX,table=N[,priority=N]</c> or <c>to:</c>.</summary>
    public IReadOnlyList<string> Rules { get; set; } = [];

    /// <summary>VRID, 1-255.</summary>
    public required int Vrid { get; init; }

    /// <summary>Interface on the nodes that <see cref="NodeInterfaces"/> does not name.</summary>
    public required string Interface { get; init; }

    /// <summary>Interfaces of single nodes, with keys as in <see cref="Priorities"/>; null: none.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public IReadOnlyDictionary<string, string>? NodeInterfaces { get; init; }
    public FloatingVipMode Mode { get; init; }

    /// <summary>It was plain VRRP before it was fenced, so its first lease belongs to the node that was the VRRP master.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Converted { get; init; }

    /// <summary>Of nodes that <see cref="Priorities"/> does not name; 0: those do not take part.</summary>
    public int Priority { get; set; } = 100;

    /// <summary>By node id, or by name for a node that was removed and may join again; 0: never.</summary>
    public IReadOnlyDictionary<string, int> Priorities { get; set; } = new Dictionary<string, int>();

    /// <summary>Nodes may have the same priority, although the operator then does not choose between them.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool EqualPriorities { get; init; }

    /// <summary>Nodes that <see cref="Priorities"/> does not name take part only with all these labels.</summary>
    public IReadOnlyDictionary<string, string> NodeLabels { get; set; } = NoLabels.Instance;

    /// <summary>Milliseconds, in steps of 10.</summary>
    public int AdvertMs { get; set; } = 1000;

    /// <summary>VRRP version, 3 or 2.</summary>
    public int Version { get; set; } = 3;

    /// <summary>Advertisements go to the other nodes' addresses instead of the multicast group.</summary>
    public bool Unicast { get; init; }

    /// <summary>Plain VRRP: routers outside the cluster that are spoken to by unicast, with the other nodes.</summary>
    public IReadOnlyList<IPAddress> Partners { get; set; } = [];

    /// <summary>Plain VRRP of version 2: the password of keepalived's <c>auth_type PASS</c>, in clear on the wire; null: none.</summary>
    public string? AuthPass { get; init; }

    /// <summary>The checksum of version 3 over IPv4 covers the message alone, as RFC 9568 has it, not a pseudo-header as well.</summary>
    public bool MessageChecksum { get; init; }

    /// <summary>An IPv6 virtual router has only the given addresses, as in keepalived, and no generated link-local one.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool NoLinkLocal { get; init; }

    /// <summary>The holder's own sockets do not answer on the addresses: Accept_Mode is false (RFC 9568 section 6.1).</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool NoAccept { get; init; }

    /// <summary>Plain VRRP: for so long after its start a node takes over from nobody, in milliseconds.</summary>
    public int StartupDelayMs { get; init; }

    /// <summary>The owner announces its addresses again as often, in milliseconds; 0: only after a change.</summary>
    public int AnnounceMs { get; init; }
    public FenceProfile Profile { get; init; }
    public StoreLoss StoreLoss { get; init; }
    public bool Preempt { get; set; } = true;
    public int PreemptDelayMs { get; init; }

    /// <summary>VIPs of one group have one lease and move together; null: alone.</summary>
    public string? SyncGroup { get; init; }
    public IReadOnlyList<VipTrack> Tracks { get; set; } = [];

    /// <summary>Program run at every change of state with NAME STATE PRIORITY EPOCH; null: none.</summary>
    public string? Notify { get; init; }

    /// <summary>Programs run when that state is entered, after <see cref="Notify"/> and with the same words.</summary>
    public IReadOnlyDictionary<string, string> NotifyStates { get; set; } = NoLabels.Instance;

    /// <summary>Commands that are run as keepalived's notify scripts; null: none.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public IReadOnlyList<VipNotifyScript>? NotifyScripts { get; init; }

    /// <summary>Program that a new holder runs until it succeeds, such as a cloud's API call; null: none.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? OnTakeover { get; init; }

    /// <summary>User that its programs run as; null: the daemon's, root.</summary>
    public string? ScriptUser { get; init; }

    /// <summary>The addresses live on a macvlan with the virtual router's MAC address (RFC 9568 section 7.3).</summary>
    public bool Macvlan { get; init; }

    /// <summary>Id of the service whose balancer answers <see cref="Ports"/>; null: the addresses are the node's own while it holds
    /// them.</summary>
    public string? ServiceId { get; init; }
    public IReadOnlyList<FloatingVipPort> Ports { get; set; } = [];

    /// <summary>Containers' traffic that leaves from its address; null: none.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public IReadOnlyList<EgressRule>? Egress { get; init; }
    public IReadOnlyDictionary<string, string> Labels { get; set; } = NoLabels.Instance;
    public long CreatedAtUnixMs { get; init; }

    /// <summary>Everything that the holder answers for.</summary>
    [JsonIgnore]
    public IReadOnlyList<string> AllAddresses => Excluded.Count == 0 ? Addresses : [.. Addresses, .. Excluded];

    /// <summary>The lease's key: one lease per set of VIPs that move together.</summary>
    [JsonIgnore]
    public string LeaseSet => SyncGroup is null ? Id : $"group-{SyncGroup}";

    /// <inheritdoc cref="UnreadFields"/>
    [JsonExtensionData]
    public UnreadFields? Unread { get; set; }

    /// <summary>Whether it has a virtual router in that address family.</summary>
    public bool HasFamily(AddressFamily family) =>
        Addresses.Any(text => text.Contains(':', StringComparison.Ordinal) == (family == AddressFamily.InterNetworkV6));

    /// <summary>The configured priority of a node; 0: it takes no part.</summary>
    public int PriorityOf(Node node)
    {
        if (node.Witness)
            return 0;
        if (Priorities.TryGetValue(node.Id, out var own) || Priorities.TryGetValue(node.Name, out own))
            return own;
        return NodeLabels.All(label => node.Labels.GetValueOrDefault(label.Key) == label.Value) ? Priority : 0;
    }

    /// <summary>Its interface on that node.</summary>
    public string InterfaceOn(Node node) =>
        NodeInterfaces?.GetValueOrDefault(node.Id) ?? NodeInterfaces?.GetValueOrDefault(node.Name) ?? Interface;

    /// <summary>As that node runs it: with the node's interface, and without other nodes' tracks and notify scripts.</summary>
    public FloatingVip On(Node node) => this with
    {
        Interface = InterfaceOn(node),
        Tracks = [.. Tracks.Where(track => (track.Node ?? node.Name) == node.Name)],
        NotifyScripts = NotifyScripts?.Where(script => (script.Node ?? node.Name) == node.Name).ToList(),
    };

    /// <summary>The ids of the services that its ports lead to.</summary>
    public IEnumerable<string> ServiceIds() => Ports.Select(port => port.ServiceId ?? ServiceId).OfType<string>().Distinct();

    /// <summary>Its ports, by the id of the service that each leads to.</summary>
    public ILookup<string?, FloatingVipPort> PortsByService() => Ports.ToLookup(port => port.ServiceId ?? ServiceId);
}

/// <summary>A node's own address on an interface that has a floating VIP.</summary>
public sealed record VrrpSource(string Interface, IPAddress Address);

/// <summary>
/// Who holds a set of floating VIPs, and the epoch that everyone who acts for it compares: written with every acquisition and
/// release, not with renewals.
/// </summary>
public sealed record VipHolder
{
    /// <summary><see cref="FloatingVip.LeaseSet"/>.</summary>
    public required string Set { get; init; }

    /// <summary>Null: released.</summary>
    public string? NodeId { get; init; }
    public long Incarnation { get; init; }
    public long Epoch { get; init; }

    /// <summary>Addresses that the holder's advertisements come from.</summary>
    public IReadOnlyList<IPAddress> Sources { get; set; } = [];
    public long SinceUnixMs { get; init; }
}

/// <summary>
/// The settings that an update can change. Null leaves a setting as it is, and an empty text or list clears it.
/// <see cref="VipOptions"/> describes them.
/// </summary>
public abstract record VipSpec
{
    public List<string>? Addresses { get; set; }
    public List<string>? Excluded { get; set; }
    public List<string>? Priorities { get; set; }
    public bool? EqualPriorities { get; set; }
    public List<string>? NodeInterfaces { get; set; }
    public Dictionary<string, string>? NodeLabels { get; set; }
    public bool? Preempt { get; set; }
    public int? PreemptDelayMs { get; set; }
    public List<string>? Tracks { get; set; }
    public string? Notify { get; set; }
    public Dictionary<string, string>? NotifyStates { get; set; }
    public List<string>? NotifyScripts { get; set; }
    public string? OnTakeover { get; set; }
    public string? ScriptUser { get; set; }
    public string? Service { get; set; }
    public string? Network { get; set; }
    public List<string>? Ports { get; set; }
    public List<string>? Egress { get; set; }
    public List<string>? Routes { get; set; }
    public List<string>? Rules { get; set; }
    public int? AdvertMs { get; set; }
    public int? Version { get; set; }
    public bool? Unicast { get; set; }
    public List<string>? Partners { get; set; }
    public string? AuthPass { get; set; }
    public bool? MessageChecksum { get; set; }
    public bool? NoLinkLocal { get; set; }
    public bool? NoAccept { get; set; }
    public int? StartupDelayMs { get; set; }
    public int? AnnounceMs { get; set; }
    public Dictionary<string, string>? Labels { get; set; }
}

public sealed record VipCreateRequest : VipSpec
{
    // Exports have always contained these fields.
    public VipCreateRequest() => (AdvertMs, Version, Unicast, Preempt, PreemptDelayMs) = (1000, 3, false, true, 0);

    public required string Name { get; set; }
    public required int Vrid { get; set; }
    public required string Interface { get; set; }
    public FloatingVipMode Mode { get; set; }
    public FenceProfile Profile { get; set; }
    public StoreLoss StoreLoss { get; set; }
    public string? SyncGroup { get; set; }
    public bool Macvlan { get; set; }
}

public sealed record VipUpdateRequest : VipSpec
{
    /// <summary>Converts a plain floating VIP to a fenced one; null: the mode stays.</summary>
    public FloatingVipMode? Mode { get; set; }
}

public sealed record VipMoveRequest
{
    /// <summary>Name or id.</summary>
    public required string Node { get; init; }
}

/// <summary>The lease as it stands in the registry. Written by the holder with every renewal.</summary>
public sealed record VipLease
{
    public string? Holder { get; init; }
    public long Incarnation { get; init; }
    public long Epoch { get; init; }
    public int TtlMs { get; init; }
    public int Priority { get; init; }
    public StoreLoss Policy { get; init; }
    public int MaxHoldMs { get; init; }
    public IReadOnlyList<string> Peers { get; set; } = [];
    public string? ReleasedTo { get; init; }
    public bool Pinned { get; init; }
}

/// <summary>A lease as it was read.</summary>
public sealed record VipLeaseReading
{
    public required string Set { get; init; }

    /// <summary>Null: no such key.</summary>
    public VipLease? Lease { get; init; }

    /// <summary>Of the key's last change; 0 when absent.</summary>
    public long Revision { get; init; }
    public long Incarnation { get; init; }
}

/// <summary>From an agent to a manager: write the lease if its key is still at that revision of that incarnation.</summary>
public sealed record VipLeaseCommit
{
    public required VipLease Lease { get; init; }
    public required long GuardRevision { get; init; }
    public required long GuardIncarnation { get; init; }

    /// <summary>Addresses that this node's advertisements come from.</summary>
    public IReadOnlyList<IPAddress> Sources { get; set; } = [];

    /// <summary>Addresses that this node answers for as the holder; null: its release does not say.</summary>
    public IReadOnlyList<IPAddress>? Addresses { get; init; }
}

public enum VipLeaseOutcome
{
    Committed,
    Conflict,
    Unknown,
}

public sealed record VipLeaseCommitted
{
    public VipLeaseOutcome Outcome { get; init; }

    /// <summary>With <see cref="VipLeaseOutcome.Committed"/>: the key's new revision.</summary>
    public long Revision { get; init; }
}

/// <summary>A wish to hold a set.</summary>
public sealed record VipBid
{
    public required string NodeId { get; init; }
    public int Priority { get; init; }

    /// <summary>An operator's move: priorities do not matter.</summary>
    public bool Forced { get; init; }
}

/// <summary>One line (NDJSON) of <c>GET /v1/vip-leases</c>: a lease, a bid, or with neither a heartbeat at least every second.</summary>
public sealed record VipLeaseEvent
{
    public required string Set { get; init; }
    public VipLeaseReading? Reading { get; init; }
    public VipBid? Bid { get; init; }

    /// <summary>Of the registry: where a watcher that comes back goes on.</summary>
    public long Revision { get; init; }
}

/// <summary>A holder without the registry asks a peer not to acquire (policy hold-all).</summary>
public sealed record VipPromiseQuestion
{
    public required string Set { get; init; }

    /// <summary>Id of the node that asks.</summary>
    public required string Holder { get; init; }
    public long Round { get; init; }
    public long Incarnation { get; init; }
    public long Epoch { get; init; }

    /// <summary>For how long, in milliseconds.</summary>
    public int TtlMs { get; init; }
}

public sealed record VipPromiseAnswer
{
    /// <summary>Id of the node that answers.</summary>
    public required string Peer { get; init; }
    public long Round { get; init; }
    public bool Granted { get; init; }

    /// <summary>The highest version the peer knows.</summary>
    public long Incarnation { get; init; }
    public long Epoch { get; init; }
}
