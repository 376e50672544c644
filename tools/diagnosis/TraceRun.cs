using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Tools.Capture.Live;
using OverlayNet.Tools.Diagnosis.Checks;
using OverlayNet.Tools.Diagnosis.Firewall;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Diagnosis.Trace;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis;

/// <summary>One trace: reads the kernel, lets <see cref="TraceWalk"/> judge, and sends the probe.</summary>
/// <param name="explain">Asks the daemon why a name has its answer; null when it does not answer.</param>
/// <param name="probing">Null: no probe is sent.</param>
internal sealed class TraceRun(NodeView node, TraceProbing? probing, Func<string, string, string, Task<DnsQueryReport?>> explain)
{
    private static readonly TimeSpan DnsTimeout = TimeSpan.FromSeconds(2);

    /// <param name="from">Name or id of an endpoint, or path or name of its namespace.</param>
    /// <param name="family">4, 6, or null for both.</param>
    /// <exception cref="CommandFailure">There is no such endpoint here.</exception>
    public async Task<TraceReport> RunAsync(string from, TraceTarget target, int? family, bool udp)
    {
        var named = Read(Find(from, target));
        var (endpoint, network, inside) = (named.Endpoint, named.Network, NamespaceReading.Of(named.Endpoint.Netns));
        var hops = named.Hops(inside);
        var paths = new List<TracePath>();
        try
        {
            if (inside is not null && named.Outside is not null)
                await WalkAsync(inside);
        }
        catch (Exception e) when (e is IOException or SocketException)
        {
            hops.Add(TraceWalk.Fault("trace", endpoint.Name, $"the trace could not continue: {e.Reason()}", null,
                "check that the container is still running, and run 'overlaynet doctor' as root"));
        }
        return new TraceReport
        {
            From = endpoint.Name,
            To = target.Port > 0 ? $"{(target.Name.Contains(':') ? $"[{target.Name}]" : target.Name)}:{Text.Number(target.Port)}"
                : target.Name,
            Node = node.Name,
            Hops = hops,
            Paths = paths,
            Ok = hops.All(hop => hop.Ok) && paths.All(path => path.Hops.All(hop => hop.Ok) && path.Probe?.Outcome is null or "answered"),
        };

        async Task WalkAsync(NamespaceReading inside)
        {
            using var client = NamespaceReading.Open(endpoint.Netns);
            var addresses = await AddressesAsync(endpoint, network, target, client, hops);
            var host = NamespaceReading.Of(node.Host);
            var rules = probing is null ? Ruleset.Read(node.Host) : null;
            foreach (var address in addresses.Where(
                address => family is null || family == (address.AddressFamily == AddressFamily.InterNetwork ? 4 : 6)))
            {
                var used = RoutedThrough(named, client, address);
                if (used != named)
                    hops.AddRange(used.Hops(inside).Except(hops).ToList());
                if ((address.AddressFamily == AddressFamily.InterNetwork ? used.Endpoint.Address4 : used.Endpoint.Address6) is { } source
                    && used.Outside is not null)
                    paths.Add(Path(used, source, address, target.Port, udp, client, inside, host, rules));
            }
            if (paths.Count == 0 && hops.All(hop => hop.Ok))
                hops.Add(TraceWalk.Fault("name", target.Name, addresses.Count == 0
                    ? $"the name does not resolve to an address in network {network.Name}"
                    : "the source and the destination do not both have an address of the IP version (IPv4 or IPv6) being traced",
                    addresses.Count == 0 ? string.Join("; ", hops.Where(hop => hop.Hop == "name").Select(hop => hop.Message))
                        : string.Join(", ", addresses),
                    $"check the name and its addresses with 'overlaynet dns query --explain --from {endpoint.Name} {target.Name}'"));
        }
    }

