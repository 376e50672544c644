using System.Diagnostics.CodeAnalysis;
using System.Net;
using System.Text.Json;
using System.Text.Json.Serialization;

namespace OverlayNet.Contracts;

/// <summary>The body of every answer outside 2xx.</summary>
public sealed record ErrorBody
{
    /// <summary>A stable word for scripts, such as <c>subnet-overlap</c>, <c>name-taken</c>, <c>not-found</c>, <c>no-manager</c>.</summary>
    public required string Code { get; init; }

    /// <summary>One sentence naming the field, the value and what is wrong with it.</summary>
    public required string Message { get; init; }
    public string? Field { get; init; }
    public string? Value { get; init; }

    /// <summary>What to do next.</summary>
    public string? Remedy { get; init; }

    /// <returns>Null: the answer is not ours, such as a proxy's page, or the empty 404 of an earlier release.</returns>
    public static async Task<ErrorBody?> ReadAsync(HttpResponseMessage response, CancellationToken cancel)
    {
        try
        {
            return JsonSerializer.Deserialize(await response.Content.ReadAsByteArrayAsync(cancel), OverlayNetJson.Default.ErrorBody);
        }
        catch (JsonException)
        {
            return null;
        }
    }
}

/// <summary>The settings of a new endpoint that its node passes on to a manager unchanged.</summary>
public abstract record EndpointSpec
{
    /// <summary>Name or id.</summary>
    public required string Network { get; init; }

    /// <summary>Name or id, or several with commas between them; null: a member of no service.</summary>
    public string? Service { get; init; }
    public string? Ip { get; init; }
    public string? Ip6 { get; init; }

    /// <summary>Colon-separated hex; null: one that follows from the address.</summary>
    public string? Mac { get; init; }
    public List<string>? Aliases { get; init; }

    /// <summary>A check of its own, or settings that change its service's for it; see docs/reference/health.md.</summary>
    public List<string>? Health { get; init; }
    public Dictionary<string, string>? Labels { get; init; }
}

/// <summary>From the CLI or a runtime to the node's own daemon.</summary>
public sealed record AttachRequest : EndpointSpec
{
    /// <summary>Absolute path of a network namespace (<c>/run/netns/x</c>, <c>/proc/PID/ns/net</c>).</summary>
    public required string Netns { get; init; }

    /// <summary>Refused if it is taken. Null: derived from the container's name, or else from the namespace's file name.</summary>
    public string? Name { get; init; }
    public int? Weight { get; init; }
    public string? Interface { get; init; }

    /// <summary>Write <c>/etc/netns/NAME/resolv.conf</c> for a named namespace, so that <c>ip netns exec</c> sees our resolver.</summary>
    public bool WriteResolvConf { get; init; }

    /// <summary>Null: the namespace does not belong to a container runtime.</summary>
    public RuntimeContainer? Container { get; init; }
}

/// <summary>What a container runtime reports about the container that it attaches.</summary>
/// <param name="Runtime"><c>cni</c> or <c>netavark</c>.</param>
/// <param name="Network">The runtime's own name for the network.</param>
/// <param name="Name">The container's name, in any spelling; null: it has only its id.</param>
/// <param name="Aliases">In any spelling; they are converted like the name.</param>
public sealed record RuntimeContainer(
    string Runtime, string Network, string Id, string? Name = null, IReadOnlyList<string>? Aliases = null)
{
    /// <summary>The runtime has checked that the published ports are free, and may hold them with sockets of its own.</summary>
    public bool ReservesPorts { get; init; }
}

public sealed record AttachResponse
{
    public required Endpoint Endpoint { get; init; }
    public required Network Network { get; init; }

    /// <summary>Addresses of the network's resolver, IPv4 first.</summary>
    public IReadOnlyList<IPAddress> Dns { get; set; } = [];

    /// <summary>The cluster's DNS domain; names of the network end in NETWORK and this.</summary>
    public string ClusterDomain { get; set; } = "";
    public int Mtu { get; init; }
    public long Revision { get; init; }
}

/// <summary>From a node's agent to a manager: allocate addresses and record the endpoint (state
/// <see cref="EndpointState.Starting"/>).</summary>
public sealed record EndpointCreateRequest : EndpointSpec
{
    public EndpointCreateRequest() { }

