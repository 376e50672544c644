using System.Net;
using System.Text.Json.Serialization;

namespace OverlayNet.Contracts;

/// <summary>Another cluster that this one is joined with.</summary>
public sealed record Peer
{
    /// <summary>A node with this label set to <c>true</c> forwards for nodes that do not reach each other.</summary>
    public const string GatewayLabel = "overlaynet.gateway";

    /// <summary>Its cluster's id.</summary>
    public required string Id { get; init; }

    /// <summary>This cluster's own word for it.</summary>
    public required string Name { get; init; }

    /// <summary>What it may do here by <c>--dc</c>: none, read or manage.</summary>
    public required string Allow { get; init; }

    /// <summary>The same on both sides: it chooses the addresses and the VXLAN port between the two.</summary>
    public int Slot { get; init; }

    /// <summary>This side made the token, and has the lower half of the slot's addresses.</summary>
    public bool Invited { get; init; }

    /// <summary>SHA-256 of the secret that its managers show.</summary>
    public required string SecretHash { get; init; }

    /// <summary>What it said of itself last.</summary>
    public required PeerSite Site { get; init; }

    /// <summary>Numbers of this cluster's nodes that take part, by id. Addresses are made of them.</summary>
    public IReadOnlyDictionary<string, int> NodeNumbers { get; set; } = new Dictionary<string, int>();

    /// <summary>Numbers of members that took part earlier, and get them back: the peer may be away meanwhile. Null: none.</summary>
    public IReadOnlyDictionary<string, int>? IdleNodeNumbers { get; init; }

    /// <summary>Numbers of the services that are exported to it, and of the networks that export or import.</summary>
    public IReadOnlyDictionary<string, int> Numbers { get; set; } = new Dictionary<string, int>();

    /// <summary>The entry of <see cref="Numbers"/> that was given out last. The next one follows it.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public int LastNumber { get; init; }

    /// <summary>By node id, the numbers that were given out while the node was away, and that it has not applied. Null: none.</summary>
    public IReadOnlyDictionary<string, List<int>>? MissedNumbers { get; init; }

    /// <summary>Numbers of exports that it has ended, and that a node of this cluster may still send to; null: none.</summary>
    public IReadOnlyList<int>? EndedExports { get; init; }

    /// <summary>HOST:PORT of its managers as an operator gave them, tried before those in <see cref="Site"/>; null: none.</summary>
    public IReadOnlyList<string>? Addresses { get; init; }

    /// <summary>The operator's own, which the peer does not see; null: none.</summary>
    public IReadOnlyDictionary<string, string>? Labels { get; init; }

    /// <summary>Null while its managers are heard.</summary>
    public PeerSilence? Silence { get; init; }

    /// <summary>Fields of a later release.</summary>
    [JsonExtensionData]
    public UnreadFields? Unread { get; set; }

    /// <summary>Where its managers are asked, in this order.</summary>
    public List<string> ManagerAddresses() => [.. (Addresses ?? []).Union(Site.Managers)];

    /// <summary><c>PEER/NODE</c>, as reports name one of its nodes.</summary>
    public string NameOf(PeerNode node) => $"{Name}/{node.Name}";
}

public sealed record PeerSilence(long SinceUnixMs, string Reason)
{
    /// <summary>The peer's managers answer, but do not know this cluster's secret, or have a CA that it does not know.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Refused { get; init; }
}

/// <summary>What a cluster tells a peer of itself that seldom changes.</summary>
/// <param name="Authorities">Its CAs, in PEM.</param>
/// <param name="Managers">HOST:PORT.</param>
public sealed record PeerSite(string Authorities, IReadOnlyList<string> Managers, IReadOnlyList<PeerNode> Nodes,
    IReadOnlyList<PeerExport> Exports)
{
    /// <summary>Null: its release does not report this.</summary>
    public PeerUsage? Usage { get; init; }
}

