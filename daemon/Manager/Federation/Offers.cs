using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Federation;

/// <summary>What this cluster tells a peer, and what it takes from one. Pure.</summary>
internal static class Offers
{
    private const int MaxAuthorityCharacters = 16384;

    /// <summary>Before anything is exported or imported.</summary>
    public static PeerSite Site(Snapshot snapshot, string authorities) => new(authorities,
        [.. snapshot.Managers
            .Select(node => HostPort.Format(node.Tunnel?.Address ?? node.Address, node.ApiPort)).Order(StringComparer.Ordinal)], [], []);

    /// <param name="last">The offer before and what it was made from: services whose endpoints are the same are taken from it.</param>
    public static PeerOffer For(Snapshot snapshot, Peer peer, string authorities, DateTimeOffset now,
        (Snapshot Snapshot, PeerOffer Offer)? last)
    {
        var networks = Of(peer.Numbers, snapshot.Networks);
        var nodes = Of(peer.NodeNumbers, snapshot.Nodes).FindAll(node => NodeTunnel.Of(node) is not null);
        var services = Of(peer.Numbers, snapshot.Services).FindAll(service => PeeringRules.Exports(service, peer.Name));
        var site = Site(snapshot, authorities) with
        {
            Nodes = nodes.ConvertAll(node => new PeerNode(node.Id, node.Name, peer.NodeNumbers[node.Id], node.Address, node.Tunnel!,
                PeeringRules.IsGateway(node),
                [.. networks.Where(network => LocalNetworks.IsOn(snapshot, node.Id, network))
                    .Select(network => new PeerNetwork(peer.Numbers[network.Id], network.Vni))])),
            Exports = services.ConvertAll(service => new PeerExport(NameOf(service), peer.Numbers[service.Id],
                snapshot.Networks[service.NetworkId].Vni, snapshot.Networks[service.NetworkId].Subnet4 is not null,
                snapshot.Networks[service.NetworkId].Subnet6 is not null,
                [.. service.Ports.DistinctBy(port => (port.Protocol, port.Target)).Select(ImportSettings.SpecOf)])
            {
                AffinitySeconds = service.AffinitySeconds,
                Scheduler = ImportSettings.IsHash(service.Scheduler) ? service.Scheduler : null,
            }),
        };
        var touched = last is null ? null : snapshot.EndpointChangesSince(last.Value.Snapshot)
            ?.SelectMany(change => change.Versions).SelectMany(endpoint => endpoint.Served()).ToHashSet();
        return new PeerOffer(site,
            [.. services.Select((service, place) => IsSame(service) ? last!.Value.Offer.Services[place] : Offered(service))]);

        // External backends are offered by whichever nodes have an endpoint on the network.
        bool IsSame(Service service) =>
            touched?.Contains(service.Id) == false && service.SlowStartSeconds == 0 && snapshot.ExternalsOf(service.Id).Count == 0
            && snapshot.HealthOf(HealthEntry.Service, service.Id) == last!.Value.Snapshot.HealthOf(HealthEntry.Service, service.Id);

        string NameOf(Service service) => $"{snapshot.Networks[service.NetworkId].Name}/{service.Name}";

        OfferedService Offered(Service service)
        {
            var backends = snapshot.BackendsOf(service).Own;
            var weights = backends.All.Where(backends.IsListed)
                .ToLookup(backend => backend.Endpoint.NodeId, backend => (long)backends.WeightOf(backend, now));
            var eligible = backends.Eligible.ToLookup(backend => backend.Endpoint.NodeId);
            var health = ServiceHealth.OfOwnBackends(snapshot, backends, now.ToUnixTimeMilliseconds());
            // External backends have no node id: every node of the network reaches them.
            return new OfferedService(NameOf(service), [.. nodes
                .Where(node => peer.MissedNumbers?.GetValueOrDefault(node.Id)?.Contains(peer.Numbers[service.Id]) != true)
                .Where(node => weights.Contains(node.Id)
                    || (weights.Contains("") && snapshot.NodeEndpoint(node.Id, service.NetworkId) is not null))
                .Select(node => new PeerServer(peer.NodeNumbers[node.Id],
                    (int)Math.Min(weights[node.Id].Sum() + weights[""].Sum(), Names.MaxWeight),
                    MissingIpVersion(snapshot.Networks[service.NetworkId], [.. eligible[node.Id], .. eligible[""]])))], backends.InPanic)
            {
                Idle = health.IsIdle,
                Unknown = health.State == HealthState.Unknown,
            };
        }
    }

