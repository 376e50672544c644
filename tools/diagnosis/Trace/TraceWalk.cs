using System.Globalization;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Tools.Diagnosis.Firewall;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Trace;

/// <summary>Judges each hop from an endpoint to a destination: desired state against what was read of the kernel. Pure.</summary>
internal static class TraceWalk
{
    /// <param name="inside">Of the endpoint's namespace; null: it is gone.</param>
    /// <param name="network">Of the network's namespace; null: it is gone.</param>
    public static IEnumerable<TraceHop> Attachment(Endpoint from, Network network, string netns, NamespaceReading? inside,
        NamespaceReading? outside)
    {
        if (inside is null)
        {
            yield return Fault("attachment", from.Name, $"the endpoint's namespace {from.Netns} no longer exists", null,
                $"overlaynet detach {from.Name}, unless its container is about to restart");
            yield break;
        }
        if (outside is null)
        {
            yield return Fault("attachment", from.Name, $"namespace {netns} of network {network.Name} is missing", null,
                "start overlaynetd; it re-creates the namespace");
            yield break;
        }
        var address = from.Address4 ?? from.Address6;
        if (address is null || inside.Having(address) is not { } link)
        {
            yield return Fault("attachment", from.Name, $"no interface in {from.Netns} has the endpoint's address {address}",
                Addresses(inside), $"add {address} to {from.Interface} again, or detach the endpoint and attach it again");
            yield break;
        }
        if (!link.IsUp)
        {
            yield return Fault("attachment", from.Name, $"interface {link.Name} in {from.Netns} is down", null,
                $"ip -n {Path.GetFileName(from.Netns)} link set {link.Name} up");
            yield break;
        }
        if (PortFault(from, netns, outside) is { } fault)
            yield return fault with { Hop = "attachment" };
        else
            yield return Fine("attachment", from.Name,
                $"{link.Name} has {address}; bridge port {ObjectNames.HostVeth(from)} is in namespace {netns}");
    }

    /// <param name="resolvConf">The container's, null where it cannot be known.</param>
    /// <param name="resolvers">Addresses this node's resolver has in the network.</param>
    /// <param name="ask">Asks another name server for the cluster's names.</param>
    public static TraceHop? Resolver(string from, string? resolvConf, IReadOnlyCollection<IPAddress> resolvers,
        Func<IPAddress, ForeignServer> ask)
    {
        if (resolvConf is null)
            return null;
        var lines = resolvConf.Split('\n').Select(line => line.Trim().Split([' ', '\t'], StringSplitOptions.RemoveEmptyEntries)).ToList();
        var servers = lines.Where(words => words is ["nameserver", _, ..]).Select(words => words[1]).ToList();
        var asked = servers.Distinct().ToDictionary(server => server,
            server => !IPAddress.TryParse(server, out var address)
                ? ForeignServer.Misleads
                : resolvers.Contains(address) ? ForeignServer.Knows : ask(address));
        var others = asked.Where(server => server.Value == ForeignServer.Misleads).Select(server => server.Key).ToList();
        var isKnown = asked.ContainsValue(ForeignServer.Knows);
        if (isKnown && others.Count > 0)
        {
            var stranger = string.Join(", ", others);
            if (lines.Any(words => words is ["options", ..] && words.Contains("rotate")))
                return Fault("resolver", from,
                    $"some DNS lookups fail: the container rotates between its name servers, and {stranger} cannot resolve cluster names",
                    $"nameserver {string.Join(", ", servers)}; options rotate",
                    $"remove 'rotate' or nameserver {stranger} from the container's resolv.conf");
            if (others.Contains(servers[0]))
                return Fault("resolver", from, $"the container's first name server, {servers[0]}, cannot resolve cluster names",
                    $"nameserver {string.Join(", ", servers)}",
                    $"put nameserver {resolvers.FirstOrDefault()} first in the container's resolv.conf");
        }
        return isKnown
            ? Fine("resolver", from, $"uses name server {string.Join(", ", servers)}")
            : Fault("resolver", from,
                "the container's resolv.conf does not list this network's DNS resolver, so service names do not resolve",
                servers.Count > 0
                    ? $"nameserver {string.Join(", ", servers)}"
                    : "no nameserver line",
                $"add nameserver {resolvers.FirstOrDefault()} to the container's resolv.conf " +
                    "('overlaynet attach --resolv-conf' does this)");
    }