    [SetsRequiredMembers]
    public EndpointCreateRequest(EndpointSpec spec, string id, string name, string nodeId) : base(spec) =>
        (Id, Name, NodeId) = (id, name, nodeId);

    public required string Id { get; init; }
    public required string Name { get; init; }
    public EndpointKind Kind { get; init; }
    public required string NodeId { get; init; }
    public int Weight { get; set; } = 1;
    public string Netns { get; set; } = "";

    /// <inheritdoc cref="Endpoint.NetnsIdentity"/>
    public string? NetnsIdentity { get; init; }

    /// <inheritdoc cref="Endpoint.RestartName"/>
    public string? RestartName { get; init; }
    public string Interface { get; set; } = "eth0";
}

/// <summary>Fields left null stay as they are.</summary>
public sealed record EndpointUpdateRequest
{
    public EndpointState? State { get; init; }

    /// <summary>Refuse the update if one of the endpoint's services has no healthy backend on another node.</summary>
    public bool? UnlessLast { get; init; }

    /// <summary>With the state draining: open connections go on after the drain timeout.</summary>
    public bool? KeepConnections { get; init; }
    public int? Weight { get; init; }
    public string? Name { get; init; }

    /// <summary>Name or id of a service of the endpoint's network to be a member of, or several with commas between them; empty: of
    /// none.</summary>
    public string? Service { get; init; }

    /// <summary>What is to be otherwise for one of several services alone.</summary>
    public FurtherServiceRequest? Further { get; init; }
    public List<string>? Aliases { get; init; }

    /// <summary>Another check of its own, settings alone to change some, or <c>none</c>: its service's again.</summary>
    public List<string>? Health { get; init; }

    /// <summary>Path of the container's namespace; empty: the address stays reserved for a container that is to come.</summary>
    public string? Netns { get; init; }
    public string? Interface { get; init; }

    /// <summary>Replaces all labels.</summary>
    public Dictionary<string, string>? Labels { get; init; }
}

/// <summary>An endpoint joins a service beside its first one, changes there, or leaves it. Fields left null stay as they are.</summary>
public sealed record FurtherServiceRequest
{
    /// <summary>Name or id of a service of the endpoint's network.</summary>
    public required string Service { get; init; }

    /// <summary>It leaves the service; any of its services.</summary>
    public bool Leave { get; init; }
    public EndpointState? State { get; init; }
    public int? Weight { get; init; }

    /// <inheritdoc cref="EndpointUpdateRequest.Health"/>
    public List<string>? Health { get; init; }

    /// <summary>Replaces all labels that it has there beside its own.</summary>
    public Dictionary<string, string>? Labels { get; init; }
}

public sealed record NodeUpdateRequest
{
    public NodeAvailability? Availability { get; init; }
    public Dictionary<string, string>? Labels { get; init; }
}

/// <summary>What an agent says of itself each second, and at once when something changed.</summary>
public sealed record HeartbeatRequest
{
    /// <summary>Null: it cannot encrypt.</summary>
    public NodeTunnel? Tunnel { get; init; }
    public required string NodeId { get; init; }

    /// <summary>The revision this node's kernel and DNS reflect.</summary>
    public long AppliedRevision { get; init; }

    /// <summary>How late the heartbeat thread woke up, in milliseconds.</summary>
    public double LatenessMs { get; init; }

    /// <summary>The node's clock when it sent this; 0: from before this was said.</summary>
    public long UnixMs { get; init; }
    public IReadOnlyList<IPNetwork>? HostRoutes { get; init; }

    /// <inheritdoc cref="Node.Lans"/>
    public IReadOnlyList<IPNetwork>? Lans { get; init; }
    public IReadOnlyList<IPAddress>? NameServers { get; init; }
    public IReadOnlyList<string>? HostNetworks { get; init; }

    /// <summary>Null: not known yet, or the node's release does not report them.</summary>
    public IReadOnlyList<VrrpSource>? VrrpSources { get; init; }

    /// <summary>Null: nothing to report.</summary>
    public IReadOnlyList<VipMemberReport>? VipReports { get; init; }

    /// <summary>The <see cref="RestoreConflict.Netns"/> of this node's disconnected containers that have ended; null: none.</summary>
    public IReadOnlyList<string>? EndedNamespaces { get; init; }

    /// <summary>The ids of the networks that the node could not fully configure at that revision; null: none.</summary>
    public IReadOnlyList<string>? FailingNetworks { get; init; }

