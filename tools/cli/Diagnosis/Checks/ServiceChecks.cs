using System.Globalization;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Diagnosis.Firewall;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Diagnosis.Trace;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>
/// Services as their clients meet them. A service with a health check is judged by it; of any other each backend is asked for a
/// connection, as a client on this node would, and published ports are tried at each node.
/// </summary>
internal static class ServiceChecks
{
    /// <summary>Connections at once, and in all.</summary>
    internal const int AtOnce = 64, Most = 512;

    // While others serve, one that has just failed may be starting anew, and its node coming back.
    private static readonly TimeSpan Passing = TimeSpan.FromSeconds(5);

    public static IEnumerable<Diagnosed> Run(CheckupInput input)
    {
        var snapshot = input.Node.Snapshot;
        var networks = input.Networks.Where(network => network is { Reading: not null, Own: not null })
            .ToDictionary(network => network.Network.Id);
        var backends = Backends(input.Node, snapshot, networks.Keys).Take(Most).ToList();
        var ports = Ports(snapshot).Take(Most).ToList();
        var outcomes = SideBySide.Run<Func<SocketError?>, SocketError?>(
            [
                .. backends.Select(backend => (Func<SocketError?>)(() => Try(input.Node, networks[backend.Service.NetworkId], backend))),
                .. ports.Select(
                    port => (Func<SocketError?>)(() => Attempt.Connect(input.Node.Host, null, port.Node.Address, port.Port.Published))),
            ],
            attempt => attempt(), AtOnce);
        var isFaulty = Judge(snapshot, input.Now).Any();
        var stuck = ServerChecks.Run(
            backends.Zip(outcomes).Where(answer => answer is { First.Node: null, Second: null }).Select(answer => answer.First));
        if (!isFaulty && stuck.Count == 0 && outcomes.All(outcome => outcome is null))
            return [];
        // What has ended, was drained or has come back meanwhile is no fault.
        var later = input.Later() ?? snapshot;
        var (asked, published) = (Backends(input.Node, later, networks.Keys).Select(backend => backend.Key).ToHashSet(),
            Ports(later).Select(port => port.Key).ToHashSet());
        var silent = backends.Zip(outcomes).Where(answer => asked.Contains(answer.First.Key)).GroupBy(answer => answer.First.Service)
            .Select(service =>
                (Service: service.Key,
                    Found: Backends(service.Key, [.. service], Listeners, backend => Filter(networks[backend.Service.NetworkId], backend))
                        .ToList())).Where(service => service.Found.Count > 0).ToList();
        return
        [
            .. Judge(later, input.Now, snapshot),
            .. silent.SelectMany(service => service.Found),
            .. stuck.Where(server => asked.Any(backend => backend.Item1 == server.Service.Id)).Select(server => server.Found),
            // What the backends do not answer no port can.
            .. Published(
                input, [.. ports.Zip(outcomes.Skip(backends.Count)).Where(
                    answer => published.Contains(answer.First.Key)
                        && silent.All(service => service.Service.Id != answer.First.Service.Id))]),
        ];
    }

    /// <summary>By what the registry has: services whose backends fail their checks. What somebody has planned (drained, in maintenance,
    /// weight 0) is no fault.</summary>
    /// <param name="before">A look a moment ago: only backends that had failed by then count. A rolling update goes on from one to the
    /// next.</param>
    public static IEnumerable<Diagnosed> Judge(RegistrySnapshot snapshot, DateTimeOffset now, RegistrySnapshot? before = null)
    {
        var earlier = before is null ? null : ServiceBackends.OfAll(before).ToDictionary(backends => backends.Service.Id);
        foreach (var backends in ServiceBackends.OfAll(snapshot))
        {
            var service = backends.Service;
            if ((earlier is null ? backends : earlier.GetValueOrDefault(service.Id)) is not { } then)
                continue;
            foreach (var backend in backends.Unresolved.IntersectBy(then.Unresolved.Select(one => one.Place()), one => one.Place()))
                yield return Diagnosed.Warning("service.backend", service.Name,
                    $"backend {backend.Place()} of service {service.Name} gets no connections: " +
                        "its host name does not resolve to a usable address",
                    null, $"see 'overlaynet events' for the DNS error, and try 'dig {backend.Host}' on a manager");
            foreach (var finding in RuntimeStateChecks.Run(backends, now))
                yield return finding;
            // The daemon reports on backends in peer clusters, because it knows the routes to them.
            var members = backends.Own.All.Where(backend => backend.IsCandidate).ToList();
            var failed = members.Where(backend => backend.IsFailing)
                .IntersectBy(then.All.Where(backend => backend.IsFailing).Select(backend => backend.Id), backend => backend.Id).ToList();
            if (failed.Count == 0)
                continue;
            var since = failed.Max(backend => backend.StateSinceUnixMs) is > 0 and var moment ? $" (for {Text.Age(moment, now)})" : "";
            var names = string.Join(", ", failed.Select(
                backend => $"{backend.Name}{(backend.NodeName.Length == 0 ? "" : $" on {backend.NodeName}")}: {Text.Word(backend.State)}" +
                    RuntimeStateChecks.Detail(backend)));
            var remedy = $"run 'overlaynet service backends {service.Name}' to see the health check results; then start the servers, " +
                "or correct the health check with 'overlaynet service update'";
            if (failed.Count == members.Count && backends.InPanic)
                yield return Diagnosed.Error("service.down", service.Name,
                    $"service {service.Name} is down{since}: " + (members.Count == 1
                        ? "its only backend fails its health check"
                        : $"all {Text.Number(members.Count)} backends fail their health check"), names, remedy);
            else if (failed.Any(backend => now.ToUnixTimeMilliseconds() - backend.StateSinceUnixMs > Passing.TotalMilliseconds))
                yield return Diagnosed.Warning("service.backend", service.Name,
                    $"{Text.Number(failed.Count)} of {Text.Number(members.Count)} backends of service {service.Name} " + backends switch
                    {
                        { InPanic: true } => $"fail their health check{since}, but still get connections (panic mode)",
                        { ActiveRemote: { } remote } => $"get no connections{since}; peer cluster {remote.Peer} takes the traffic",
                        _ => $"get no connections{since}; the remaining backends take the traffic",
                    }, names, remedy);
        }
    }