    /// <summary>A name that the container's hosts file answers before any name server is asked.</summary>
    /// <param name="expected">What the registry has for it; empty: it is no name of the network.</param>
    public static TraceHop? Hosts(Endpoint from, string? hosts, string name, IReadOnlyCollection<IPAddress> expected) =>
        hosts is null || ContainerFiles.Find(hosts, name) is not { } address || expected.Count == 0 || expected.Contains(address) ? null
            : Fault("hosts", name, $"the hosts file of {from.Name} maps this name to {address}, which overrides the cluster's DNS record",
                $"the cluster's DNS has {string.Join(", ", expected)}", $"remove the line from {ContainerFiles.DirectoryOf(from)}/hosts");

    public static TraceHop Name(string name, DnsProbeResult result, ushort type, IPAddress server, IReadOnlyCollection<IPAddress> expected,
        string? why)
    {
        var record = type == DnsProbe.A ? "A" : "AAAA";
        var took = string.Create(CultureInfo.InvariantCulture, $"{result.Took.TotalMilliseconds:0.0} ms");
        if (result.Message is not { } message)
            return Fault("name", name, $"DNS server {server} does not answer: {result.Problem}", $"{record} query, {took}",
                "run 'overlaynet doctor' to check for a stopped or frozen daemon, or a firewall rule that blocks DNS");
        var answers = string.Join(", ", result.Addresses);
        if (expected.Count > 0 && !result.Addresses.Any(expected.Contains))
            return Fault("name", name,
                $"the DNS answer is {record} {(answers.Length > 0 ? answers : message.Rcode)}, but should be {string.Join(", ", expected)}",
                why, "run 'overlaynet status' to check whether this node has the latest cluster state");
        return Fine("name", name, $"{record} {(answers.Length > 0 ? answers : message.Rcode)} in {took}{(why is null ? "" : $": {why}")}");
    }

    public static bool IsServedElsewhere(TraceDestination destination) =>
        destination is { Service.Peering.Remotes.Count: > 0, Backends.Count: 0 };

    /// <param name="part">What the daemon says of the peer; null: it cannot be asked.</param>
    /// <param name="healthy">How many of the peer's nodes take connections.</param>
    public static TraceHop Peer(RemoteService remote, int healthy, PartStatus? part) => (healthy, part) switch
    {
        (_, { Ok: false }) => Fault("peer", remote.Peer, part.LastError ?? "", null, "overlaynet doctor"),
        (0, _) => Fault("peer", remote.Peer, $"the peer cluster has no available backend for {remote.Export}", null,
            $"run 'overlaynet doctor' in cluster {remote.Peer}"),
        var (nodes, _) => Fine("peer", remote.Peer,
            $"{remote.Export} runs on {Text.Number(nodes)} nodes of the peer cluster, reached through WireGuard"),
    };

    public static TraceHop Target(TraceDestination destination, int port)
    {
        if (destination.Service is { } service)
        {
            if (port > 0 && !service.ForwardsEveryPort() && service.Ports.All(known => known.Port != port))
                return Fault("target", service.Name, $"the service has no port {Text.Number(port)}",
                    $"ports {string.Join(", ", service.Ports.Select(known => Text.Number(known.Port)))}",
                    "use one of the service's ports; to add this one, run 'overlaynet service update' with a --port option for it and " +
                        "for each current port, because --port replaces the list ('overlaynet service ls' shows the ports)");
            if (IsServedElsewhere(destination))
                return Fine("target", service.Name, $"{destination.Address} is the service VIP; the backends are in a peer cluster");
            if (destination.InPanic)
                return Fault("target", service.Name,
                    "too few backends pass their health check, so traffic also goes to the unhealthy ones (panic mode)", null,
                    $"run 'overlaynet service backends {service.Name}' to see the health check results");
            return destination.Backends.Count > 0
                ? Fine("target", service.Name,
                    $"{destination.Address} is the service VIP; available backends: {Text.Number(destination.Backends.Count)}")
                : Fault("target", service.Name, "the service has no available backend", null,
                    $"run 'overlaynet service backends {service.Name}' to see the state of each backend");
        }
        if (destination.Backends.Count > 0)
            return Fine("target", destination.Backends[0].Name, $"{destination.Address} is the endpoint's address");
        return Fine("target", destination.Address.ToString(), "this address is outside the network, so traffic goes through the gateway");
    }