/// <summary>What a cluster's nodes may still use of the other cluster's offers, current or earlier.</summary>
/// <param name="Exports">Numbers of exports, which must not be given to another service.</param>
/// <param name="Rotations">By id, the other cluster's nodes that have two keys, each with the generation known as active.</param>
/// <param name="Behind">During a rotation, the ids of the sender's nodes that have not applied the latest offer.</param>
public sealed record PeerUsage(IReadOnlyList<int> Exports, IReadOnlyDictionary<string, int> Rotations, IReadOnlyList<string> Behind);

/// <param name="Networks">Those on it that export or import.</param>
public sealed record PeerNode(string Id, string Name, int Number, IPAddress Address, NodeTunnel Tunnel, bool Gateway,
    IReadOnlyList<PeerNetwork> Networks);

public sealed record PeerNetwork(int Number, int Vni);

/// <param name="Name">NETWORK/SERVICE.</param>
/// <param name="Ports">As <c>--port</c> takes them.</param>
public sealed record PeerExport(string Name, int Number, int Vni, bool Ip4, bool Ip6, IReadOnlyList<string> Ports)
{
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public int AffinitySeconds { get; init; }

    /// <summary>The service's scheduler if it hashes the client's address; null: it does not.</summary>
    public string? Scheduler { get; init; }
}

/// <summary>The settings that an import has last taken from its export.</summary>
/// <inheritdoc cref="PeerExport"/>
public sealed record InheritedSettings(IReadOnlyList<string> Ports, int AffinitySeconds, string Scheduler);

/// <summary>One node's endpoints of an exported service, as one real server.</summary>
/// <param name="Node">Its number.</param>
/// <param name="Weight">The sum of theirs.</param>
/// <param name="MissingIpVersion">4 or 6 if they listen only in the other IP version; otherwise 0.</param>
public sealed record PeerServer(int Node, int Weight,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] int MissingIpVersion = 0);

/// <summary>A peer's service that one of ours leads to.</summary>
/// <param name="Peer">By name.</param>
/// <param name="Export">NETWORK/SERVICE.</param>
/// <param name="Servers">As last heard.</param>
/// <param name="Panic">They fail their checks, and are used only for want of anything else.</param>
public sealed record RemoteService(string Peer, string Export, IReadOnlyList<PeerServer> Servers, bool Panic = false)
{
    /// <summary>The service serves nothing because it is new or drained. Null: the peer's release does not report this.</summary>
    public bool? Idle { get; init; }

    /// <summary>The peer's health summary has the service as unknown.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Unknown { get; init; }
}

/// <summary>What a service has to do with other data centres.</summary>
public sealed record ServicePeering
{
    /// <summary>Names of the peers that may use it.</summary>
    public IReadOnlyList<string> ExportedTo { get; set; } = [];

    /// <summary>Where it goes on while nothing here serves, the first that does.</summary>
    public IReadOnlyList<RemoteService> Remotes { get; set; } = [];

    /// <summary>It stands for its one remote service, and has that one's full name.</summary>
    public bool Imported { get; init; }

    /// <summary>Each node orders the remotes by round-trip time.</summary>
    public bool Nearest { get; init; }

    /// <summary>Null: it is no import, or has not followed its export yet.</summary>
    public InheritedSettings? Inherited { get; init; }

    /// <summary>Fields of a later release.</summary>
    [JsonExtensionData]
    public UnreadFields? Unread { get; set; }
}

/// <summary>All that a cluster tells a peer.</summary>
public sealed record PeerOffer(PeerSite Site, IReadOnlyList<OfferedService> Services);

/// <inheritdoc cref="RemoteService"/>
public sealed record OfferedService(string Export, IReadOnlyList<PeerServer> Servers, bool Panic)
{
    /// <inheritdoc cref="RemoteService.Idle"/>
    public bool? Idle { get; init; }

    /// <inheritdoc cref="RemoteService.Unknown"/>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Unknown { get; init; }
}

