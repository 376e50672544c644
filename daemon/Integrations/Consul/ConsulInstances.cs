using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Consul;

/// <summary>A backend on the Consul node that it is listed under.</summary>
/// <param name="Forced">It gets traffic only because of panic mode.</param>
internal sealed record ConsulInstance(Service Service, Backend Backend, Node Node, bool Forced);

/// <summary>
/// Maps backends to Consul's instances. An external backend gets a node of its own, as in Consul. An import is one instance at its
/// service VIP, because the addresses of the peer's containers are not reachable from here.
/// </summary>
internal static class ConsulInstances
{
    private static readonly Dictionary<string, string> ExternalNode = new() { ["external-node"] = "true" };

    /// <param name="dc">The datacenter to list external backends and imports in.</param>
    public static IEnumerable<ConsulInstance> Of(Snapshot snapshot, ServiceBackends backends, string dc)
    {
        var (service, own) = (backends.Service, backends.Own);
        foreach (var backend in own.All)
        {
            var node = backend is { Origin: BackendOrigin.External, Address: { } address }
                ? new Node { Id = address.ToString(), Name = address.ToString(), Dc = dc, Address = address, Labels = ExternalNode }
                : backend.Node;
            if (node is not null)
                yield return new ConsulInstance(service, backend, node, own.IsForced(backend));
        }
        if (service.Peering is not { Imported: true, Remotes: [var remote] } || snapshot.PeerNamed(remote.Peer) is not { } peer)
            yield break;
        var vip = new Endpoint
        {
            Id = service.Id,
            Name = service.Name,
            NodeId = peer.Id,
            NetworkId = service.NetworkId,
            Address4 = service.Vip4,
            Address6 = service.Vip6,
            Port = service.Ports.FirstOrDefault()?.Port ?? 0,
            Mac = "",
            State = backends.Eligible.FirstOrDefault()?.State ?? EndpointState.Unreachable,
        };
        yield return new ConsulInstance(service, new Backend(vip), NodeOf(peer, dc), backends.InPanic);
    }

    /// <summary>Such a node runs no agent, and so has no node checks.</summary>
    public static bool IsExternal(Node node) => ReferenceEquals(node.Labels, ExternalNode);

    public static Node NodeOf(Peer peer, string dc) =>
        new() { Id = peer.Id, Name = peer.Name, Dc = dc, Address = IPEndPoint.Parse(peer.Site.Managers[0]).Address };
}