    /// <summary>What came of asking a service's backends, for those that do not answer by any address.</summary>
    /// <param name="listeners">Addresses that a backend's server listens on at a port; null: it is on another node.</param>
    /// <param name="filter">The rule inside a backend's container that keeps clients away, and what undoes it; null: none is known.</param>
    public static IEnumerable<Diagnosed> Backends(Service service, IReadOnlyList<(BackendAttempt Attempt, SocketError? Outcome)> answers,
        Func<Endpoint, int, IReadOnlyList<IPAddress>?> listeners,
        Func<BackendAttempt, (string Rule, string Remedy)?>? filter = null)
    {
        var asked = answers.GroupBy(answer => (answer.Attempt.Endpoint.Id, answer.Attempt.Port)).ToList();
        var silent = asked.Where(backend => backend.All(answer => answer.Outcome is not null)).Select(backend => backend.ToList()).ToList();
        foreach (var backend in silent)
        {
            var (endpoint, port, address, node) = (backend[0].Attempt.Endpoint, backend[0].Attempt.Port, backend[0].Attempt.Address,
                backend[0].Attempt.Node);
            var refused = backend.All(answer => answer.Outcome == SocketError.ConnectionRefused);
            var others = refused && node is not "" ? listeners(endpoint, port) : null;
            var rule = refused || node is not null ? null : filter?.Invoke(backend[0].Attempt);
            var share = silent.Count == asked.Count
                ? $"service {service.Name} is down"
                : $"some connections to service {service.Name} fail";
            yield return Diagnosed.Error(
                refused ? "backend.refused" : "backend.silent", endpoint.Name,
                $"{endpoint.Name}{(node is null or "" ? "" : $" on {node}")} {(refused ? "refuses connections on" : "does not answer at")} " +
                    $"{address} port {Text.Number(port)}: {share}",
                others is null ? rule?.Rule
                    : others.Count > 0 ? $"the server listens on {string.Join(", ", others)} only"
                    : $"nothing listens on port {Text.Number(port)} in the container",
                refused
                    ? $"make the server in {endpoint.Name} listen on 0.0.0.0 and :: (or on {address}) port {Text.Number(port)}; " +
                        $"until then, stop new connections with 'overlaynet endpoint drain {endpoint.Name}', or add a health check " +
                        $"that does so automatically: 'overlaynet service update --health tcp {service.Name}'"
                    : (rule is { } stop ? stop.Remedy
                        : (node is null or "" ? "" : $"if this report also lists {node} as unreachable, fix that first; otherwise ") +
                            $"check the server and the firewall rules {(node is "" ? "on the path" : "inside the container")}") +
                        $"; until then, stop new connections with 'overlaynet endpoint drain {endpoint.Name}'");
        }
    }

    private static IEnumerable<BackendAttempt> Backends(NodeView node, RegistrySnapshot snapshot, IReadOnlyCollection<string> networks) =>
        from backends in ServiceBackends.OfAll(snapshot)
        let service = backends.Service
        where networks.Contains(service.NetworkId) && service.Health is null
        from backend in backends.Own.Eligible
        where backend.IsPassing
        from port in service.Ports.Where(port => port.Protocol == PortProtocol.Tcp).Select(port => backend.PortFor(port.Target)).Distinct()
        from address in backend.Addresses
        select new BackendAttempt(service, backend.Endpoint, address, port, backend.Node?.Id == node.NodeId ? null : backend.NodeName);

