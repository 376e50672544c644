using System.Collections.Immutable;
using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using OverlayNet.Vip;

namespace OverlayNet.Daemon.Planners;

/// <summary>From a node's state to what its balancers are to do. Pure.</summary>
public static class VipPlanner
{
    /// <param name="last">The plan before, from an input with the same facts. Networks and services that stay the same are the same
    /// objects, by which the balancers know what they need not look at.</param>
    public static VipConfig Plan(PlanInput input, (PlanInput Input, VipConfig Plan)? last = null)
    {
        var (snapshot, nodeId, now) = (input.Snapshot, input.Node.NodeId, input.Now);
        var containers = input.Containers();
        var planned = last?.Plan.Networks.ToDictionary(network => network.Id);
        var fallsBackToNft = last?.Plan.Networks is [var any, ..] && ReferenceEquals(last.Value.Input.Snapshot.Nodes, snapshot.Nodes)
            ? any.FallsBackToNft
            : FallbackBalancer.IsNft(snapshot);
        return new VipConfig
        {
            Revision = snapshot.Revision,
            Networks = [.. LocalNetworks.WithIngress(snapshot, nodeId).OrderBy(network => network.Vni).Select(Of)],
        };

        ServiceBackends BackendsOf(Service service) => input.Uncommitted.Restrict(input.BackendsOf(service)).SeenFrom(nodeId);

        VipNetwork Of(Network network)
        {
            if (last?.Input is not { } before || planned!.GetValueOrDefault(network.Id) is not { } old
                || old.IngressOnly != (snapshot.NodeEndpoint(nodeId, network.Id) is null)
                || (!input.IsSame(before, network) && old.HostAccess != LocalNetworks.HasHostAccess(snapshot, nodeId, network)))
                return PlanNetwork(snapshot, nodeId, network, containers[network.Id], fallsBackToNft,
                    PlanServices(snapshot, nodeId, network, snapshot.OrderedServicesOf(network), now, BackendsOf, _ => []));
            if (input.IsSame(before, network) && !input.DependsOnTime(network))
                return old;
            var next = PlanNetwork(snapshot, nodeId, network, containers[network.Id], fallsBackToNft, ServicesSince(before, old, network));
            return next with { Tasks = old.Tasks, Services = old.Services } == old && next.Tasks.SequenceEqual(old.Tasks)
                && next.Services.SequenceEqual(old.Services, ReferenceEqualityComparer.Instance) ? old : next;
        }

        List<VipService> ServicesSince(PlanInput before, VipNetwork old, Network network)
        {
            if (input.ChangedEndpoints(before, network) is not { } changed)
            {
                var known = old.Services.ToLookup(PeerPlanner.ServiceIdOf);
                return PlanServices(snapshot, nodeId, network, snapshot.OrderedServicesOf(network), now, BackendsOf,
                    service => input.IsSame(before, service) ? known[service.Id] : []);
            }
            var touched = changed.SelectMany(endpoint => endpoint.Served()).Distinct().Select(snapshot.Services.GetValueOrDefault);
            // Endpoints decide what is in a service and in its exports, not which of them there are.
            var fresh = PlanServices(snapshot, nodeId, network, touched.OfType<Service>(), now, BackendsOf, _ => [])
                .ToDictionary(one => one.Id);
            return [.. old.Services.Select(service => fresh.GetValueOrDefault(service.Id, service))];
        }
    }

    /// <summary>
    /// <paramref name="next"/> plus the services that only <paramref name="previous"/> has: what must be in place
    /// until no name points at them any more. <paramref name="next"/> itself when there are none.
    /// </summary>
    public static VipConfig Union(VipConfig previous, VipConfig next)
    {
        var before = previous.Networks.ToDictionary(network => network.Id);
        if (!next.Networks.Any(network => before.GetValueOrDefault(network.Id) is { } old && !ReferenceEquals(old, network)
            && Differing(old, network).ExceptBy(Differing(network, old).Select(service => service.Id), service => service.Id).Any()))
            return next;
        return next with
        {
            Networks =
            [
                .. next.Networks.Select(network => before.GetValueOrDefault(network.Id) is { } old && !ReferenceEquals(old, network)
                    ? network with
                    {
                        Services =
                        [
                            .. network.Services,
                            .. Lingering(old, network),
                        ],
                    }
                    : network),
            ],
        };
    }

