using System.Net;
using System.Text.Json.Serialization;

namespace OverlayNet.Contracts;

/// <summary>What a manager tells the others each second, and is answered with the same.</summary>
public sealed record ManagerReport
{
    public required string NodeId { get; init; }

    /// <summary>Null from an earlier release.</summary>
    public IPAddress? Address { get; init; }

    /// <summary>sqlite, etcd, or none while it has no store (yet).</summary>
    public required string Store { get; init; }
    public string ClusterId { get; set; } = "";
    public long Incarnation { get; init; }
    public long Revision { get; init; }

    /// <summary>Its own etcd member, as etcd says; 0: none.</summary>
    public ulong MemberId { get; init; }

    /// <summary>The member it takes for the leader; 0: it knows of none.</summary>
    public ulong LeaderId { get; init; }
    public bool Learner { get; init; }

    /// <summary>Since a majority last confirmed something to it, in milliseconds; negative: never.</summary>
    public double ConfirmedMsAgo { get; init; }
    public long StoreBytes { get; init; }
    public string Trouble { get; set; } = "";

    /// <summary>The nodes that send their heartbeats to it.</summary>
    public IReadOnlyList<NodeBeat> Beats { get; set; } = [];

    /// <summary>The ids of the managers whose reports it misses; null: none.</summary>
    public IReadOnlyList<string>? Unheard { get; init; }

    /// <summary>By id, the <see cref="Beats"/> of each manager that another one misses and this one hears; null: none.</summary>
    public IReadOnlyDictionary<string, List<NodeBeat>>? Relayed { get; init; }

    /// <inheritdoc cref="ManagersView.StoreToken"/>
    public string? StoreToken { get; init; }
}

/// <summary>A node's last heartbeat at the manager it is at home with.</summary>
public sealed record NodeBeat
{
    public required string NodeId { get; init; }
    public double AgeMs { get; init; }
    public long AppliedRevision { get; init; }
    public double LatenessMs { get; init; }
    public string Trust { get; set; } = "";
    public string Issuer { get; set; } = "";

    /// <inheritdoc cref="HeartbeatRequest.FailingNetworks"/>
    public IReadOnlyList<string>? FailingNetworks { get; init; }

    /// <summary>Null from an earlier release.</summary>
    public NodeObservations? Observations { get; init; }
}

/// <summary>From a new manager to one that has the store: make room for me.</summary>
public sealed record StoreJoinRequest
{
    public required string NodeId { get; init; }
    public required string PeerUrl { get; init; }
    public required string ClientUrl { get; init; }

    /// <summary>The newest incarnation of the registry that the new manager knows of: a place in an older one is none. 0:
    /// unknown.</summary>
    public long Incarnation { get; init; }

    /// <inheritdoc cref="JoinRequest.EtcdVersion"/>
    public string? EtcdVersion { get; init; }

    /// <summary>The store that the manager would give up; null: it has none that can be read.</summary>
    public RegistryCopy? Data { get; init; }

    /// <summary>Its member does not start. That is no reason to rebuild it if its data is an earlier state of the registry.</summary>
    public bool OnlyIfContradicted { get; init; }
}

/// <summary>Describes a node's copy of the registry, or a manager's own store.</summary>
/// <param name="Configuration">A digest of members, networks, services, floating VIPs and peers; null from an earlier release.</param>
public sealed record RegistryCopy(RegistryPosition Position, string? Configuration)
{
    /// <summary>A digest of the CA and the join tokens; null for a node's copy, which has neither.</summary>
    public string? Secrets { get; init; }

    /// <summary>The names of the managers in a node's copy.</summary>
    public IReadOnlyList<string> Managers { get; set; } = [];

    [JsonIgnore]
    public bool IsStore => Secrets is not null;

    [JsonIgnore]
    public string Digest => Configuration + Secrets;
}

public sealed record StoreJoinResponse
{
    /// <summary>Of the etcd cluster: members of another one are not talked to.</summary>
    public required string Token { get; init; }

    /// <summary>As etcd's --initial-cluster takes it.</summary>
    public required string InitialCluster { get; init; }
    public ulong MemberId { get; init; }

