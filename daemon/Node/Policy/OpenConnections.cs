using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Daemon.Policy;

/// <summary>
/// The TCP connections that are open on this node. The kernel's tables see only the first packet of those between containers, so they
/// neither record those that are older than the policy, nor end those whose rule has gone. Of others they miss the idle ones.
/// </summary>
internal static class OpenConnections
{
    /// <summary>Those that the network's namespace routes, as far as they are recorded and still allowed.</summary>
    /// <exception cref="KernelException">They cannot be read.</exception>
    public static List<CheckedFlow> Routed(PolicyParties parties, NetworkNamespace netns)
    {
        static bool IsTransit(System.Net.IPAddress address) => Overlay.Overlay.TransitRanges.Any(range => range.Contains(address));
        using var conntrack = Conntrack.Open(netns);
        return
        [
            .. from flow in conntrack.List()
               where flow is { Original.Protocol: PolicyPorts.Tcp, HasReply: true, IsLive: true }
               let tuple = flow.Original
               // Not published ports or DNS.
               where !IsTransit(tuple.Destination) && !NodeResolver.AddressesIn(parties.Network).Contains(tuple.Destination)
               let client = IsTransit(tuple.Source) ? PolicyParties.Host : parties.ContainerAt(tuple.Source)
               let server = parties.At(tuple.Destination, PolicyPorts.Tcp, tuple.DestinationPort)
               where client is not null && server is not null
               let answer = parties.Check(client, server, PolicyPorts.Tcp, tuple.DestinationPort)
               where answer.Verdict.Allowed && !(answer.Verdict.Mode == PolicyMode.Open && PolicyNames.IsOutside(server.Names))
               select answer,
        ];
    }

    /// <summary>Ends the connections between containers that the policy denies.</summary>
    /// <param name="failed">Told about a container whose connections cannot be read or ended.</param>
    /// <returns>All connections, also those that were ended.</returns>
    public static List<CheckedFlow> Sweep(PolicyParties parties, string nodeId, Action<Endpoint, KernelException> failed)
    {
        List<CheckedFlow> flows = [];
        foreach (var (endpoint, server) in parties.Containers.Where(one => one.Endpoint is { Netns.Length: > 0 } at && at.NodeId == nodeId))
        {
            using var netns = Open(endpoint);
            try
            {
                if (netns is not null)
                    Sweep(netns, parties, [.. new Backend(endpoint).Addresses], server, flows);
            }
            catch (KernelException e)
            {
                failed(endpoint, e);
            }
        }
        return flows;
    }

    private static void Sweep(
        NetworkNamespace netns, PolicyParties parties, HashSet<System.Net.IPAddress> own, PolicyParty server, List<CheckedFlow> flows)
    {
        using var netlink = NetlinkSocket.Open(NetlinkProtocol.SockDiag, netns);
        var listening = SockDiag.Servers(netlink, PolicyPorts.Tcp).Select(socket => socket.Local.Port).ToHashSet();
        foreach (var socket in listening.Count == 0 ? [] : SockDiag.DumpFamilies(netlink, PolicyPorts.Tcp).ToList())
        {
            var peer = socket.Remote.Address.Unmapped();
            if (!listening.Contains(socket.Local.Port) || !own.Contains(socket.Local.Address.Unmapped()) || own.Contains(peer)
                || socket.State is SockDiag.TimeWait || parties.ContainerAt(peer) is not { } client)
                continue;
            flows.Add(parties.Check(client, server, PolicyPorts.Tcp, socket.Local.Port));
            if (!flows[^1].Verdict.Allowed)
                SockDiag.Destroy(netlink, socket);
        }
    }

    /// <returns>Null: the container has ended, or has not started yet.</returns>
    private static NetworkNamespace? Open(Endpoint endpoint)
    {
        try
        {
            return NamespaceIdentity.Open(endpoint.Netns, endpoint.NetnsIdentity);
        }
        catch (KernelException)
        {
            return null;
        }
    }
}
