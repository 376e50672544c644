using System.Net;
using System.Security.Cryptography;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Federation;

/// <summary>What this cluster tells a peer, and what it takes from one. Pure.</summary>
internal static class Offers
{
    private const int MostManagers = 32, MostAuthorityCharacters = 16384;

    /// <summary>The peer with numbers for exactly what takes part now. What has one keeps it: connections depend on it.</summary>
    public static Peer Numbered(Snapshot snapshot, Peer peer)
    {
        var services = snapshot.Services.Values.Where(service => PeeringRules.Concerns(service, peer.Name)).ToList();
        var networks = services.Select(service => service.NetworkId).Distinct().ToList();
        var nodes = snapshot.Nodes.Values.Where(node => NodeTunnel.Of(node) is not null
            && (PeerWays.IsGateway(node) || networks.Any(id => LocalNetworks.IsOn(snapshot, node.Id, snapshot.Networks[id]))));
        var exported = services.Where(service => service.Peering!.ExportedTo.Contains(peer.Name)).Select(service => service.Id);
        return peer with
        {
            NodeNumbers = Number(peer.NodeNumbers, [.. nodes.Select(node => node.Id)], PeeringRules.MostNodes),
            Numbers = Number(peer.Numbers, [.. networks, .. exported], PeeringRules.MostNumbers),
        };
    }

    /// <summary>Before anything is exported or imported.</summary>
    public static PeerSite Site(Snapshot snapshot, string authorities) => new(authorities,
        [.. snapshot.Nodes.Values.Where(node => node.Role == NodeRole.Manager)
            .Select(node => HostPort.Format(node.Tunnel?.Address ?? node.Address, node.ApiPort)).Order(StringComparer.Ordinal)], [], []);

    /// <param name="last">The offer before and what it was made from: services whose endpoints are the same are taken from it.</param>
    public static PeerOffer For(Snapshot snapshot, Peer peer, string authorities, DateTimeOffset now,
        (Snapshot Snapshot, PeerOffer Offer)? last)
    {
        var networks = Of(peer.Numbers, snapshot.Networks);
        var nodes = Of(peer.NodeNumbers, snapshot.Nodes).FindAll(node => NodeTunnel.Of(node) is not null);
        var services = Of(peer.Numbers, snapshot.Services).FindAll(service => service.Peering?.ExportedTo.Contains(peer.Name) == true);
        var site = Site(snapshot, authorities) with
        {
            Nodes = nodes.ConvertAll(node => new PeerNode(node.Id, node.Name, peer.NodeNumbers[node.Id], node.Address, node.Tunnel!,
                PeerWays.IsGateway(node),
                [.. networks.Where(network => LocalNetworks.IsOn(snapshot, node.Id, network))
                    .Select(network => new PeerNetwork(peer.Numbers[network.Id], network.Vni))])),
            Exports = services.ConvertAll(service => new PeerExport(NameOf(service), peer.Numbers[service.Id],
                snapshot.Networks[service.NetworkId].Vni, snapshot.Networks[service.NetworkId].Subnet4 is not null,
                snapshot.Networks[service.NetworkId].Subnet6 is not null,
                [.. service.Ports.DistinctBy(port => (port.Protocol, port.Target)).Select(Spec)])),
        };
        var touched = last is null ? null : snapshot.EndpointChangesSince(last.Value.Snapshot)
            ?.SelectMany(change => change.Versions).SelectMany(endpoint => endpoint.Served()).ToHashSet();
        return new PeerOffer(site,
            [.. services.Select((service, place) => IsSame(service) ? last!.Value.Offer.Services[place] : Offered(service))]);

        // External backends are offered by whichever nodes have an endpoint on the network.
        bool IsSame(Service service) =>
            touched?.Contains(service.Id) == false && service.SlowStartSeconds == 0 && snapshot.ExternalsOf(service.Id).Count == 0;

        string NameOf(Service service) => $"{snapshot.Networks[service.NetworkId].Name}/{service.Name}";

        OfferedService Offered(Service service)
        {
            var backends = snapshot.BackendsOf(service).Own;
            var weights = backends.All.Where(backends.IsListed)
                .ToLookup(backend => backend.Endpoint.NodeId, backend => (long)backends.WeightOf(backend, now));
            // External backends have no node id: every node of the network reaches them.
            return new OfferedService(NameOf(service), [.. nodes
                .Where(node => weights.Contains(node.Id)
                    || (weights.Contains("") && snapshot.NodeEndpoint(node.Id, service.NetworkId) is not null))
                .Select(node => new PeerServer(peer.NodeNumbers[node.Id],
                    (int)Math.Min(weights[node.Id].Sum() + weights[""].Sum(), Names.MaxWeight)))], backends.InPanic);
        }
    }

    /// <summary>A peer is no friend: all that it says goes into this cluster's registry and kernels.</summary>
    /// <exception cref="RegistryException">400: something in it is wrong.</exception>
    public static void Check(PeerOffer offer)
    {
        var site = offer.Site;
        Require("authorities", site.Authorities.Length <= MostAuthorityCharacters && AreCertificates(site.Authorities));
        Require("managers", site.Managers.Count is > 0 and <= MostManagers && site.Managers.All(manager =>
            IPEndPoint.TryParse(manager ?? "", out var at) && at.Port > 0 && IsOfAnotherHost(at.Address)));
        Require("nodes", site.Nodes.All(node => node is { Number: > 0 and <= PeeringRules.MostNodes }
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
            Require("ports", PortSpecs.Parse(export.Ports, PublishMode.Ingress).All(port => port.Published == 0));
        }
        Require("services", offer.Services.All(service => service is not null
            && service.Servers.All(server => server is { Node: > 0 and <= PeeringRules.MostNodes, Weight: >= 0 and <= Names.MaxWeight })
            && AreDistinct(service.Servers, server => server.Node)) && AreDistinct(offer.Services, service => service.Export));
    }

    private static IReadOnlyDictionary<string, int> Number(IReadOnlyDictionary<string, int> before, HashSet<string> ids, int most)
    {
        if (ids.SetEquals(before.Keys))
            return before;
        // On from the highest: a peer that has not heard of a removal yet must not reach something else by the old number.
        var last = before.Values.DefaultIfEmpty().Max();
        var free = Enumerable.Range(last, most).Select(number => (number % most) + 1).Except(before.Values);
        return before.Where(entry => ids.Contains(entry.Key))
            .Concat(ids.Except(before.Keys).Order(StringComparer.Ordinal).Zip(free, KeyValuePair.Create)).ToDictionary();
    }

    private static List<T> Of<T>(IReadOnlyDictionary<string, int> numbers, IReadOnlyDictionary<string, T> objects) =>
        [.. numbers.OrderBy(entry => entry.Value).Select(entry => objects.GetValueOrDefault(entry.Key)).OfType<T>()];

    private static string Spec(ServicePort port) =>
        $"{(port.Name is null ? "" : $"{port.Name}=")}{port.Target}/{(port.Protocol == PortProtocol.Tcp ? "tcp" : "udp")}";

    private static bool IsPlace(int number, int vni) =>
        number is > 0 and <= PeeringRules.MostNumbers && vni is > 0 and <= NetworkSettings.MaxVni;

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