    /// <summary>Client URLs of the members there are.</summary>
    public IReadOnlyList<string> Clients { get; set; } = [];
}

/// <summary>What <c>overlaynet node ls</c> says of the managers.</summary>
public sealed record ManagersReport
{
    /// <summary>sqlite or etcd.</summary>
    public required string Store { get; init; }

    /// <summary>The name of the manager that answers.</summary>
    public required string Node { get; init; }
    public IReadOnlyList<ManagerStatus> Managers { get; set; } = [];
    public int Voters { get; init; }
    public int Quorum { get; init; }
    public int Reachable { get; init; }

    /// <summary>How many more may fail before writes are refused; negative: they are refused now.</summary>
    public int CanLose { get; init; }
    public bool Writable { get; init; }

    /// <summary>The same in a sentence.</summary>
    public string Summary { get; set; } = "";
}

public sealed record ManagerStatus
{
    public required string NodeId { get; init; }
    public required string Name { get; init; }
    public required IPAddress Address { get; init; }
    public bool Reachable { get; init; }
    public bool Leader { get; init; }

    /// <summary>voter, learner, or none: no member of the store (yet).</summary>
    public required string Member { get; init; }
    public long Revision { get; init; }
    public long Lag { get; init; }
    public double? SecondsSinceHeard { get; init; }
    public string Trouble { get; set; } = "";
}

public sealed record RecoverRequest
{
    /// <summary>Names of the managers that are declared destroyed: they must never run again with what they have on disk.</summary>
    public IReadOnlyList<string> Destroyed { get; set; } = [];
}

public sealed record RestoreRequest
{
    /// <summary>Absolute path of a backup on the daemon's machine.</summary>
    public required string File { get; init; }

    /// <summary>Replace the registry of a cluster that works.</summary>
    public bool Force { get; init; }
    public IPAddress? Address { get; init; }
    public string? NodeName { get; init; }

    /// <summary>Only list what would change.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool DryRun { get; init; }

    /// <summary>Take the objects from this node's copy if that is newer than the backup, and discard no other node's newer copy.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool KeepNewer { get; init; }
}

/// <summary>The operator's choice after a divergence: either <see cref="Keep"/> or <see cref="Take"/>.</summary>
public sealed record ConvergeRequest
{
    /// <summary>Keep the managers' cluster state, and discard the diverged copies.</summary>
    public bool Keep { get; init; }

    /// <summary>The name of the node whose copy replaces the managers' cluster state.</summary>
    public string? Take { get; init; }

    /// <summary>Only list what would change.</summary>
    public bool DryRun { get; init; }
}

/// <summary>What was done, one sentence a step.</summary>
public sealed record StepsReport
{
    public IReadOnlyList<string> Steps { get; set; } = [];
    public long Incarnation { get; init; }
    public long Revision { get; init; }

    /// <summary>What a restore changes or keeps, one sentence each; null for other operations.</summary>
    public IReadOnlyList<string>? Changes { get; init; }
}

/// <summary>A PKCS#10 request (PEM) of a member for a certificate of its present role.</summary>
public sealed record CertificateRequestBody
{
    public required string Csr { get; init; }
}

public sealed record CertificateResponse
{
    public NodeRole Role { get; init; }
    public required string Certificate { get; init; }
}

/// <summary>From a node, when the registry it knew has been replaced: what it had and has.</summary>
public sealed record AssertRequest
{
    /// <summary>The new incarnation.</summary>
    public long Incarnation { get; init; }

    /// <summary>The endpoints on this node that live.</summary>
    public IReadOnlyList<Endpoint> Endpoints { get; set; } = [];

    /// <summary>In the first part: the ids of living endpoints that later parts have, because they did not fit into this one.</summary>
    public IReadOnlyList<string> Following { get; set; } = [];

    /// <summary>The registry that the node had before; null from an earlier release.</summary>
    public RegistryPosition? Known { get; init; }

    /// <summary>Ids of this node's endpoints in the new registry whose namespaces no longer exist.</summary>
    public IReadOnlyList<string> Ended { get; set; } = [];