    /// <summary>A peer is no friend: all that it says goes into this cluster's registry and kernels.</summary>
    /// <exception cref="RegistryException">400: something in it is wrong.</exception>
    public static void Check(PeerOffer offer)
    {
        var site = offer.Site;
        CheckAuthorities(site.Authorities);
        Require("managers", site.Managers.Count is > 0 and <= PeeringRules.MaxAddresses && site.Managers.All(manager =>
            IPEndPoint.TryParse(manager ?? "", out var at) && at.Port > 0 && IsOfAnotherHost(at.Address)));
        Require("nodes", site.Nodes.All(node => node is { Number: > 0 and <= PeeringRules.MaxNodes }
            && IsOfAnotherHost(node.Tunnel.Address ?? node.Address)
            && node.Networks.All(network => network is not null && IsPlace(network.Number, network.Vni))
            && AreDistinct(node.Networks, network => network.Vni))
            && AreDistinct(site.Nodes, node => node.Number) && AreDistinct(site.Nodes, node => node.Id));
        foreach (var node in site.Nodes)
        {
            Names.Id("nodes", node.Id);
            Names.Label("nodes", node.Name);
            EncryptionRules.Check(node.Tunnel);
        }
        Require("exports", site.Exports.All(export => export is not null && IsPlace(export.Number, export.Vni)
            && export.Name.Split('/').Length == 2)
            && AreDistinct(site.Exports, export => export.Number) && AreDistinct(site.Exports, export => export.Name));
        foreach (var export in site.Exports)
        {
            Names.Labels("exports", export.Name.Split('/'));
            // An import takes these ports over: none may be one that this cluster's nodes would publish.
            Require("ports", PortSpecs.Parse(export.Ports, PublishMode.Ingress).All(port => port is { Published: 0, Further: 0 }));
            Require("affinity", export.AffinitySeconds is >= 0 and <= ServiceOptions.MaxAffinitySeconds
                && (export.Scheduler is null || ImportSettings.IsHash(export.Scheduler)));
        }
        Require("usage", site.Usage is not { } usage || (usage.Exports.Count <= PeeringRules.MaxNumbers
            && usage.Rotations.Count <= PeeringRules.MaxNodes && usage.Behind.Count <= PeeringRules.MaxNodes));
        foreach (var id in site.Usage?.Behind.Concat(site.Usage.Rotations.Keys) ?? [])
            Names.Id("usage", id);
        Require("services", offer.Services.All(service => service is not null
            && service.Servers.All(server => server is { Node: > 0 and <= PeeringRules.MaxNodes, Weight: >= 0 and <= Names.MaxWeight }
                && server.MissingIpVersion is 0 or 4 or 6)
            && AreDistinct(service.Servers, server => server.Node)) && AreDistinct(offer.Services, service => service.Export));
    }

    /// <inheritdoc cref="Check"/>
    public static void CheckAuthorities(string pem) =>
        Require("authorities", pem.Length <= MaxAuthorityCharacters && AreCertificates(pem));

    private static int MissingIpVersion(Network network, List<Backend> backends) =>
        (backends.Exists(one => one.Serves(AddressFamily.InterNetwork)), backends.Exists(one => one.Serves(AddressFamily.InterNetworkV6)))
        switch
        {
            (true, false) when network.Subnet6 is not null => 6,
            (false, true) when network.Subnet4 is not null => 4,
            _ => 0,
        };

    private static List<T> Of<T>(IReadOnlyDictionary<string, int> numbers, IReadOnlyDictionary<string, T> objects) =>
        [.. numbers.OrderBy(entry => entry.Value).Select(entry => objects.GetValueOrDefault(entry.Key)).OfType<T>()];

    private static bool IsPlace(int number, int vni) =>
        number is > 0 and <= PeeringRules.MaxNumbers && vni is > 0 and <= NetworkSettings.MaxVni;

    private static bool AreDistinct<T, TKey>(IReadOnlyList<T> items, Func<T, TKey> key) => items.DistinctBy(key).Count() == items.Count;

    private static bool IsOfAnotherHost(IPAddress address) => !NetworkSettings.NotUsable.Any(range => range.Contains(address));

    private static bool AreCertificates(string pem)
    {
        try
        {
            return TrustBundle.Parse(pem).Count > 0;
        }
        catch (Exception e) when (e is CryptographicException or InvalidDataException)
        {
            return false;
        }
    }

    private static void Require(string field, bool holds)
    {
        if (!holds)
            throw Refuse.Invalid("invalid-offer", field, null,
                "the peer cluster's list of nodes and exports has a missing, duplicate or out-of-range value",
                "upgrade both clusters to the same release");
    }
}