    /// <summary>Of a container on several networks, the endpoint in the target's network.</summary>
    private Endpoint Find(string from, TraceTarget target)
    {
        var path = from.StartsWith('/') ? from : NamedNamespaces.PathOf(from);
        // Where another node has a container of that name too, the one here may be called NAME-NODE.
        var found = new[] { from, $"{from}-{node.Name}" }.SelectMany(name => node.Snapshot.Endpoints
            .Where(endpoint => endpoint.Kind == EndpointKind.Container && endpoint.Name == name)).ToList();
        if (found.Count == 0)
            found = [.. node.Snapshot.Endpoints.Where(
                endpoint => endpoint.Kind == EndpointKind.Container
                    && (endpoint.Netns == path || (from.Length >= 4 && endpoint.Id.StartsWith(from, StringComparison.Ordinal))))];
        var here = found.FirstOrDefault(endpoint => endpoint.NodeId == node.NodeId);
        if (here is not null)
            return InNamespaceOf(here).Prepend(here).FirstOrDefault(endpoint => Has(NetworkOf(endpoint), target), here);
        throw found.Count > 0
            ? new CommandFailure(ExitCodes.BadInput, $"endpoint '{from}' is on node {node.NodeNameOf(found[0].NodeId)}, not on this one",
                $"run the trace on {node.NodeNameOf(found[0].NodeId)}")
            : new CommandFailure(ExitCodes.BadInput, $"FROM '{from}' is not an endpoint on this node",
                "give the name or id of an endpoint, or its namespace; 'overlaynet endpoint ls' lists them");
    }

    /// <summary>The container's routes decide which of its networks carries traffic to an address outside the named one.</summary>
    private Attachment RoutedThrough(Attachment named, NetworkNamespace client, IPAddress address) =>
        !Has(named.Network, new TraceTarget("", address, 0)) && NamespaceSocket.SourceFor(client, address) is { } source
        && InNamespaceOf(named.Endpoint).FirstOrDefault(one => source.Equals(one.Address4) || source.Equals(one.Address6)) is { } routed
        && routed.Id != named.Endpoint.Id
            ? Read(routed)
            : named;

    private IEnumerable<Endpoint> InNamespaceOf(Endpoint endpoint) =>
        node.Snapshot.Endpoints.Where(other => other.NodeId == node.NodeId && other.Netns == endpoint.Netns);

    private Network NetworkOf(Endpoint endpoint) => node.Snapshot.Networks.First(known => known.Id == endpoint.NetworkId);

    private Attachment Read(Endpoint endpoint)
    {
        var netns = ObjectNames.Netns(node.NodeId, NetworkOf(endpoint));
        return new(endpoint, NetworkOf(endpoint), netns, NamespaceReading.Of(NamedNamespaces.PathOf(netns)));
    }

    private bool Has(Network network, TraceTarget target) => target.Address is { } address
        ? network.Subnet4?.Contains(address) == true || network.Subnet6?.Contains(address) == true
        : Expected(network, target.Name, DnsProbe.A).Count + Expected(network, target.Name, DnsProbe.Aaaa).Count > 0;

    private async Task<IReadOnlyList<IPAddress>> AddressesAsync(Endpoint endpoint, Network network, TraceTarget target,
        NetworkNamespace client, List<TraceHop> hops)
    {
        if (target.Address is { } literal)
            return [literal];
        if (TraceWalk.Resolver(endpoint.Name, ContainerFiles.ResolvConf(endpoint), NodeResolver.AddressesIn(network),
            server => DnsProbe.AskForeignServer(client, server, node.Snapshot.ClusterDomain)) is { } resolver)
            hops.Add(resolver);
        if (DockerRedirect.Missing(endpoint) is { } missing)
            hops.Add(TraceWalk.Fault("resolver", endpoint.Name, DockerRedirect.Problem, missing, DockerRedirect.Remedy));
        if (TraceWalk.Hosts(endpoint, ContainerFiles.Hosts(endpoint), target.Name,
            [.. Expected(network, target.Name, DnsProbe.A), .. Expected(network, target.Name, DnsProbe.Aaaa)]) is { } hosts)
            hops.Add(hosts);
        var own = ContainerResolver.Of(endpoint, ProcessTable.ByNamespace());
        if (Expected(network, target.Name, endpoint.Address4 is null ? DnsProbe.Aaaa : DnsProbe.A) is [var first, ..]
            && Has(network, target with { Address = first }) && own is not null
            && LookupChecks.Test(node, probing?.Investigator, endpoint, own, target.Name)?.Finding is { } lookup)
            hops.Add(TraceWalk.Fault("resolver", endpoint.Name, lookup.Message, lookup.Evidence, lookup.Remedy!));
        var found = new List<IPAddress>();
        foreach (var (type, source, server) in new[] { (DnsProbe.A, endpoint.Address4, network.Gateway4),
            (DnsProbe.Aaaa, endpoint.Address6, network.Gateway6) })
        {
            if (source is null || server is null)
                continue;
            DnsProbeResult result;
            try
            {
                result = DnsProbe.Ask(client, source, server, target.Name, type, DnsTimeout);
            }
            catch (FormatException e)
            {
                throw new CommandFailure(ExitCodes.BadInput, e.Message, "give a DNS name");
            }
            var record = type == DnsProbe.A ? "A" : "AAAA";
            var expected = Expected(network, target.Name, type);
            hops.Add(
                TraceWalk.Name(target.Name, result, type, server, expected, (await explain(target.Name, record, source.ToString()))?.Why));
            // The container's programs use its own servers and search list, so the trace goes where they would.
            if (result.Message is not null && !Has(network, target)
                && own?.Resolve(client, target.Name, type) is { Result.Addresses: [var actual, ..] } inside
                && !result.Addresses.Contains(actual))
            {
                hops.Add(inside.Name.Length > target.Name.Length && target.Name.Contains('.') && result.Addresses.Count > 0
                    && LookupChecks.Captured(endpoint, own, target.Name, target.Name, inside).Finding is var captured
                    ? TraceWalk.Fault("resolver", endpoint.Name, captured.Message, captured.Evidence, captured.Remedy!)
                    : TraceWalk.Fine("resolver", endpoint.Name, $"its resolv.conf gives {actual}, as {inside.Name} from {inside.Server}"));
                result = inside.Result;
            }
            // Without an answer the walk goes on to what the registry has: there may be more faults than one.
            found.AddRange(result.Message is null ? expected.Take(1) : result.Addresses.Take(1));
        }
        return found;
    }

