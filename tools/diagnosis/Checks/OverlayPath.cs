using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>From this node's own address in a network to another node's, with one IP version.</summary>
internal sealed record OverlayPath(NetworkView View, Endpoint Self, Endpoint Other, Node Peer, IPAddress From, IPAddress To)
{
    public string Name => $"{View.Network.Name} to {Peer.Name}";

    /// <summary>The same for all paths whose packets look alike on the underlay.</summary>
    public (string NodeId, bool Encrypted) Tunnel => (Peer.Id, View.Network.Encrypted);

    /// <summary>The UDP port on the underlay.</summary>
    public int Port => View.PortOf(Peer);

    /// <summary>The largest packet that must arrive. On a link that is kept at IPv6's minimum, IPv4 may have a smaller path MTU.</summary>
    public int MtuFrom(Node? self)
    {
        var mtu = View.Reading!.Link(ObjectNames.Tunnel)?.Mtu ?? 0;
        return mtu != OverlayMtu.MinIPv6 || Prefixes.Bits(To) != 32 ? mtu
            : new[] { self, Peer }.Where(node => node?.UnderlayMtu > 0)
                .Select(node => OverlayMtu.Of(node!.Address, node.UnderlayMtu, View.Network.Encrypted)).Append(mtu).Min();
    }

    public ProbePacket Echo => new(ProbeProtocol.Icmp, From, To);

    public ProbePath Route => ProbePath.InNetwork(Self, Other);

    /// <summary>Without those to a node that is switched off on purpose.</summary>
    public static IEnumerable<OverlayPath> All(CheckupInput input)
    {
        var paths = OfContainers(input).ToList();
        return paths.Concat(OfHost(input).ExceptBy(paths.Select(path => path.Tunnel), path => path.Tunnel))
            .Where(path => path.Peer is not { Availability: NodeAvailability.Drain, State: not NodeState.Ready });
    }

    private static IEnumerable<OverlayPath> OfContainers(CheckupInput input) =>
        from view in input.Networks
        where view is { Reading: not null, Own: not null }
        from other in view.Remote.Where(other => other.Kind == EndpointKind.Node)
        join peer in input.Node.Snapshot.Nodes on other.NodeId equals peer.Id
        from to in new[] { other.Address4, other.Address6 }.OfType<IPAddress>()
        let source = view.SourceFor(to)
        where source is not null
        select new OverlayPath(view, view.Own!, other, peer, source, to);

    /// <summary>Between ingress addresses, in the networks that this node has only for its host's clients and published ports.</summary>
    private static IEnumerable<OverlayPath> OfHost(CheckupInput input)
    {
        var (snapshot, self) = (input.Node.Snapshot, input.Node.NodeId);
        var ingress = new IngressAddresses(snapshot.Nodes.Select(node => node.Id).Union([self]));
        var nodes = snapshot.Endpoints.Where(one => one.Kind == EndpointKind.Node).ToLookup(one => one.NetworkId);
        return from network in snapshot.Networks.ExceptBy(input.Networks.Select(view => view.Network.Id), network => network.Id)
               let netns = ObjectNames.Netns(self, network)
               let view = new NetworkView { Network = network, Netns = netns, Reading = NamespaceReading.Of(NamedNamespaces.PathOf(netns)) }
               let v6 = network.Subnet4 is null
               where view.Reading?.Having(ingress.Of(self, v6)) is not null
               from other in nodes[network.Id]
               join peer in snapshot.Nodes on other.NodeId equals peer.Id
               where HostAccess.SettingOf(peer) is not null
               select new OverlayPath(view, other with { NodeId = self }, other, peer, ingress.Of(self, v6), ingress.Of(peer.Id, v6));
    }
}
