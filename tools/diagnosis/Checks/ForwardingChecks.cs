using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>The static tables that lead to other nodes: neighbours and FDB of each network against the registry.</summary>
internal static class ForwardingChecks
{
    public static IEnumerable<Diagnosed> Run(CheckupInput input) =>
        input.Networks.SelectMany(network => Judge(network, input.Node.Snapshot.Nodes));

    public static IEnumerable<Diagnosed> Judge(NetworkView network, IReadOnlyList<Node> nodes)
    {
        if (network.Reading is not { } reading || reading.Link(ObjectNames.Bridge) is not { } bridge
            || reading.Link(ObjectNames.Tunnel) is not { } tunnel)
            yield break;
        var vteps = reading.Fdb.Where(entry => entry.Interface == tunnel.Index && entry.Vtep is not null).GroupBy(entry => entry.Mac)
            .ToDictionary(group => group.Key, group => group.First().Vtep!);
        var neighbours = reading.Neighbours.Where(entry => entry.Interface == bridge.Index && entry.State.HasFlag(NeighbourState.Permanent))
            .GroupBy(entry => entry.Address).ToDictionary(group => group.Key, group => group.First());
        var macs = new HashSet<MacAddress>();
        var addresses = new HashSet<IPAddress>(network.Vips);
        foreach (var endpoint in network.Remote)
        {
            var node = nodes.First(known => known.Id == endpoint.NodeId);
            var wanted = network.Vteps.Of(network.Network, node);
            var mac = MacAddress.Parse(endpoint.Mac);
            var name = endpoint.Kind == EndpointKind.Node ? $"node {node.Name}" : endpoint.Name;
            macs.Add(mac);
            void Lead() =>
                Write(network,
                    socket => new RouteFdb(socket).Replace(
                        new FdbEntry
                        {
                            Interface = tunnel.Index,
                            Mac = mac,
                            Vtep = wanted,
                            Flags = NeighbourFlags.Self | NeighbourFlags.Master,
                        }));
            var repair = $"bridge -n {network.Netns} fdb replace {mac} dev {ObjectNames.Tunnel} dst {wanted} self static";
            if (!vteps.TryGetValue(mac, out var vtep))
                yield return DoctorChecks.FdbMissing.Diagnose(name,
                    $"network {network.Network.Name} has no forwarding (FDB) entry for the endpoint's MAC address {mac}, " +
                        "so this node drops packets to the endpoint", null, repair, Lead);
            else if (!vtep.Equals(wanted))
                yield return DoctorChecks.FdbWrongVtep.Diagnose(name,
                    $"packets for this endpoint go to host {vtep}, but the endpoint is on {node.Name} at {wanted}",
                    $"{mac} dev {ObjectNames.Tunnel} dst {vtep} in {network.Netns}", repair, Lead);
            foreach (var address in new[] { endpoint.Address4, endpoint.Address6 }.OfType<IPAddress>())
            {
                addresses.Add(address);
                void Answer() => Write(network, socket => new RouteNeighbours(socket).Replace(new Neighbour(bridge.Index, address, mac)));
                var answer = $"ip -n {network.Netns} neigh replace {address} lladdr {mac} dev {ObjectNames.Bridge} nud permanent";
                if (!neighbours.TryGetValue(address, out var neighbour))
                    yield return DoctorChecks.NeighbourMissing.Diagnose(name, $"this node has no neighbour (ARP or ND) entry for {address}",
                        null, answer, Answer);
                else if (neighbour.Mac != mac)
                    yield return DoctorChecks.NeighbourWrong.Diagnose(name,
                        $"the neighbour entry for {address} has MAC address {neighbour.Mac}, but should have {mac}",
                        null, answer, Answer);
            }
        }
        foreach (var (mac, vtep) in vteps.Where(
            entry => !macs.Contains(entry.Key) && entry.Key != default && !ObjectNames.IsIngressNode(entry.Key.Value)))
        {
            yield return DoctorChecks.FdbStale.Diagnose(mac.ToString(),
                $"network {network.Network.Name} has a stale FDB entry: {mac} points to host {vtep}, which has no such endpoint",
                $"in {network.Netns}", $"bridge -n {network.Netns} fdb del {mac} dev {ObjectNames.Tunnel} dst {vtep} self",
                () => Write(network,
                    socket => new RouteFdb(socket).Delete(
                        new FdbEntry { Interface = tunnel.Index, Mac = mac, Vtep = vtep, Flags = NeighbourFlags.Self })));
        }
        foreach (var (address, neighbour) in neighbours.Where(
            entry => !addresses.Contains(entry.Key) && !ObjectNames.IsIngressNode(entry.Key)))
        {
            yield return DoctorChecks.NeighbourStale.Diagnose(address.ToString(),
                $"network {network.Network.Name} has a stale neighbour entry: {address} maps to {neighbour.Mac}, " +
                    "but no remote endpoint has this address",
                $"in {network.Netns}", $"ip -n {network.Netns} neigh del {address} dev {ObjectNames.Bridge}",
                () => Write(network, socket => new RouteNeighbours(socket).Delete(neighbour)));
        }
    }

    private static void Write(NetworkView network, Action<NetlinkSocket> write)
    {
        using var netns = NamedNamespaces.OpenPinned(network.Netns);
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, netns);
        write(socket);
    }
}