    /// <summary>Published ports at each node, as clients from outside ask for them.</summary>
    private static IEnumerable<PortAttempt> Ports(RegistrySnapshot snapshot) =>
        from backends in ServiceBackends.OfAll(snapshot)
        let service = backends.Service
        where service.PublishPolicy == PublishPolicy.Cluster && backends.Eligible.Any(backend => backend.IsPassing)
        from port in service.Ports
        where port is { Published: > 0, Mode: PublishMode.Ingress, Protocol: PortProtocol.Tcp, Further: 0 } && service.AllowFrom is null
        from node in snapshot.Nodes
        where port.On?.Contains(node.Address) != false
        where node is { Witness: false, State: NodeState.Ready, Availability: not NodeAvailability.Drain }
        select new PortAttempt(service, port, node);

    private static (string, string)? Filter(NetworkView network, BackendAttempt backend) =>
        (backend.Address.AddressFamily == AddressFamily.InterNetwork ? network.Own!.Address4 : network.Own!.Address6) is { } client
            ? ContainerFilter.AgainstClients(backend.Endpoint, client, backend.Address, backend.Port)
            : null;

    private static SocketError? Try(NodeView node, NetworkView network, BackendAttempt attempt)
    {
        if (attempt.Endpoint.Kind == EndpointKind.External)
            return Attempt.Connect(node.Host, null, attempt.Address, attempt.Port);
        using var netns = NamedNamespaces.OpenPinned(network.Netns);
        var source = attempt.Address.AddressFamily == AddressFamily.InterNetwork ? network.Own!.Address4 : network.Own!.Address6;
        return Attempt.Connect(netns, source, attempt.Address, attempt.Port);
    }

    /// <summary>Where the servers of a container of this node listen at a port; null: it is on another node.</summary>
    internal static IReadOnlyList<IPAddress>? Listeners(Endpoint endpoint, int port)
    {
        try
        {
            using var netns = NamespaceReading.Open(endpoint.Netns);
            return [.. SocketTable.Tcp(netns).Where(socket => socket.Port == port).Select(socket => socket.Address).Distinct()];
        }
        catch (KernelException)
        {
            return null;
        }
    }

    private static IEnumerable<Diagnosed> Published(CheckupInput input, IReadOnlyList<(PortAttempt Attempt, SocketError? Outcome)> answers)
    {
        foreach (var port in answers.Where(answer => answer.Outcome is not null)
            .GroupBy(answer => (answer.Attempt.Service, answer.Attempt.Port.Published, answer.Outcome)))
        {
            var refused = port.Key.Outcome == SocketError.ConnectionRefused;
            var nodes = string.Join(", ", port.Select(answer => answer.Attempt.Node.Name));
            (string? Node, Finding? Found) cause = refused
                ? default
                : port.Select(
                    answer => (answer.Attempt.Node.Name,
                        Found: input.Theirs(answer.Attempt.Node.Name)?.FirstOrDefault(
                            finding => PublishedFilter.Explains(finding, port.Key.Published))))
                    .FirstOrDefault(node => node.Found is not null);
            yield return Diagnosed.Error(
                "published.port", string.Create(CultureInfo.InvariantCulture, $"{port.Key.Published}"),
                $"published port {Text.Number(port.Key.Published)} of " +
                    $"service {port.Key.Service.Name} {(refused ? "refuses connections" : "does not answer")} at {nodes}",
                    $"tested from {input.Node.Name}{(cause.Found is { } found ? $"; {cause.Node}: {found.Evidence}" : "")}",
                refused ? $"run 'overlaynet status' on {nodes} to see whether the port could be published, " +
                    $"and check whether another program uses it: ss -ltnp sport = :{Text.Number(port.Key.Published)}"
                    : cause.Found is { } stop ? $"on {cause.Node}: {stop.Remedy}"
                    : $"allow TCP port {Text.Number(port.Key.Published)} in the firewall of {nodes} and in any firewall on the path");
        }
    }
}

/// <summary>A connection that a client of the service could get.</summary>
/// <param name="Node">Name of the node it is on; null: it is on this one; empty: it is an external backend.</param>
internal sealed record BackendAttempt(Service Service, Endpoint Endpoint, IPAddress Address, int Port, string? Node = null)
{
    public (string, string, IPAddress, int) Key => (Service.Id, Endpoint.Id, Address, Port);
}

/// <summary>A connection that a client outside the cluster could get.</summary>
internal sealed record PortAttempt(Service Service, ServicePort Port, Node Node)
{
    public (string, int, string) Key => (Service.Id, Port.Published, Node.Id);
}