    /// <summary>Null from an earlier release.</summary>
    public NodeObservations? Observations { get; init; }

    /// <inheritdoc cref="Node.Store"/>
    public string? Store { get; init; }
    public int UnderlayMtu { get; init; }

    /// <inheritdoc cref="Node.LocalAddress"/>
    public IPAddress? LocalAddress { get; init; }
    public IReadOnlyList<string>? Features { get; init; }
    public string Version { get; set; } = "";

    /// <summary>0: from before this was said.</summary>
    public int ProtocolVersion { get; init; }

    /// <summary>The set of CAs the node trusts; empty: not said.</summary>
    public string Trust { get; set; } = "";

    /// <summary>The CA of its certificate.</summary>
    public string Issuer { get; set; } = "";

    /// <summary>Which run of the daemon says this; null: of a release that does not say.</summary>
    public NodeSession? Session { get; init; }

    /// <summary>The name that the node is to have; null: not said.</summary>
    public string? Name { get; init; }

    /// <summary>The address that this host can be reached at; null: not said, or it has none.</summary>
    public IPAddress? Address { get; init; }

    /// <summary>The node follows <see cref="HeartbeatResponse.PauseMs"/>; null: its release does not.</summary>
    public bool? CanPause { get; init; }
}

/// <summary>One answer per heartbeat; a node that is not (or no longer) a member gets 410 and code <c>node-unknown</c>.</summary>
public sealed record HeartbeatResponse
{
    /// <summary>The source address of the heartbeat, if it came from another host and not from the node's address.</summary>
    public IPAddress? SeenAddress { get; init; }

    /// <summary>While the node takes its old key out of use: ids of the nodes that may still send to it. Null otherwise.</summary>
    public IReadOnlyList<string>? OnOldKey { get; init; }
    public long Revision { get; init; }
    public NodeState State { get; init; }

    /// <summary>The set of CAs that nodes are to trust; null: not said.</summary>
    public string? Trust { get; init; }

    /// <summary>The CA whose certificate nodes are to have.</summary>
    public string? Issuer { get; init; }

    /// <summary>The manager has no majority: it heard the node, and decides nothing.</summary>
    public bool? Stale { get; init; }

    /// <summary>The manager's clock; 0: from before this was said.</summary>
    public long UnixMs { get; init; }

    /// <summary>The number of the node's session, which the sender has; 0: it cannot be given without a majority; null: not said.</summary>
    public long? Session { get; init; }

    /// <summary>Where another machine is that has been refused this node's identity lately; null: there is none.</summary>
    public string? CopyAt { get; init; }

    /// <summary>Why the node's new name or address was not taken; null: there is none, or it was.</summary>
    public string? Problem { get; init; }

    /// <summary>No addresses are allocated until this node has reported its endpoints.</summary>
    public bool? MustReport { get; init; }

    /// <summary>The stored health summary is out of date, and no manager manages to write it.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool SummaryBehind { get; init; }

    /// <summary>The next heartbeat may come this much later than usual. Neither side counts the pause as silence.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public int PauseMs { get; init; }
}

public sealed record JoinRequest
{
    public required string Token { get; init; }
    public required string NodeName { get; init; }
    public required IPAddress Address { get; init; }
    public int ApiPort { get; set; } = 7373;
    public int UnderlayMtu { get; set; } = 1500;
    public string? Dc { get; init; }

    /// <summary>PKCS#10 request, PEM; the key never leaves the joining node.</summary>
    public required string Csr { get; init; }
    public int ProtocolVersion { get; set; } = Protocol.Version;

    /// <summary>The machine can run a member of the store, as managers do.</summary>
    public bool HasEtcd { get; init; }

    /// <summary>Of the machine's etcd, such as 3.5.16; null from an earlier release.</summary>
    public string? EtcdVersion { get; init; }

    /// <inheritdoc cref="JoinClusterRequest.Witness"/>
    public bool Witness { get; init; }

    /// <summary>From a member that joins again; null for a new node.</summary>
    public IdentityProof? Previous { get; init; }
}

public sealed record JoinResponse
{
    public required string NodeId { get; init; }
    public required string ClusterId { get; init; }
    public required string ClusterDomain { get; init; }
    public required string Dc { get; init; }
    public NodeRole Role { get; init; }

    /// <summary>PEM.</summary>
    public required string Certificate { get; init; }

