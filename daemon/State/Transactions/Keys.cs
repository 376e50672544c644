using System.Net;
using System.Security.Cryptography;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// The keys of the registry. Objects are stored at <see cref="ObjectKind.Key"/>. What must be unique has an index key
/// (<c>idx/...</c>) that is put together with the object, guarded to be absent.
/// </summary>
internal static class Keys
{
    public const string Cluster = "meta/cluster";

    /// <summary>Nodes that have to say what they have before an address is given out.</summary>
    public const string Recovery = "meta/recovery";

    /// <summary>See <see cref="Timelines"/>.</summary>
    public const string TimelinePrefix = "meta/timeline/";

    /// <summary>A <see cref="ConversionRecord"/>: the move from SQLite to etcd, which waits for no node.</summary>
    public const string Converted = "meta/converted";

    /// <summary>Present from a rollback or <c>converge --keep</c> until a restore or recovery, which compares peers itself.</summary>
    public const string RolledBack = "meta/rolled-back";

    /// <summary>A <see cref="Registry.Lineage"/>.</summary>
    public const string Lineage = "meta/lineage";

    /// <summary>See <see cref="Diverged"/>.</summary>
    public const string DivergedPrefix = "meta/diverged/";

    /// <summary>Followed by the id of a removed node. Kept for good, so that no restore or report brings the node back.</summary>
    public const string RemovedNodePrefix = "meta/removed-node/";

    /// <summary>Followed by PEER-ID/SECRET-HASH: one peering that was ended. The same cluster may be a peer again.</summary>
    public const string RemovedPeerPrefix = "meta/removed-peer/";

    /// <summary>Followed by SERVICE-ID/PEER-NAME: the export is withdrawn, and a restore does not bring it back.</summary>
    public const string RemovedExportPrefix = "meta/removed-export/";

    /// <summary>Put by every traced change beside what it changes: the traceparent of the span that wrote it.</summary>
    public const string Trace = "trace";
    public const string SecretPrefix = "secret/";
    public const string CertificateAuthority = "secret/ca";
    public const string Tokens = "secret/tokens";

    /// <summary>Put by every network that is created: two creations cannot both have missed the other's subnets.</summary>
    public const string Subnets = "idx/subnets";

    /// <summary>Put by every change of a role: two demotions cannot both miss the other.</summary>
    public const string Managers = "idx/managers";

    /// <summary>The last VNI given out.</summary>
    public const string LastVni = "alloc-vni";

    /// <summary>
    /// When an object was deleted, in UNIX milliseconds; guarded by creations. A creation whose answer was lost may be carried out late,
    /// after it has been repeated and the object deleted again: then it finds this, and does nothing.
    /// </summary>
    public const string GonePrefix = "gone/";

    public const string AddressPrefix = "idx/addr/";
    public const string AllocationPrefix = "alloc/";

    /// <param name="key">The object's key.</param>
    public static string Gone(string key) => $"{GonePrefix}{key}";

    /// <summary>A <see cref="DivergenceReport"/>, about a node's copy or about its own store.</summary>
    public static string Diverged(string nodeId, bool isStore) => $"{DivergedPrefix}{nodeId}{(isStore ? "/store" : "")}";

    public static string NetworkName(string name) => $"idx/network-name/{name}";

    public static string NodeName(string name) => $"idx/node-name/{name}";

    public static string NodeAddress(IPAddress address) => $"idx/node-address/{Hex(address)}";

    public static string Vni(int vni) => $"idx/vni/{vni}";

    /// <summary>Names and aliases of services share one space.</summary>
    public static string ServiceName(string networkId, string name) => $"idx/service-name/{networkId}/{name}";

    public static string EndpointName(string networkId, string name) => $"idx/endpoint-name/{networkId}/{name}";

    public static string Mac(string networkId, string mac) => $"idx/mac/{networkId}/{mac}";

    /// <summary>Put by every change of published ports: two ranges cannot both have missed each other.</summary>
    public const string AllPublished = "idx/published-ports";

