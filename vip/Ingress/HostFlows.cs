using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Ingress;

/// <summary>
/// Deletes the host's UDP conntrack entries that disagree with the published ports: those that began before their port was published,
/// and those of a port that has gone, is suspended, leads elsewhere, or no longer allows their client. Also deletes the UDP and ICMP
/// entries that began while the host's masquerade rules were missing, because their replies never return.
/// </summary>
internal static class HostFlows
{
    /// <param name="own">The host's addresses.</param>
    /// <returns>How many were deleted.</returns>
    internal static int Sweep(NetworkNamespace netns, IngressHost host, VipConfig config, IEnumerable<HostForward> forwards,
        HashSet<IPAddress> own)
    {
        var ordered = forwards.Where(forward => forward.Ports.Protocol == VipPort.Udp)
            .OrderByDescending(forward => (forward.Publication.IsFloating, forward.IsScoped)).ToList();
        // ContainerPorts looks after these.
        var ofContainers = config.Networks.SelectMany(network => network.Tasks).SelectMany(task => task.Ports)
            .Where(port => port.Protocol == VipPort.Udp).Select(port => port.Published).ToHashSet();
        var egress = new EgressFlows(config);
        using var conntrack = Conntrack.Open(netns);
        return conntrack.Delete(conntrack.ListConnectionless()
            .FindAll(flow => LacksMasquerade(flow) || (flow.Original.Protocol == VipPort.Udp && IsStale(flow))));

        // Whatever the host forwards from a network is masqueraded, and so is what it sends there from a loopback address.
        bool LacksMasquerade(TrackedFlow flow)
        {
            var (client, server) = (flow.Original.Source, flow.Reply.Source);
            return KeepsSource(flow) && !IsOwn(server)
                && (IPAddress.IsLoopback(client) ? IsTransit(server) : IsTransit(client) && !IsOwn(client));
        }

        // A backend's late reply, after its flow was deleted, begins an entry in the other direction that takes the client's packets too.
        bool IsStale(TrackedFlow flow) => Disagrees(flow, flow.Original, flow.Reply)
            || (flow is { HasSourceNat: true, HasDestinationNat: false } && IsTransit(flow.Original.Source)
                && Disagrees(flow, flow.Reply, flow.Original) && !egress.Contains(flow.Original));

        bool Disagrees(TrackedFlow flow, FlowTuple request, FlowTuple answer)
        {
            var (source, destination, _, _, port) = request;
            var forward = IsOwn(destination)
                && !host.Reserved.Contains(new IPEndPoint(destination, port))
                    ? ordered.Find(one => one.Inside.AddressFamily == destination.AddressFamily && one.Ports.Covers(port)
                        && one.Ports.Covers(destination))
                    : null;
            if (forward?.IsScoped != true && ofContainers.Contains(port))
                return false;
            if (forward is null)
                return flow.HasDestinationNat && IsTransit(flow.Reply.Source);
            return forward.IsSuspended || !forward.Target(port).Equals(new IPEndPoint(answer.Source, answer.SourcePort))
                // An outside client whose address lies in the subnet is masqueraded too.
                || (KeepsSource(flow) && config.Networks.Any(network => network.IsInSubnet(source)
                    && network.Services.Any(service => service.Id == forward.Publication.Service.Id)))
                || (forward.Publication.Service.AllowFrom is { Count: > 0 } allowed && !IsOwn(source)
                    && !allowed.Any(clients => clients.Contains(IsTransit(source) ? destination : source)));
        }

        bool IsOwn(IPAddress address) => own.Contains(address) || IPAddress.IsLoopback(address);

        bool IsTransit(IPAddress address) => host.TransitRanges.Any(range => range.Contains(address));

        // Not HasSourceNat, which is also set where the kernel has only changed the port to avoid a clash.
        static bool KeepsSource(TrackedFlow flow) => flow.Reply.Destination.Equals(flow.Original.Source);
    }

    /// <summary>Deletes all UDP entries of some ports on the host's own addresses.</summary>
    internal static void Forget(NetworkNamespace netns, NfFamily family, HashSet<ushort> ports)
    {
        if (ports.Count == 0)
            return;
        var own = new HostSockets(netns, []).Addresses;
        using var conntrack = Conntrack.Open(netns);
        conntrack.Delete(conntrack.ListConnectionless().FindAll(flow => flow.Original.Protocol == VipPort.Udp
            && IngressTables.FamilyOf(flow.Original.Destination) == family && ports.Contains(flow.Original.DestinationPort)
            && own.Contains(flow.Original.Destination)));
    }
}