    public static TraceHop Multicast(Network network, ProbePacket probe) =>
        network.Multicast && probe.Protocol == ProbeProtocol.Udp
            ? Fine("target", $"{probe.Destination}", $"each container of network {network.Name} gets a copy; no probe is sent")
            : Fault("target", $"{probe.Destination}", "multicast and broadcast reach only the containers on this node", null,
                network.Multicast ? "only UDP crosses nodes; give a port and --udp"
                    : $"for UDP, run 'overlaynet network update --multicast {network.Name}'");

    /// <summary>What this node's reachability table says about the destination.</summary>
    public static IEnumerable<TraceHop> Reachability(TraceDestination destination, NodeReachability reachability) =>
    [
        .. destination.Avoided.Select(avoided =>
            Fine(TraceHop.Avoided, avoided.Backend.Name, $"this node sends it no new connections, because {avoided.Reason}")),
        // The probe shows a path that is down, but it is too small to show this.
        .. destination.Backends.Where(backend => reachability.PathTo(backend) == PathState.SmallPackets).DistinctBy(one => one.NodeName)
            .Select(backend => Fault("mtu", backend.NodeName,
                $"the overlay path to {backend.NodeName} {NodeReachability.Describe(PathState.SmallPackets)}, so large transfers hang",
                "from this node's reachability table", "run 'overlaynet doctor' to find where the large packets are lost")),
    ];

    /// <param name="path">What the daemon says carries the service; null: not known.</param>
    public static TraceHop Balancer(TraceDestination destination, BalancerReading reading, string? path)
    {
        var service = destination.Service!;
        var isIpvs = path is not null && BalancerReading.IsIpvs(path);
        var owner = BalancerReading.IsInClients(path) ? "client" : "network";
        if (!reading.Known)
        {
            return Fault("balancer", service.Name, isIpvs
                ? $"IPVS in the network's namespace has no entry for service VIP {destination.Address}"
                : $"the {owner}'s load balancer has no entry for service VIP {destination.Address}",
                reading.Table.Length > 0
                    ? $"the load balancer ({reading.Table}) has no {(isIpvs ? "service" : "element")} for this address"
                    : isIpvs ? "this kernel has no IPVS" : $"there is no nftables table overlaynet-vip-* in the {owner}'s namespace",
                "check that the daemon is running ('overlaynet status'); it repairs the load balancer within seconds");
        }
        var wanted = destination.Backends.Select(destination.AddressOf).OfType<IPAddress>().ToHashSet();
        var servers = string.Join(", ", reading.Servers.OrderBy(server => server.Key.ToString(), StringComparer.Ordinal)
            .Select(server => $"{server.Key} ({Text.Number(server.Value)})"));
        if (reading.Servers.Keys.FirstOrDefault(server => !wanted.Contains(server)) is { } stale)
            return Fault("balancer", service.Name, $"the load balancer still sends traffic to {stale}, which is not an active backend",
                servers, "run 'overlaynet status' to check whether this node has the latest cluster state");
        if (wanted.FirstOrDefault(address => !reading.Servers.ContainsKey(address)) is { } missing)
            return Fault("balancer", service.Name, $"backend {missing} is missing from the load balancer", servers,
                "run 'overlaynet status' to check whether this node has the latest cluster state");
        return Fine("balancer", service.Name,
            $"{(path?.StartsWith("ebpf+", StringComparison.Ordinal) == true ? "eBPF for sockets; other traffic uses " : "")}" +
                $"{reading.Table}: {servers}");
    }

    /// <param name="attached">The interface that leads to the network; null: any way is fine, since the packet was answered, or none was
    /// sent.</param>
    public static TraceHop Route(string from, NamespaceReading inside, IPAddress to, RouteLookup lookup, Link? attached) =>
        lookup.Route is { } route
        ? attached is not null && route is { Type: RouteType.Unicast, Interface: not 0 } && route.Interface != attached.Index
            ? Fault("route", from,
                $"traffic to {to} gets no reply: it leaves through {inside.NameOf(route.Interface)}" +
                    $"{(route.Gateway is null ? "" : $" via {route.Gateway}")} instead of the network's interface {attached.Name}",
                $"route {route.Destination} on {inside.NameOf(route.Interface)}",
                $"point the route at {attached.Name} with 'ip route replace' in the container's namespace, " +
                    "or make the router on the current route forward the traffic")
            : Fine("route", from,
                $"{to} matches route {route.Destination} on " +
                    $"{inside.NameOf(route.Interface)}{(route.Gateway is null ? "" : $" via {route.Gateway}")}")
        : Fault("route", from, $"the container has no route to {to}",
            lookup.Failure?.Text,
            lookup.Failure?.Remedy ?? "detach the endpoint and attach it again, or add the subnet's route on the container's interface");