    public static string Published(PortProtocol protocol, int port) =>
        $"idx/published/{(protocol == PortProtocol.Tcp ? "tcp" : "udp")}/{port}";

    /// <summary>Who has an address (the key of an endpoint, service or reservation), or when it was freed (<c>freed/UNIX-MS</c>).</summary>
    public static string Address(string networkId, IPAddress address) => $"{AddressPrefix}{networkId}/{Hex(address)}";

    /// <summary>
    /// The addresses a network gave out last. Put whenever something comes into the network, so that a removal guarded by it
    /// cannot miss a newcomer.
    /// </summary>
    public static string Allocation(string networkId) => $"{AllocationPrefix}{networkId}";

    /// <summary>Put by every endpoint that joins a service, for the guard of the service's removal.</summary>
    public static string ServiceMembers(string serviceId) => $"idx/service-members/{serviceId}";

    /// <summary>Put by every endpoint created on a node, for the guards of the node's removal and of its own endpoints'.</summary>
    public static string NodeMembers(string nodeId) => $"idx/node-members/{nodeId}";

    /// <summary>
    /// Leases and bids of floating VIPs: they change with every renewal, so they are no part of snapshots and make no revision
    /// that agents have to hear of.
    /// </summary>
    public const string LeasePrefix = "lease/";

    public const string VipAddressPrefix = "idx/vip-address/";

    /// <summary>What is shown to a peer. Only managers have it.</summary>
    public static string PeerSecret(string id) => $"peer-secret/{id}";

    /// <summary>Followed by the hash of a token's secret.</summary>
    public const string PeerTokenPrefix = "peer-token/";

    /// <summary>Written with each new peer, so that two at once cannot take one name or slot.</summary>
    public const string Peers = "idx/peers";

    /// <summary>Written with each new catalog token, so that two at once cannot take one name.</summary>
    public const string CatalogTokens = "idx/catalog-tokens";

    public static string VipName(string name) => $"idx/vip-name/{name}";

    /// <summary>One virtual router's number on one interface name, which stands for the segment.</summary>
    public static string VipVrid(string networkInterface, int vrid) => $"idx/vip-vrid/{networkInterface}/{vrid}";

    /// <summary>Who has a floating address (the VIP's id), or until when it rests (<c>freed/UNIX-MS</c>).</summary>
    public static string VipAddress(IPAddress address) => $"{VipAddressPrefix}{Hex(address)}";

    /// <summary>Put by every VIP that joins or leaves a sync group, which checks what its members must have in common.</summary>
    public static string Egress(string networkId) => $"idx/egress/{networkId}";

    public static string VipGroup(string name) => $"idx/vip-group/{name}";

    public static string Lease(string set) => $"{LeasePrefix}{set}/record";

    public static string Bid(string set, string nodeId) => $"{BidPrefix(set)}{nodeId}";

    public static string BidPrefix(string set) => $"{LeasePrefix}{set}/bid/";

    private static string Hex(IPAddress address) => Convert.ToHexStringLower(address.GetAddressBytes());

    /// <summary>Put whenever a peer's nodes or exports change. A node that has applied this revision uses nothing older.</summary>
    public static string PeerSiteChange(string id) => $"meta/peer-site/{id}";

    /// <summary>Exists after a change of a network's encryption, until a command has seen every node confirm it.</summary>
    public static string UnconfirmedEncryption(string networkId) => $"meta/unconfirmed-encryption/{networkId}";

    public static string RemovedPeer(Peer peer) => $"{RemovedPeerPrefix}{peer.Id}/{peer.SecretHash}";

    public static string RemovedExport(string serviceId, string peer) => $"{RemovedExportPrefix}{serviceId}/{peer}";

    /// <summary>A random id for an object, or for a key of its own.</summary>
    public static string NewId() => RandomNumberGenerator.GetHexString(12, lowercase: true);
}
