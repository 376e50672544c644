using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Reachability;

/// <summary>Where the probes of one path go.</summary>
/// <param name="Netns">The name of the network's namespace, where <paramref name="Source"/> is.</param>
/// <param name="FullSize">The largest packet that must pass, in bytes.</param>
/// <param name="CarriesTraffic">The other node has backends that this node's clients may use.</param>
internal sealed record PathTarget(string Netns, IPAddress Source, IPAddress Destination, int FullSize, bool CarriesTraffic);

/// <summary>The paths that a node probes: to each node with containers in a network that it builds. Pure.</summary>
internal static class OverlayPaths
{
    public static Dictionary<NodePath, PathTarget> Of(Snapshot snapshot, string nodeId)
    {
        var paths = new Dictionary<NodePath, PathTarget>();
        if (!snapshot.Nodes.TryGetValue(nodeId, out var self))
            return paths;
        var ingress = new Lazy<IngressAddresses>(() => new(snapshot.Nodes.Keys));
        // A node whose daemon is stopped can answer only the addresses that it knew by then, so the oldest come first.
        var networks = LocalNetworks.WithIngress(snapshot, nodeId)
            .OrderBy(network => snapshot.NodeEndpoint(nodeId, network.Id)?.CreatedAtUnixMs ?? long.MaxValue).ThenBy(network => network.Vni);
        foreach (var network in networks)
        {
            var endpoints = snapshot.EndpointsOf(network).Where(endpoint => endpoint.NodeId != nodeId).ToList();
            var servers = endpoints.Where(endpoint => endpoint.ServiceId is not null).Select(endpoint => endpoint.NodeId).ToHashSet();
            foreach (var other in endpoints.Where(endpoint => endpoint.Kind == EndpointKind.Node))
            {
                var (path, carriesTraffic) = (new NodePath(other.NodeId, network.Encrypted), servers.Contains(other.NodeId));
                if (paths.TryGetValue(path, out var known) && (known.CarriesTraffic || !carriesTraffic))
                    continue;
                if (snapshot.Nodes.TryGetValue(other.NodeId, out var node) && Addresses(network, node, other) is var (source, destination))
                    paths[path] = new(ObjectNames.Netns(nodeId, network), source, destination, FullSize(network, node), carriesTraffic);
            }
        }

        return paths;

        // Without a container in a network, a node uses its ingress address, as its host's clients and published ports do.
        (IPAddress, IPAddress)? Addresses(Network network, Node node, Endpoint other)
        {
            var v6 = network.Subnet4 is null;
            return v6 && node.LacksIPv6() ? null
                : snapshot.NodeEndpoint(nodeId, network.Id) is { } own ? (own.Address4 ?? own.Address6!, other.Address4 ?? other.Address6!)
                : HostAccess.SettingOf(node) is null ? null
                : (ingress.Value.Of(nodeId, v6), ingress.Value.Of(node.Id, v6));
        }

        int FullSize(Network network, Node node)
        {
            var fits = Math.Min(NetworkMtu.MaxAt(snapshot, network, node),
                NetworkMtu.PathOf(snapshot, network, self.Address, self.UnderlayMtu));
            return Math.Min(NetworkMtu.Of(snapshot, network, self.Address, self.UnderlayMtu),
                network.Subnet4 is null ? Math.Max(fits, OverlayMtu.MinIPv6) : fits);
        }
    }
}
