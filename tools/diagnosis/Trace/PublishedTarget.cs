using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Output;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Tools.Diagnosis.Trace;

/// <summary>A trace's destination that is a service's port on a node or a floating VIP. Pure.</summary>
/// <param name="Owner">What has the address, such as <c>node node2</c>.</param>
/// <param name="Entries">The nodes by which the probe may enter.</param>
internal sealed record PublishedTarget(Service Service, string Owner, IReadOnlyList<Node> Entries, IReadOnlyList<Backend> Backends)
{
    private const int MaxNodes = 8, MaxPlaces = 4;

    /// <returns>Null: it is none, as far as the registry shows.</returns>
    public static PublishedTarget? Of(RegistrySnapshot snapshot, ProbePacket probe)
    {
        var protocol = probe.Protocol == ProbeProtocol.Udp ? PortProtocol.Udp : PortProtocol.Tcp;
        var vip = snapshot.Vips.FirstOrDefault(
            one => one.AllAddresses.Any(text => VirtualAddress.Parse(text).Address.Equals(probe.Destination)));
        var entries = snapshot.Nodes.Where(node => vip is not null ? vip.PriorityOf(node) > 0 : Has(node, probe.Destination)).ToList();
        var forwarded = vip?.Ports.FirstOrDefault(port => Covers(port.Protocol, port.Port, port.Further));
        var service = forwarded is not null
            ? snapshot.Services.FirstOrDefault(one => one.Id == (forwarded.ServiceId ?? vip!.ServiceId))
            // A port on chosen addresses takes precedence.
            : (from one in snapshot.Services
               from port in one.Ports
               where port.Published > 0 && Covers(port.Protocol, port.Published, port.Further)
               where port.On?.Contains(probe.Destination) != false
               orderby port.On is null
               select one).FirstOrDefault();
        return service is null || entries.Count == 0 ? null : new(service, vip is null ? entries[0].Name : $"floating VIP {vip.Name}",
            entries, [.. ServiceBackends.Of(snapshot, service).Own.Eligible]);

        bool Covers(PortProtocol other, int first, int further) =>
            other == protocol && probe.Port >= first && probe.Port <= first + further;
    }

    public TraceHop Hop(int port) => Backends.Count > 0
        ? TraceWalk.Fine("target", Service.Name,
            $"port {Text.Number(port)} of {Owner} leads to the service; available backends: {Text.Number(Backends.Count)}")
        : TraceWalk.Fault("target", Service.Name, $"port {Text.Number(port)} of {Owner} leads to a service without an available backend",
            null, $"run 'overlaynet service backends {Service.Name}' to see the state of each backend");

    /// <summary>Out of the sender's node, through the entry nodes, to all nodes with backends.</summary>
    public ProbePath PathFrom(Endpoint from)
    {
        var containers = Backends.Where(backend => backend.Origin == BackendOrigin.Container)
            .ToLookup(backend => backend.Endpoint.NodeId, backend => new ProbePlace(EndpointId: backend.Endpoint.Id));
        var ends = Entries.Select(node => node.Id).Union(containers.Select(same => same.Key)).Take(MaxNodes)
            .Select(id => new ProbeEnd(id, [ProbePlace.Host, new(Service.NetworkId), .. containers[id].Take(MaxPlaces - 2)])).ToList();
        var own = ends.Where(end => end.NodeId == from.NodeId).SelectMany(end => end.Places);
        return new ProbePath(new ProbeEnd(from.NodeId, [.. ProbePath.InNetwork(from).Sender.Places.Union(own)]))
        {
            Further = ends.FindAll(end => end.NodeId != from.NodeId),
        };
    }

    /// <summary>The backend that got the probe, and the source address that it saw; null where no node has reported it.</summary>
    public (string? Backend, IPAddress? Source) Arrival(IReadOnlyList<ProbeLeg> legs, Endpoint from)
    {
        var requests = legs.Where(leg => leg is { IsReply: false, IsTunnelled: false, LastSource: not null, Place.Length: > 0 }).ToList();
        if (requests.FindLast(leg => ProbeNamespace.ContainerOf(leg.Place) is { } name && name != from.Name) is { } inside)
            return (ProbeNamespace.ContainerOf(inside.Place), inside.LastSource);
        // A backend that was not watched sees what has left its network's namespace for it.
        return (null, requests.FindLast(leg => leg.HasLeft && ProbeNamespace.ContainerOf(leg.Place) is null
            && !ObjectNames.IsTransit(leg.LastSource!) && !ObjectNames.IsIngressNode(leg.LastSource!))?.LastSource);
    }

    private static bool Has(Node node, IPAddress address) => !node.Witness && (node.Address.Equals(address)
        || node.HostAddress.Equals(address) || node.VrrpSources?.Any(source => source.Address.Equals(address)) == true);
}
