using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Daemon.Policy;

/// <summary>
/// The TCP connections that this node's containers have accepted from other containers. The kernel's tables see only their first packet,
/// so they neither record those that are older than the policy, nor end those whose rule has gone.
/// </summary>
internal static class OpenConnections
{
    /// <summary>Ends the connections that the policy denies.</summary>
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