    /// <summary>What the registry has for a plain name in this network; empty: nothing that could be compared.</summary>
    private List<IPAddress> Expected(Network network, string name, ushort type)
    {
        bool IsWanted(IPAddress address) =>
            address.AddressFamily == (type == DnsProbe.A ? AddressFamily.InterNetwork : AddressFamily.InterNetworkV6);
        if (node.Snapshot.Services.FirstOrDefault(
            service => service.NetworkId == network.Id && (service.Name == name || service.Aliases.Contains(name))) is { } service)
        {
            // DNS leaves out a family in which no backend listens.
            var backends = ServiceBackends.Of(node.Snapshot, service);
            return service.EndpointMode == EndpointMode.Vip
                ? [.. new[] { service.Vip4, service.Vip6 }.OfType<IPAddress>().Where(IsWanted)
                    .Where(vip => backends.ServedFamilies is not [var only] || only == vip.AddressFamily)]
                : [.. backends.Own.Eligible.SelectMany(one => one.Addresses.Where(at => one.Serves(at.AddressFamily))).Where(IsWanted)];
        }
        return [.. node.Snapshot.Endpoints
            .Where(one => one.Kind == EndpointKind.Container && one.NetworkId == network.Id && one.Name == name)
            .Select(endpoint => new Backend(endpoint, node.Snapshot.Nodes.FirstOrDefault(known => known.Id == endpoint.NodeId)))
            .Where(backend => backend.IsHealthy).SelectMany(backend => backend.Addresses).Where(IsWanted)];
    }