    /// <summary>PEM of the cluster's CA.</summary>
    public required string Ca { get; init; }

    /// <summary>Managers as host:port.</summary>
    public IReadOnlyList<string> Managers { get; set; } = [];
}

public sealed record InitRequest
{
    /// <summary>This node's address on the underlay; null: the daemon's configured one, or what its default route leaves from.</summary>
    public IPAddress? Address { get; init; }

    /// <summary>The public address behind a 1:1 NAT; null: the daemon's node.advertiseAddress setting.</summary>
    public IPAddress? AdvertiseAddress { get; init; }
    public string? NodeName { get; init; }
    public string? Dc { get; init; }
    public string? ClusterDomain { get; init; }
    public int ApiPort { get; set; } = 7373;

    /// <summary>Succeed without a change if the node is already the member that the request describes.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IfNeeded { get; init; }
}

/// <summary>From the CLI to a daemon that is not yet a member.</summary>
public sealed record JoinClusterRequest
{
    /// <summary>Null: the daemon's join.token or join.tokenFile setting.</summary>
    public string? Token { get; init; }

    /// <summary>A manager, host or host:port (IPv6 hosts in brackets); null: those in the daemon's managers setting.</summary>
    public string? Host { get; init; }
    public IPAddress? Address { get; init; }

    /// <summary>The public address behind a 1:1 NAT; null: the daemon's node.advertiseAddress setting.</summary>
    public IPAddress? AdvertiseAddress { get; init; }
    public string? NodeName { get; init; }

    /// <summary>Join as a manager that only votes; needs a manager token.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Witness { get; init; }

    /// <summary>Succeed without a change if the node is already the member that the request describes.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IfNeeded { get; init; }
}

public sealed record TokenRoleRequest(string Token);

/// <param name="Role">Null: the cluster does not accept the token.</param>
public sealed record TokenRoleResponse(NodeRole? Role = null);

/// <summary>A further join token, which ends by itself.</summary>
public sealed record TokenCreateRequest
{
    public NodeRole Role { get; init; }

    /// <summary>Seconds until it ends; 0: an hour.</summary>
    public long TtlSeconds { get; init; }

    /// <summary>It lets one node in, once.</summary>
    public bool Once { get; init; }
    public Dictionary<string, string>? Labels { get; init; }
}

/// <param name="Labels">Replace the token's labels; null leaves them as they are.</param>
public sealed record TokenUpdateRequest(Dictionary<string, string>? Labels = null);

/// <summary>A join token as managers know it: its secret is shown once, when it is made.</summary>
public sealed record TokenInfo
{
    public required string Id { get; init; }
    public NodeRole Role { get; init; }

    /// <summary>Null: it does not end by itself.</summary>
    public DateTimeOffset? ExpiresAt { get; init; }
    public bool Once { get; init; }

    /// <inheritdoc cref="TokenBody.Host"/>
    public string? Host { get; init; }

    /// <summary>The node that used it up.</summary>
    public string? UsedBy { get; init; }

    /// <summary>usable, expired or used.</summary>
    public string State { get; set; } = "usable";

    /// <summary>Null: none.</summary>
    public IReadOnlyDictionary<string, string>? Labels { get; init; }

    /// <summary>In the answer to its creation only.</summary>
    public string? Token { get; init; }
}

/// <summary>How far the replacement of the cluster's CA is.</summary>
public sealed record AuthorityReport
{
    /// <summary>stable, trusting or renewing.</summary>
    public required string Phase { get; init; }

    /// <summary>SHA-256 of the CA that signs.</summary>
    public required string Signer { get; init; }
    public DateTimeOffset SignerExpiresAt { get; init; }

    /// <summary>All that are trusted.</summary>
    public IReadOnlyList<string> Trusted { get; set; } = [];

    /// <summary>Names of the nodes that the next phase waits for.</summary>
    public IReadOnlyList<string> WaitsFor { get; set; } = [];
}

public sealed record TokenBody
{
    public required string Worker { get; init; }
    public required string Manager { get; init; }

    /// <summary>The manager that answers, as <c>overlaynet join</c> takes it; null: it is of an older release.</summary>
    public string? Host { get; init; }
}

/// <summary>By endpoint (id or name), or by network and namespace.</summary>
public sealed record DetachRequest
{
    public string? Endpoint { get; init; }
    public string? Network { get; init; }
    public string? Netns { get; init; }
}