    /// <summary>Removed services keep their VIPs for the moment, unless a successor has them. No name points at a published port.</summary>
    private static IEnumerable<VipService> Lingering(VipNetwork old, VipNetwork next)
    {
        var taken = next.Services.SelectMany(service => service.Addresses).ToHashSet();
        return old.Services.ExceptBy(next.Services.Select(service => service.Id), service => service.Id)
            .Where(service => !service.Addresses.Any(taken.Contains))
            .Select(service => service with { Ports = [.. service.Ports.Select(port => port with { Published = 0 })], Fronts = [] });
    }

    /// <summary>Whether <paramref name="next"/> sends traffic anywhere that <paramref name="previous"/> does not: then paths must be there
    /// first.</summary>
    public static bool Adds(VipConfig previous, VipConfig next)
    {
        var before = previous.Networks.ToDictionary(network => network.Id);
        return next.Networks.Any(network => !before.TryGetValue(network.Id, out var old)
            || (!ReferenceEquals(old, network)
                && (network.Tasks.ExceptBy(old.Tasks.Select(task => task.EndpointId), task => task.EndpointId).Any()
                    || Adds(Differing(old, network).ToDictionary(service => service.Id), Differing(network, old)))));
    }

    /// <summary>The names of the networks that have kept a container which has joined or left another network.</summary>
    public static ImmutableHashSet<string> WithReattachedContainers(VipConfig previous, VipConfig next)
    {
        var changed = Attachments(previous.Networks.Except<VipNetwork>(next.Networks, ReferenceEqualityComparer.Instance));
        changed.SymmetricExceptWith(Attachments(next.Networks.Except<VipNetwork>(previous.Networks, ReferenceEqualityComparer.Instance)));
        var containers = changed.Select(attachment => attachment.NetnsPath).ToHashSet();
        return containers.Count == 0 ? [] :
        [
            .. Attachments(next.Networks).Where(kept => containers.Contains(kept.NetnsPath) && !changed.Contains(kept))
                .Select(kept => kept.Network),
        ];

        static HashSet<(string Network, string NetnsPath)> Attachments(IEnumerable<VipNetwork> networks) =>
            [.. networks.SelectMany(network => network.Tasks, (network, task) => (network.Name, task.NetnsPath))];
    }

    /// <summary>The services of one plan, less those that the other has at the same place: usually few are left.</summary>
    private static IEnumerable<VipService> Differing(VipNetwork one, VipNetwork other) =>
        one.Services.Where((service, place) => place >= other.Services.Count || !ReferenceEquals(service, other.Services[place]));

    private static bool Adds(Dictionary<string, VipService> previous, IEnumerable<VipService> next) =>
        next.Any(service => !previous.TryGetValue(service.Id, out var was) || (!ReferenceEquals(was, service) && Adds(was, service)));

    private static bool Adds(VipService previous, VipService next)
    {
        var weights = previous.RealServers.ToDictionary(server => server.EndpointId, server => server.Weight);
        return !next.Addresses.SequenceEqual(previous.Addresses)
            || !next.Ports.SequenceEqual(previous.Ports) || next.AllPorts != previous.AllPorts
            || !next.Fronts.SequenceEqual(previous.Fronts)
            || next.RealServers.Any(server => !weights.TryGetValue(server.EndpointId, out var weight) || server.Weight > weight);
    }