    /// <summary>From the network's namespace to a backend on another node.</summary>
    public static IEnumerable<TraceHop> Remote(Endpoint backend, IPAddress address, Node node, Network network, string netns,
        NamespaceReading outside, NamespaceReading host, RouteLookup lookup, Ruleset? rules, IPAddress self, Vteps vteps)
    {
        var bridge = outside.Link(ObjectNames.Bridge);
        var tunnel = outside.Link(ObjectNames.Tunnel);
        if (bridge is null || tunnel is null)
        {
            yield return Fault("tunnel", network.Name,
                $"namespace {netns} has no interface {(bridge is null ? ObjectNames.Bridge : ObjectNames.Tunnel)}", null,
                "check that the daemon is running ('overlaynet status'); it re-creates the interface within seconds");
            yield break;
        }
        var neighbour = outside.Neighbours.FirstOrDefault(entry => entry.Interface == bridge.Index && entry.Address.Equals(address));
        yield return neighbour is { Mac: { } mac } && mac.ToString() == backend.Mac
            ? Fine("neighbour", backend.Name, $"{address} has MAC address {mac}")
            : Fault("neighbour", backend.Name, neighbour?.Mac is { } other
                ? $"the neighbour entry for {address} has MAC address {other}, but should have {backend.Mac}"
                : $"this node has no neighbour (ARP or ND) entry for {address}", null,
                $"ip -n {netns} neigh replace {address} lladdr {backend.Mac} dev {ObjectNames.Bridge} nud permanent (the daemon does so " +
                    $"within seconds)");
        var entries = outside.Fdb.Where(entry => entry.Mac.ToString() == backend.Mac).ToList();
        var vtep = entries.FirstOrDefault(entry => entry.Interface == tunnel.Index && entry.Vtep is not null)?.Vtep;
        var wanted = vteps.Of(network, node);
        var repair = $"bridge -n {netns} fdb replace {backend.Mac} dev {ObjectNames.Tunnel} dst {wanted} self permanent (the " +
            $"daemon does so within seconds)";
        yield return vtep is null ? Fault("fdb", backend.Name, $"there is no FDB entry for {backend.Mac} on {ObjectNames.Tunnel}", null,
            repair)
            : !vtep.Equals(wanted)
                ? Fault("fdb", backend.Name, $"{backend.Mac} is forwarded to host {vtep}, but should go to {wanted} ({node.Name})",
                    null, repair)
            : Fine("fdb", backend.Name, $"{backend.Mac} is forwarded to host {vtep} ({node.Name})");
        yield return !tunnel.IsUp
            ? Fault("tunnel", network.Name, $"VXLAN device {ObjectNames.Tunnel} is down", null,
                $"ip -n {netns} link set {ObjectNames.Tunnel} up")
            : tunnel.Vxlan is { } options && options.Vni != network.Vni
                ? Fault("tunnel", network.Name,
                    $"the VXLAN device has VNI {Text.Number(options.Vni)}, but should have {Text.Number(network.Vni)}", null,
                    "start overlaynetd; it re-creates the VXLAN device")
            : Fine("tunnel", network.Name,
                $"VNI {Text.Number(network.Vni)} {(network.Encrypted ? "inside WireGuard" : $"from {tunnel.Vxlan?.Local}")}, " +
                $"UDP {Text.Number(tunnel.Vxlan?.Port ?? 4789)}, MTU {Text.Number(tunnel.Mtu)}");
        yield return Underlay(node, (network.Encrypted ? node.Tunnel?.Active.Port : tunnel.Vxlan?.Port) ?? 4789, host, lookup, rules,
            self);
        yield return node.State == NodeState.Ready
            ? Fine("endpoint", backend.Name, $"on {node.Name}, {Text.Word(backend.State)}")
            : Fault("endpoint", backend.Name, $"the backend's node {node.Name} is {Text.Word(node.State)}", null,
                $"run 'overlaynet status' and 'overlaynet doctor' on {node.Name}");
    }

