using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Consul;

/// <summary>
/// What <c>?dc=PEER</c> shows: each service that is imported from there, under its own name, with the import's VIP as its one instance.
/// Addresses of the other data centre's containers would lead nowhere, or to ours.
/// </summary>
internal static class ImportedCatalog
{
    public static Snapshot Of(Snapshot snapshot, Peer peer)
    {
        var imports = snapshot.Services.Values
            .Where(service => service.Peering is { Imported: true } && PeeringRules.Concerns(service, peer.Name)).ToList();
        return Snapshot.From(new RegistrySnapshot
        {
            ClusterId = peer.Id,
            ClusterDomain = snapshot.ClusterDomain,
            Nodes = [new() { Id = peer.Id, Name = peer.Name, Dc = peer.Name, Address = IPEndPoint.Parse(peer.Site.Managers[0]).Address }],
            Networks = [.. snapshot.Networks.Values],
            Services = imports.ConvertAll(service => service with { Name = service.Peering!.Remotes[0].Export.Split('/')[1] }),
            Endpoints = imports.ConvertAll(service => new Endpoint
            {
                Id = service.Id,
                Name = service.Name,
                NodeId = peer.Id,
                NetworkId = service.NetworkId,
                ServiceId = service.Id,
                Address4 = service.Vip4,
                Address6 = service.Vip6,
                Mac = "",
                State = service.Peering!.ImportedServers().Any(one => one.Weight > 0) ? EndpointState.Healthy : EndpointState.Starting,
            }),
        });
    }
}