    private static VipNetwork PlanNetwork(Snapshot snapshot, string nodeId, Network network, IEnumerable<Endpoint> containers,
        bool fallsBackToNft, List<VipService> services)
    {
        var own = snapshot.NodeEndpoint(nodeId, network.Id);
        return new VipNetwork
        {
            Id = network.Id,
            Name = network.Name,
            Vni = network.Vni,
            Netns = ObjectNames.Netns(nodeId, network),
            Subnet4 = network.Subnet4,
            Subnet6 = network.Subnet6,
            IngressOnly = own is null,
            HostAccess = LocalNetworks.HasHostAccess(snapshot, nodeId, network),
            FallsBackToNft = fallsBackToNft,
            NodeAddress4 = own?.Address4,
            NodeAddress6 = own?.Address6,
            Tasks =
            [
                .. containers
                    .Select(endpoint => new VipTask
                    {
                        EndpointId = endpoint.Id,
                        NetnsPath = endpoint.Netns,
                        Interface = endpoint.Interface,
                        BridgePort = ObjectNames.HostVeth(endpoint),
                        Address4 = endpoint.Address4,
                        Address6 = endpoint.Address6,
                        Mac = MacAddress.Parse(endpoint.Mac),
                        Ports = HostPortPlanner.Plan(network, endpoint),
                    }),
            ],
            Services = services,
        };
    }

    /// <param name="planned">What a service was planned as from the same input, with its exports; none: it was not.</param>
    private static List<VipService> PlanServices(Snapshot snapshot, string nodeId, Network network, IEnumerable<Service> services,
        DateTimeOffset now, Func<Service, ServiceBackends> backendsOf, Func<Service, IEnumerable<VipService>> planned)
    {
        var own = snapshot.NodeEndpoint(nodeId, network.Id);
        var fronts = Fronts(snapshot, nodeId, network);
        // A service without a VIP is listed too: it may publish ports, or have connections from when it had a VIP.
        var hasClients = own is not null || LocalNetworks.HasHostAccess(snapshot, nodeId, network);
        return [.. services.Where(service => hasClients || LocalNetworks.IsPublished(snapshot, service)).SelectMany(Of)];

        VipPort Marked(VipPort port) => port with
        {
            IsOnFloatingVip = port.On is { } on && on == NetworkPrefix.Only(on.BaseAddress) && snapshot.VipsAt(on.BaseAddress).Any(),
        };

        IEnumerable<VipService> Of(Service service)
        {
            var keepsClientAddress = service.KeepClientAddress && LocalNetworks.IsPublished(snapshot, service)
                && ClientAddresses.IsSupportedBy(snapshot.Nodes.GetValueOrDefault(nodeId));
            if (planned(service) is var known && known.FirstOrDefault() is { } before && before.KeepsClientAddress == keepsClientAddress
                && before.Fronts.SequenceEqual(fronts[service.Id]) && before.Ports.All(port => port == Marked(port)))
                return known;
            var backends = backendsOf(service);
            var fresh = PlanService(backends, nodeId, now);
            fresh = fresh with
            {
                Ports = [.. fresh.Ports.Select(Marked)],
                Fronts = [.. fronts[service.Id]],
                KeepsClientAddress = keepsClientAddress,
                ReachesOutside = service.Peering is { Remotes.Count: > 0 },
            };
            return own is null ? [OfIngressNodes(snapshot, fresh)]
                : service.Peering is not { ExportedTo.Count: > 0 } ? [fresh]
                : [fresh, .. PeerPlanner.Exports(snapshot, nodeId, service, PlanService(backends.Own, nodeId, now))];
        }
    }