/// <summary>Request and answer of <c>POST /v1/peering/exchange</c>.</summary>
/// <param name="Digest">Of the sender's offer.</param>
/// <param name="Has">The digest of the receiver's offer that the sender knows.</param>
/// <param name="Offer">Left out when the receiver has it.</param>
public sealed record PeerExchange(string Digest, string Has, PeerOffer? Offer = null);

/// <summary>Asks a peer whose certificate is not trusted for its current CAs.</summary>
public sealed record PeerTrustRequest(string ClusterId, string Nonce);

/// <param name="Proof">Shows that the sender knows the peering's secret.</param>
public sealed record PeerTrustResponse(string Authorities, string Proof);

/// <param name="Allow">Null: read.</param>
/// <param name="Renew">The token replaces the secret of the existing peer with this name.</param>
public sealed record PeerTokenRequest(string Name, string? Allow = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] bool Renew = false);

/// <param name="Host">A manager that takes it.</param>
/// <param name="Dc">The name of the data centre that made it.</param>
public sealed record PeerToken(string Token, string Host, string? Dc = null);

/// <summary>Null leaves a setting as it is.</summary>
/// <param name="Addresses">An empty list leaves only the addresses that the peer reports.</param>
/// <param name="Token">A new token from the peer, which replaces the secret in both clusters.</param>
public sealed record PeerUpdateRequest(IReadOnlyList<string>? Addresses = null, string? Allow = null, string? Token = null,
    Dictionary<string, string>? Labels = null);

/// <param name="From">Null: the name that the cluster gives to joining nodes.</param>
public sealed record DcRenameRequest(string Name, string? From = null);

public sealed record PeerAddRequest(string Name, string Token, string Host, string Allow = "read");

/// <summary>From the cluster that was given a token to the one that made it.</summary>
/// <param name="Secret">What both will show each other from now on.</param>
/// <param name="Renews">The id of the cluster that the sender has as a peer already; null: it adds a new peer.</param>
public sealed record PeerAcceptRequest(string TokenSecret, string Secret, string ClusterId, IReadOnlyList<int> UsedSlots, PeerSite Site,
    string? Renews = null);

/// <param name="Invited">The <see cref="Peer.Invited"/> of the side that answers.</param>
public sealed record PeerAcceptResponse(string ClusterId, int Slot, PeerSite Site, bool Invited = true);

/// <summary>A peer as one node sees it.</summary>
/// <param name="Ways">For each of its nodes: direct, gateway or none. Empty where this node takes no part.</param>
/// <param name="Mtu">The largest packet of a container that reaches it from this node. Null where this node takes no part.</param>
public sealed record PeerReport(string Name, string Allow, IReadOnlyList<string> Offers, IReadOnlyDictionary<string, string> Ways,
    PeerSilence? Silence = null, IReadOnlyList<string>? Addresses = null, int? Mtu = null,
    IReadOnlyDictionary<string, string>? Labels = null);

/// <summary>Stricter than <see cref="OverlayNetJson"/>, as it reads what strangers send: nothing that is needed may be missing.</summary>
[JsonSourceGenerationOptions(
    GenerationMode = JsonSourceGenerationMode.Metadata,
    PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull, RespectNullableAnnotations = true,
    RespectRequiredConstructorParameters = true, Converters = [typeof(IPAddressConverter)])]
[JsonSerializable(typeof(PeerExchange))]
[JsonSerializable(typeof(PeerTokenRequest))]
[JsonSerializable(typeof(PeerToken))]
[JsonSerializable(typeof(PeerAddRequest))]
[JsonSerializable(typeof(PeerUpdateRequest))]
[JsonSerializable(typeof(PeerTrustRequest))]
[JsonSerializable(typeof(PeerTrustResponse))]
[JsonSerializable(typeof(DcRenameRequest))]
[JsonSerializable(typeof(PeerAcceptRequest))]
[JsonSerializable(typeof(PeerAcceptResponse))]
[JsonSerializable(typeof(List<PeerReport>))]
public sealed partial class FederationJson : JsonSerializerContext;