    private TracePath Path(
        Attachment from, IPAddress source, IPAddress address, int port, bool udp,
        NetworkNamespace client, NamespaceReading inside, NamespaceReading host, Ruleset? rules)
    {
        var (endpoint, network, netns, outside) = (from.Endpoint, from.Network, from.Netns, from.Outside!);
        var destination = TraceDestination.Of(node.Snapshot, network.Id, address, node.NodeId);
        var (hops, givenPort) = (new List<TraceHop>(), port);
        if (destination.Service is { } service)
        {
            if (port == 0 && service.Ports.MinBy(one => udp && one.Protocol != PortProtocol.Udp) is { } first)
                (port, udp) = (first.Port, udp || first.Protocol == PortProtocol.Udp);
            var path = node.Status?.BalancerOf(service, network.Name);
            using var around = NamedNamespaces.OpenPinned(netns);
            if (TraceWalk.IsServedElsewhere(destination))
            {
                hops.AddRange(service.Peering!.Remotes.Select(remote => TraceWalk.Peer(remote,
                    destination.InPeers.Count(backend => backend.Remote == remote && backend.IsCandidate),
                    node.Status?.Parts.FirstOrDefault(part => part.Name == $"peer {remote.Peer}"))));
            }
            else
            {
                var reading = BalancerReading.Of(client, around, network, destination, path);
                destination = destination.AsRoutedBy(node.Reachability, reading);
                hops.Add(TraceWalk.Balancer(destination, reading, path));
            }
        }
        hops.AddRange(TraceWalk.Reachability(destination, node.Reachability));
        var probe = new ProbePacket(port == 0 ? ProbeProtocol.Icmp : udp ? ProbeProtocol.Udp : ProbeProtocol.Tcp, source, address, port);
        var published = destination is { Service: null, Backends: [] } ? PublishedTarget.Of(node.Snapshot, probe) : null;
        var isForAll = PolicyParties.IsForAll(network, address);
        hops.Insert(0, isForAll ? TraceWalk.Multicast(network, probe) : published?.Hop(port) ?? TraceWalk.Target(destination, givenPort));
        hops.AddRange(PolicyHops.For(node.Snapshot, network, endpoint, destination, probe));
        // Nobody has to answer multicast, and a probe would only find the refusal.
        if (isForAll || hops[^1] is { Hop: PolicyHops.Hop, Ok: false })
            return new TracePath { Address = address, Hops = hops };
        var flow = new FlowTuple(NamespaceSocket.AnyLike(address), address, ProbePatterns.NumberOf(probe), 0, (ushort)port);
        var route = new RouteEvidence(ProbeNamespace.Of(node, new(EndpointId: endpoint.Id))!, client, inside).Lookup(flow);
        // Programs do not bind their sockets, so they use the address of the interface that the route chooses.
        if (destination.Service is null && route.Route?.Interface != inside.Having(source)?.Index)
            probe = probe with { Source = NamespaceSocket.SourceFor(client, address) ?? source };
        var hostRoutes = new RouteEvidence(ProbeNamespace.HostOf(node), node.Host, host);
        var points = Points(endpoint, network, netns, destination, host);
        var egress = EgressProbes(destination, probe);
        var exits = egress.Select(one => EgressHops.For(node.Snapshot, network, endpoint, one.Destination)).OfType<TraceHop>().ToList();
        hops.AddRange(exits);
        if (exits.Exists(hop => !hop.Ok))
            return new TracePath { Address = address, Hops = hops };
        if (egress.Count > 0)
            points.AddRange(EgressPoints(network, host, probe));
        var (fired, faults) = probing?.Run(endpoint, client, destination, probe, points, published) ?? (null, []);
        if (fired?.Outcome == "answered" && (destination.Service is not null || !Has(network, new TraceTarget("", address, 0)))
            && probing!.EgressMtu(endpoint, network, client, host, egress) is { } blackHole)
            faults.Add(blackHole);
        // eBPF replaces a service VIP before the route is looked up.
        if (route.Route is not null || fired?.Outcome != "answered")
            hops.Add(TraceWalk.Route(endpoint.Name, inside, address, route,
                fired is null or { Outcome: "answered" or "refused" } ? null : inside.Having(source)));
        foreach (var backend in destination.Backends)
        {
            if (destination.Service is null && backend.Id == endpoint.Id)
                continue;
            var at = destination.AddressOf(backend);
            if (at is null)
                continue;
            if (backend.Origin == BackendOrigin.External && faults.TrueForAll(fault => fault.Object != backend.Name))
                hops.Add(TraceWalk.Fine("endpoint", backend.Name, "the backend is outside the cluster" +
                    (exits is [] ? "; traffic leaves through the client's node, with that node's source address" : "")));
            else if (backend.Endpoint.NodeId == node.NodeId)
                hops.AddRange(backend.Endpoint.Kind == EndpointKind.Container
                    ? TraceWalk.Local(backend.Endpoint, netns, outside, NamespaceReading.Of(backend.Endpoint.Netns), at)
                    : []);
            else if (node.Snapshot.Nodes.FirstOrDefault(known => known.Id == backend.Endpoint.NodeId) is { } other && node.Self is { } self)
                hops.AddRange(
                    TraceWalk.Remote(backend.Endpoint, at, other, network, netns, outside, host,
                        hostRoutes.Lookup(new FlowTuple(self.HostAddress, other.Address, FilteredPacket.Udp, 0, 0)), rules,
                        self.HostAddress, node.Vteps));
        }
        return new TracePath
        {
            Address = address,
            Hops = [.. hops, .. faults],
            Probe = fired,
        };
    }

