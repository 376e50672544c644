using OverlayNet.Contracts;
using OverlayNet.Vip;
using OverlayNet.Vip.Ingress;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Daemon.Registry;

/// <summary>Refuses combinations of published ports and floating VIP ports in which one of them would never answer.</summary>
internal sealed class PublishingChecks
{
    public const string PortTaken = "port-taken";

    private readonly Snapshot _stored;

    // The objects of the transaction, which take the place of their stored versions.
    private readonly Snapshot _changed;

    private PublishingChecks(Snapshot stored, Action<Snapshot.Builder> put) =>
        (_stored, _changed) = (stored, Snapshot.Empty.Edited(0, put));

    /// <param name="services">Those of a transaction whose ports change, as they will be.</param>
    /// <exception cref="RegistryException">Names the port.</exception>
    public static void Check(Snapshot snapshot, List<Service> services)
    {
        var checks = new PublishingChecks(snapshot, changed => services.ForEach(service => changed.Put(Kinds.Service, service)));
        var networks = services.Select(service => service.NetworkId).Distinct().ToList();
        foreach (var network in networks)
            Limits.Check("ports", checks.RangesOfServices(network).Count(), Limits.PublishedRanges, "published ranges in a network");
        foreach (var service in services)
        {
            checks.CheckTaken(service);
            foreach (var address in service.Ports.Select(port => port.On?.BaseAddress).Distinct())
            {
                foreach (var vip in address is null ? [] : snapshot.VipsAt(address))
                    CheckAddresses(service, vip);
            }
        }
        networks.ForEach(checks.CheckRoom);
    }

    /// <param name="vip">As it will be.</param>
    /// <exception cref="RegistryException">Names the port.</exception>
    public static void Check(Snapshot snapshot, FloatingVip vip)
    {
        var rivals =
            from address in vip.AllAddresses
            from port in vip.Ports
            let scoped = port.AsServicePort() with { On = PortText.ScopeOf(VirtualAddress.Parse(address).Address) }
            from service in snapshot.ServicesPublishing(scoped, _ => true)
            select service;
        foreach (var service in rivals.DistinctBy(service => service.Id))
            CheckAddresses(service, vip);
        var checks = new PublishingChecks(snapshot, changed => changed.Put(Kinds.Vip, vip));
        foreach (var network in vip.ServiceIds().Select(checks.NetworkOf).OfType<string>().Distinct())
            checks.CheckRoom(network);
    }

    /// <summary>The answer that a query will have after the transaction.</summary>
    private IEnumerable<T> After<T>(ObjectKind<T> kind, Func<Snapshot, IEnumerable<T>> query) where T : class =>
        query(_stored).Where(one => !_changed.All(kind).ContainsKey(kind.IdOf(one))).Concat(query(_changed));

    private string? NetworkOf(string? serviceId) => _stored.Services.GetValueOrDefault(serviceId ?? "")?.NetworkId;

    private IEnumerable<ServicePort> RangesOfServices(string networkId) =>
        After(Kinds.Service, snapshot => snapshot.ServicesPublishingRanges(networkId))
            .SelectMany(service => service.Ports).Where(port => port is { Published: not 0, Further: > 0 });

    private void CheckTaken(Service service)
    {
        foreach (var port in service.Ports)
        {
            if (After(Kinds.Service, all => all.ServicesPublishing(port, one => one.Id != service.Id)).FirstOrDefault() is not { } other)
                continue;
            var number = Math.Max(port.Published, other.Ports.First(port.Overlaps).Published);
            throw Refuse.Conflict(PortTaken, "ports", $"{port.PublishedSpec()}:{PortText.Range(port.Target, port.Count)}",
                $"port {number}/{(port.Protocol == PortProtocol.Tcp ? "tcp" : "udp")} is "
                + $"published by service '{other.Name}' of network '{_stored.Networks.GetValueOrDefault(other.NetworkId)?.Name}'",
                "publish another port, or remove the port from the other service first").HeldBy(Kinds.Service.Key(other.Id));
        }
    }

    /// <summary>Ports with the same numbers on different addresses need other numbers inside a node.</summary>
    private void CheckRoom(string networkId)
    {
        if (HasAmpleRoom(networkId))
            return;
        var ports = After(Kinds.Service, snapshot => snapshot.ServicesOf(_stored.Networks[networkId]))
            .SelectMany(service => service.Ports.Where(port => port.Published != 0)
                .Concat(FloatingPorts(snapshot => snapshot.VipsForwardingTo(service.Id), id => id == service.Id))
                .DistinctBy(port => (port.Protocol, port.Published, port.Target, port.Count))).ToList();
        var numbers = UplinkPorts.Assign(ports.ConvertAll(port => new VipPort(port.Protocol == PortProtocol.Tcp ? VipPort.Tcp : VipPort.Udp,
            (ushort)port.Port, (ushort)port.Target, (ushort)port.Published)
        { Count = port.Count }));
        if (Array.IndexOf(numbers, (ushort)0) is >= 0 and var index)
            throw Refuse.Conflict("no-room-for-ports", "ports", ports[index].Mapping(),
                "the network publishes the same port numbers on another address, and has no free block of this size to tell them apart",
                "make one of the ranges smaller, or move one of the services to another network");
    }

    /// <summary>Only another range takes a range's numbers, and a single port fits as long as any number is free.</summary>
    private bool HasAmpleRoom(string networkId)
    {
        var ranges = FloatingPorts(snapshot => snapshot.VipsWithRanges(), id => NetworkOf(id) == networkId)
            .Where(port => port.Further > 0).Concat(RangesOfServices(networkId)).OrderBy(port => port.Published);
        return ranges.GroupBy(port => port.Protocol).All(same =>
            same.Sum(port => (long)port.Count) + _stored.SinglePortBound() + _changed.SinglePortBound() <= ushort.MaxValue
            && same.Zip(same.Skip(1)).All(pair => pair.First.Published + pair.First.Count <= pair.Second.Published));
    }

    private IEnumerable<ServicePort> FloatingPorts(Func<Snapshot, IEnumerable<FloatingVip>> query, Func<string?, bool> isOfService) =>
        from vip in After(Kinds.Vip, query)
        from port in vip.Ports
        where isOfService(port.ServiceId ?? vip.ServiceId)
        select port.AsServicePort();

    /// <summary>A floating VIP's own ports come first on its addresses.</summary>
    private static void CheckAddresses(Service service, FloatingVip vip)
    {
        if (service.Ports.FirstOrDefault(port => port.On is not null
            && vip.AllAddresses.Any(address => PortText.ScopeOf(VirtualAddress.Parse(address).Address) == port.On)
            && vip.Ports.Any(own => port.Overlaps(own.AsServicePort()))) is { } clash)
            throw Refuse.Conflict(PortTaken, "ports", clash.Mapping(),
                $"service '{service.Name}' and floating VIP '{vip.Name}' would both have this port on the floating VIP's address",
                "use another port for one of them");
    }
}