    /// <param name="rules">To simulate, if no probe is sent.</param>
    public static TraceHop Underlay(Node node, int vxlanPort, NamespaceReading host, RouteLookup lookup, Ruleset? rules, IPAddress self)
    {
        if (lookup.Route is not { } route)
            return Fault("underlay", node.Name, $"this node has no route to {node.Address}", lookup.Failure?.Text,
                lookup.Failure?.Remedy ?? $"add a route to {node.Address}");
        var by = host.NameOf(route.Interface);
        if (host.Link(by) is { IsUp: false })
            return Fault("underlay", node.Name, $"interface {by}, which leads to {node.Address}, is down", null, $"ip link set {by} up");
        var accept = $"udp dport {Text.Number(vxlanPort)}";
        if (rules is not null && (VxlanFilter.StopsTo(rules, self, node.Address, vxlanPort, by)
            ?? VxlanFilter.StopsFrom(rules, node.Address, self, vxlanPort, by)) is { } refusal)
            return Fault("underlay", node.Name, $"this node's firewall blocks VXLAN", refusal.Prediction, refusal.Remedy(accept));
        return Fine("underlay", node.Name,
            $"{node.Address} through {by}{(route.Gateway is null ? "" : $" via {route.Gateway}")}, " +
                $"MTU {Text.Number(host.Link(by)?.Mtu ?? 0)}");
    }

    public static IEnumerable<TraceHop> Local(Endpoint backend, string netns, NamespaceReading outside, NamespaceReading? inside,
        IPAddress address)
    {
        if (PortFault(backend, netns, outside) is { } fault)
        {
            yield return fault;
            yield break;
        }
        if (inside is null)
            yield return Fault("endpoint", backend.Name, $"the backend's namespace {backend.Netns} no longer exists", null,
                $"overlaynet detach {backend.Name}, unless its container is about to restart");
        else if (inside.Having(address) is not { } link)
            yield return Fault("endpoint", backend.Name, $"no interface in the backend's namespace has the address {address}",
                Addresses(inside), $"add {address} to {backend.Interface} again");
        else if (!link.IsUp)
            yield return Fault("endpoint", backend.Name, $"interface {link.Name} in the backend's namespace is down", null,
                $"ip -n {Path.GetFileName(backend.Netns)} link set {link.Name} up");
        else
            yield return Fine("endpoint", backend.Name, $"on this node: {address} on {link.Name}, {Text.Word(backend.State)}");
    }

    /// <summary>A backend that did not take a connection of the client's.</summary>
    /// <param name="listeners">Where its servers listen at the port; null: not known.</param>
    public static TraceHop Unanswered(Endpoint backend, IPAddress address, int port, bool refused, IReadOnlyList<IPAddress>? listeners) =>
        Fault(
            "endpoint", backend.Name,
            $"the backend {(refused ? "refuses connections on" : "does not answer at")} {address} port {Text.Number(port)}",
            listeners is null
                ? null
                : listeners.Count > 0
                    ? $"the server listens on {string.Join(", ", listeners)} only"
                    : "nothing listens on this port in the container",
            refused
                ? $"make the server listen on {address}, or on all addresses"
                : "fix any other faults on the path to this backend, then look just after the point where the probe was last seen");

    public static TraceHop Stuck(Finding finding) =>
        Fault("endpoint", finding.Object, finding.Message, finding.Evidence, finding.Remedy ?? "");

    private static TraceHop? PortFault(Endpoint endpoint, string netns, NamespaceReading outside)
    {
        var port = outside.Link(ObjectNames.HostVeth(endpoint));
        var bridge = outside.Link(ObjectNames.Bridge);
        return port is null ? Fault("endpoint", endpoint.Name,
            $"the endpoint's bridge port {ObjectNames.HostVeth(endpoint)} is missing in namespace {netns}", null,
            "start overlaynetd, which re-creates the port, or detach the endpoint and attach it again")
            : bridge is null || port.Master != bridge.Index ? Fault("endpoint", endpoint.Name,
                $"the endpoint's veth {port.Name} is not attached to the network's bridge", null,
                $"ip -n {netns} link set {port.Name} master {ObjectNames.Bridge}")
            : !port.IsUp ? Fault("endpoint", endpoint.Name, $"the endpoint's bridge port {port.Name} is down", null,
                $"ip -n {netns} link set {port.Name} up")
            : null;
    }

    public static TraceHop Fine(string hop, string @object, string message) =>
        new() { Hop = hop, Object = @object, Ok = true, Message = message };

    public static TraceHop Fault(string hop, string @object, string message, string? evidence, string remedy) =>
        new() { Hop = hop, Object = @object, Ok = false, Message = message, Evidence = evidence, Remedy = remedy };

    private static string Addresses(NamespaceReading reading) =>
        "the namespace has " + string.Join(", ", reading.Addresses.Where(entry => !IPAddress.IsLoopback(entry.Address))
            .Select(entry => $"{entry.Address} on {reading.NameOf(entry.Interface)}"));
}