    /// <summary>Other nodes' endpoints that the new registry lacks.</summary>
    public IReadOnlyList<Endpoint> Others { get; set; } = [];

    /// <summary>Nodes that the new registry lacks, or has with another address, WireGuard key or role.</summary>
    public IReadOnlyList<Node> Nodes { get; set; } = [];

    /// <summary>Networks of the reported endpoints that the new registry lacks, and any with another name or encryption there.</summary>
    public IReadOnlyList<Network> Networks { get; set; } = [];

    /// <summary>Services of the reported endpoints that the new registry lacks.</summary>
    public IReadOnlyList<Service> Services { get; set; } = [];

    /// <summary>In the first part: the <see cref="Peer.SecretHash"/> of each peer in the new registry whose removal the node saw.</summary>
    public IReadOnlyList<string> RemovedPeers { get; set; } = [];

    /// <summary>In the first part: by peer id, the <see cref="Peer.Allow"/> that the node knew, where that differs.</summary>
    public IReadOnlyDictionary<string, string> PeerAccess { get; set; } = new Dictionary<string, string>();

    /// <summary>In the first part: by service id, the peers that it is exported to in the new registry, but was not before.</summary>
    public IReadOnlyDictionary<string, List<string>> WithdrawnExports { get; set; } = new Dictionary<string, List<string>>();

    /// <summary>Counts the requests of one report from 0.</summary>
    public int Part { get; init; }

    /// <summary>Another request of this report follows.</summary>
    public bool More { get; init; }
}

public sealed record AssertResponse
{
    /// <summary>Ids of endpoints that the registry had lost and has again.</summary>
    public IReadOnlyList<string> Restored { get; set; } = [];

    /// <summary>Why others could not be taken back.</summary>
    public IReadOnlyList<string> Refused { get; set; } = [];

    /// <summary>A revision that has everything reported so far; 0 from an earlier release.</summary>
    public long Revision { get; init; }

    /// <summary>The registry was waiting for this report, so endpoints that it still lacks afterwards have ended.</summary>
    public bool Accepted { get; init; }

    /// <summary>The node's copy had changes that the registry has lost in a rollback, rather than discarded in a restore.</summary>
    public bool LostInRollback { get; init; }

    /// <summary>The node's copy may have changes that the managers have not saved, so the node saves it.</summary>
    public bool Discarded { get; init; }
}

[JsonSourceGenerationOptions(
    GenerationMode = JsonSourceGenerationMode.Metadata,
    PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull,
    Converters = [
        typeof(IPAddressConverter), typeof(IPNetworkConverter), typeof(CamelCaseEnumConverter<NodeRole>),
        typeof(CamelCaseEnumConverter<EndpointState>), typeof(CamelCaseEnumConverter<EndpointKind>),
        typeof(CamelCaseEnumConverter<NodeAvailability>), typeof(CamelCaseEnumConverter<NodeState>),
        typeof(CamelCaseEnumConverter<EndpointMode>), typeof(CamelCaseEnumConverter<PortProtocol>),
        typeof(CamelCaseEnumConverter<PublishMode>), typeof(CamelCaseEnumConverter<PublishPolicy>),
        typeof(CamelCaseEnumConverter<BalancerKind>), typeof(CamelCaseEnumConverter<OnReturn>)])]
[JsonSerializable(typeof(ManagersView))]
[JsonSerializable(typeof(ManagerReport))]
[JsonSerializable(typeof(StoreJoinRequest))]
[JsonSerializable(typeof(StoreJoinResponse))]
[JsonSerializable(typeof(ManagersReport))]
[JsonSerializable(typeof(RecoverRequest))]
[JsonSerializable(typeof(RestoreRequest))]
[JsonSerializable(typeof(ConvergeRequest))]
[JsonSerializable(typeof(StepsReport))]
[JsonSerializable(typeof(CertificateRequestBody))]
[JsonSerializable(typeof(CertificateResponse))]
[JsonSerializable(typeof(AssertRequest))]
[JsonSerializable(typeof(AssertResponse))]
public sealed partial class ManagersJson : JsonSerializerContext;
