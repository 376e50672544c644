using OverlayNet.Contracts;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Daemon.Registry;

/// <summary>Refuses combinations of published ports and floating VIP ports in which one of them would never answer.</summary>
internal sealed class PublishingChecks
{
    public const string PortTaken = "port-taken";

    private readonly Snapshot _stored;

    // The services of the transaction, which take the place of their stored versions.
    private readonly Snapshot _changed;

    private PublishingChecks(Snapshot stored, Snapshot changed) => (_stored, _changed) = (stored, changed);

    /// <param name="services">Those of a transaction whose ports change, as they will be.</param>
    /// <exception cref="RegistryException">Names the port.</exception>
    public static void Check(Snapshot snapshot, List<Service> services)
    {
        void Put(Snapshot.Builder into) => services.ForEach(service => into.Put(Kinds.Service, service));
        var checks = new PublishingChecks(snapshot, Snapshot.Empty.Edited(0, Put));
        var networks = services.Select(service => service.NetworkId).Distinct().ToList();
        foreach (var network in networks.Where(id => checks._changed.ServicesPublishingRanges(id).Any()))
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
        networks.ForEach(network => UplinkRoom.Check(snapshot, Put, network));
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
        var services = vip.ServiceIds().Select(snapshot.Services.GetValueOrDefault).OfType<Service>();
        foreach (var network in services.Select(service => service.NetworkId).Distinct())
            UplinkRoom.Check(snapshot, into => into.Put(Kinds.Vip, vip), network);
    }

    /// <summary>The answer that a query will have after the transaction.</summary>
    private IEnumerable<Service> After(Func<Snapshot, IEnumerable<Service>> query) =>
        query(_stored).Where(one => !_changed.Services.ContainsKey(one.Id)).Concat(query(_changed));

    private IEnumerable<ServicePort> RangesOfServices(string networkId) =>
        After(snapshot => snapshot.ServicesPublishingRanges(networkId))
            .SelectMany(service => service.Ports).Where(port => port is { Published: not 0, Further: > 0 });

    private void CheckTaken(Service service)
    {
        foreach (var port in service.Ports)
        {
            if (After(all => all.ServicesPublishing(port, one => one.Id != service.Id)).FirstOrDefault() is not { } other)
                continue;
            var number = Math.Max(port.Published, other.Ports.First(port.Overlaps).Published);
            throw Refuse.Conflict(PortTaken, "ports", $"{port.PublishedSpec()}:{PortText.Range(port.Target, port.Count)}",
                $"port {number}/{(port.Protocol == PortProtocol.Tcp ? "tcp" : "udp")} is "
                + $"published by service '{other.Name}' of network '{_stored.Networks.GetValueOrDefault(other.NetworkId)?.Name}'",
                "publish another port, or remove the port from the other service first").HeldBy(Kinds.Service.Key(other.Id));
        }
    }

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