    /// <summary>
    /// The ports of floating VIPs that services of a network answer here, by service. They are in place on every node that may hold
    /// the VIP, so that a takeover only has to add the address to <see cref="Vip.Ingress.HeldAddresses"/>.
    /// </summary>
    private static ILookup<string, VipFront> Fronts(Snapshot snapshot, string nodeId, Network network)
    {
        var node = snapshot.Nodes.GetValueOrDefault(nodeId);
        return (
            from vip in snapshot.Vips.Values.OrderBy(vip => vip.Id, StringComparer.Ordinal)
            where node is not null && vip.PriorityOf(node) > 0
            from port in vip.Ports
            let service = snapshot.Services.GetValueOrDefault(port.ServiceId ?? vip.ServiceId ?? "")
            where service?.NetworkId == network.Id
            // Where the service maps the port itself, its mapping counts.
            let target = service!.Ports.FirstOrDefault(
                p => port.Further == 0 && p.Port == port.Target && p.Protocol == port.Protocol)?.Target
            from address in vip.AllAddresses
            select (service!.Id, Front: new VipFront(Vip.Vrrp.VirtualAddress.Parse(address).Address,
                port.Protocol.Number(), (ushort)port.Port, (ushort)(target ?? port.Target),
                port.Further + 1))).ToLookup(entry => entry.Id, entry => entry.Front);
    }

    /// <summary>Nodes of earlier releases take connections only from nodes that have an address in the subnet.</summary>
    private static VipService OfIngressNodes(Snapshot snapshot, VipService service) => service with
    {
        RealServers = [.. service.RealServers.Where(
            server => server.External || IngressNodes.IsOne(snapshot, snapshot.Endpoints[server.EndpointId].NodeId))],
    };

    private static VipService PlanService(ServiceBackends backends, string nodeId, DateTimeOffset now)
    {
        var service = backends.Service;
        return new VipService
        {
            Id = service.Id,
            Name = service.Name,
            Addresses = service.EndpointMode == EndpointMode.Dnsrr ? [] : [.. new[] { service.Vip4, service.Vip6 }.OfType<IPAddress>()],
            Ports =
            [
                .. service.Ports.Select(port => port.AsVipPort() with
                {
                    On = port.On,
                    PublishHostOnly = port.Mode == PublishMode.Host,
                    PublishLocalOnly = service.PublishPolicy == PublishPolicy.Local,
                }),
            ],
            AllPorts = service.Ports.Count > 0 && service.ForwardsEveryPort(),
            AllowFrom = service.AllowFrom ?? [],
            PrefersLocal = service.PreferLocal,
            PublishesLocally = service.PublishPolicy == PublishPolicy.Local,
            Scheduler = service.Scheduler,
            AffinitySeconds = service.AffinitySeconds,
            Balancer = service.Balancer.ToString().ToLowerInvariant(),
            DrainSeconds = service.DrainSeconds,
            RealServers =
            [
                .. backends.All.Where(backends.IsListed)
                    .OrderBy(backend => backend.Remote is not null)
                    .ThenBy(backend => backend.Remote is null ? backend.Endpoint.Id : "", StringComparer.Ordinal)
                    .Select(backend => new RealServer
                    {
                        EndpointId = backend.Endpoint.Id,
                        Address4 = backend.Address4,
                        Address6 = backend.Address6,
                        Mac = backend.Origin == BackendOrigin.Container ? MacAddress.Parse(backend.Endpoint.Mac) : default,
                        Weight = backends.WeightOf(backend, now),
                        Local = backend.Endpoint.NodeId == nodeId,
                        HasReturnPath = backend.Origin == BackendOrigin.Container && ClientAddresses.IsSupportedBy(backend.Node),
                        External = backend.Origin != BackendOrigin.Container,
                        Skips = backends.SkippedBy(backend),
                        Failed = backend.IsFailing,
                        KeepsFlows = backend.KeepsConnections,
                        // Connections made during a failover outlive it, and weight 0 only stops new ones.
                        Standby = backends.IsStandby(backend) || backend is { Weight: 0, IsHealthy: true, Remote: null },
                        // What every port of the service leads to anyway needs no translation of its own.
                        Port = service.Ports.All(port => port.Target == backend.Port) ? (ushort)0 : (ushort)backend.Port,
                    }),
            ],
        };
    }
}