    /// <summary>The probe to each address outside the cluster that the destination stands for.</summary>
    private static List<ProbePacket> EgressProbes(TraceDestination destination, ProbePacket probe) => destination.Service is null
        ? destination.Backends.All(backend => backend.Origin == BackendOrigin.External) ? [probe] : []
        : [.. destination.Backends.Where(backend => backend.Origin == BackendOrigin.External && destination.AddressOf(backend) is not null)
            .Take(ServiceChecks.AtOnce).Select(backend => TraceProbing.Direct(destination, backend, probe))];

    /// <summary>The network's link to the host, and the host's uplinks.</summary>
    private IEnumerable<CapturePoint> EgressPoints(Network network, NamespaceReading host, ProbePacket probe)
    {
        var (path, transit) = (Descriptor.PathOf(node.Host.Fd), ObjectNames.TransitLink(node.NodeId, network));
        var filter = probe.Port == 0 ? "icmp or icmp6" : $"portrange {Text.Number(ProbePacket.MinMark)}-65535";
        return host.Routes.Where(route => route.Destination.Contains(probe.Destination) && route.Interface != 0)
            .Select(route => host.NameOf(route.Interface)).Prepend(transit).Distinct()
            .Select(link => new CapturePoint(link == transit ? $"{network.Name}/egress" : link, path, link, filter));
    }

    /// <summary>Where the packet can be seen: here, and on nodes whose namespaces are on this machine too.</summary>
    private List<CapturePoint> Points(Endpoint endpoint, Network network, string netns, TraceDestination destination, NamespaceReading host)
    {
        const string inner = "ip or ip6";
        var path = NamedNamespaces.PathOf(netns);
        var points = new List<CapturePoint> { new(endpoint.Name, path, ObjectNames.HostVeth(endpoint), inner),
            new($"{network.Name}/vxlan", path, ObjectNames.Tunnel, inner) };
        if (network.Encrypted)
            points.AddRange((node.Self?.Tunnel?.Keys() ?? []).Select(key => new CapturePoint("underlay",
                NamedNamespaces.PathOf(ObjectNames.TunnelNetns(node.Self!.Id)), ObjectNames.TunnelDevice(node.Self.Id, key.Generation),
                    "udp")));
        else if (node.Self is { } self && host.Having(self.HostAddress) is { } underlay)
            points.Add(new CapturePoint("underlay", Descriptor.PathOf(node.Host.Fd), underlay.Name,
                $"udp port {Text.Number(NamespacePort(path))}"));
        foreach (var backend in destination.Backends.Select(backend => backend.Endpoint)
            .Where(backend => backend.Kind == EndpointKind.Container && backend.Id != endpoint.Id))
        {
            var theirs = ObjectNames.Netns(backend.NodeId, network);
            if (!NamedNamespaces.Exists(theirs))
                continue;
            var prefix = backend.NodeId == node.NodeId ? "" : $"{node.NodeNameOf(backend.NodeId)}:";
            var there = NamedNamespaces.PathOf(theirs);
            if (prefix.Length > 0 && points.All(point => point.Name != $"{prefix}{network.Name}/vxlan"))
                points.Add(new CapturePoint($"{prefix}{network.Name}/vxlan", there, ObjectNames.Tunnel, inner));
            points.Add(new CapturePoint($"{prefix}{backend.Name}", there, ObjectNames.HostVeth(backend), inner));
        }
        return points;
    }

    private static int NamespacePort(string path) => NamespaceReading.Of(path)?.Link(ObjectNames.Tunnel)?.Vxlan?.Port ?? 4789;

    /// <param name="Netns">The name of the network's namespace.</param>
    /// <param name="Outside">What that namespace has; null: it is gone.</param>
    private sealed record Attachment(Endpoint Endpoint, Network Network, string Netns, NamespaceReading? Outside)
    {
        public List<TraceHop> Hops(NamespaceReading? inside) => [.. TraceWalk.Attachment(Endpoint, Network, Netns, inside, Outside)];
    }
}
