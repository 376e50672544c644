using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>
/// Tests services as their clients use them. Every backend that gets traffic is connected to, even if it passes a health check: that
/// covers one port and one address family. Published ports are tried at each node.
/// </summary>
internal static class ServiceChecks
{
    /// <summary>Connections at once, and in all.</summary>
    internal const int AtOnce = 64, MaxProbes = 512;

    // While others serve, one that has just failed may be starting again, and its node coming back.
    private static readonly TimeSpan Passing = TimeSpan.FromSeconds(5);

    public static IEnumerable<Diagnosed> Run(CheckupInput input)
    {
        List<(string ServiceId, Diagnosed Found)> backends = [], ports = [];
        List<Diagnosed> failing = [];
        SideBySide.Run(() => backends = Connect(input), () => ports = PublishedChecks.Run(input),
            () => failing = FailingBackendChecks.Run(input));
        var snapshot = input.Node.Snapshot;
        // What has ended, was drained or has come back meanwhile is no fault.
        List<Diagnosed> judged = Judge(snapshot, input.Now).Any() ? [.. Judge(input.Later() ?? snapshot, input.Now, snapshot)] : [];
        // A port cannot answer better than its backends, unless a rule in front of them blocks it.
        ports.RemoveAll(port => port.Found.Finding.Is(DoctorChecks.PublishedPort)
            && backends.Exists(one => one.ServiceId == port.ServiceId));
        return [.. judged, .. judged.Count > 0 ? failing : [], .. backends.Concat(ports).Select(one => one.Found)];
    }

    /// <summary>Connects to the backends from this node, and then from its containers.</summary>
    private static List<(string ServiceId, Diagnosed Found)> Connect(CheckupInput input)
    {
        var networks = input.Networks.Where(network => network is { Reading: not null, Own: not null })
            .ToDictionary(network => network.Network.Id);
        var backends = Backends(input.Node, input.Node.Snapshot, networks.Keys).Take(MaxProbes).ToList();
        var answers = backends.Zip(SideBySide.Run(backends, one => Try(networks[one.Service.NetworkId], one), AtOnce)).ToList();
        var accepted = answers.GroupBy(answer => (answer.First.Endpoint.Id, answer.First.Port))
            .Where(backend => backend.All(answer => answer.Second is null)).Select(backend => backend.First().First);
        IReadOnlyList<(Service Service, Diagnosed Found)> stuck = [], remote = [];
        SideBySide.Run(() => remote = RemoteServerChecks.Run(input, accepted),
            () => stuck = ServerChecks.Run(answers.Where(one => one is { First.Node: null, Second: null }).Select(one => one.First)));
        stuck = [.. stuck, .. remote];
        // A service at the end of a truncated list may have untested backends.
        var sound = answers.GroupBy(answer => answer.First.Service.Id).SkipLast(backends.Count == MaxProbes ? 1 : 0)
            .Where(service => service.All(answer => answer.Second is null) && stuck.All(server => server.Service.Id != service.Key))
            .SelectMany(service => service.Select(answer => answer.First));
        List<(string, Diagnosed)> clients = [.. ClientChecks.Run(input, [.. sound]).Select(found => ("", found))];
        if (stuck.Count == 0 && answers.All(answer => answer.Second is null))
            return clients;
        var asked = Backends(input.Node, input.Later() ?? input.Node.Snapshot, networks.Keys).Select(backend => backend.Key).ToHashSet();
        var services = answers.Where(answer => asked.Contains(answer.First.Key)).GroupBy(answer => answer.First.Service).ToList();
        var silent = SideBySide.Run(services, service => Backends(service.Key, [.. service], Listeners, Follow), AtOnce);
        return
        [
            .. services.Zip(silent).SelectMany(service => service.Second.Select(found => (service.First.Key.Id, found))),
            .. stuck.Where(server => asked.Any(backend => backend.Item1 == server.Service.Id)).Select(one => (one.Service.Id, one.Found)),
            .. clients,
        ];

        (ProbeVerdict, string?) Follow(BackendAttempt backend)
        {
            var view = networks[backend.Service.NetworkId];
            var verdict = input.Probes.Follow(DoctorChecks.BackendSilent.Id,
                new ProbePacket(ProbeProtocol.Tcp, view.SourceFor(backend.Address), backend.Address, backend.Port),
                ProbePath.InNetwork(view.Own!, backend.Endpoint));
            return (verdict, verdict.RemedyOn(input.Node.Name));
        }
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
                yield return DoctorChecks.ServiceBackend.Diagnose(service.Name,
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
            if (failed.Count == members.Count && (backends.InPanic || backends.ActiveRemote is null))
                yield return DoctorChecks.ServiceDown.Diagnose(service.Name,
                    $"service {service.Name} is down{since}: " + (members.Count == 1
                        ? "its only backend fails its health check"
                        : $"all {Text.Number(members.Count)} backends fail their health check"), names, remedy);
            else if (failed.Any(backend => now.ToUnixTimeMilliseconds() - backend.StateSinceUnixMs > Passing.TotalMilliseconds))
                yield return DoctorChecks.ServiceBackend.Diagnose(service.Name,
                    $"{Text.Number(failed.Count)} of {Text.Number(members.Count)} backends of service {service.Name} " + backends switch
                    {
                        { InPanic: true } => $"fail their health check{since}, but still get connections (panic mode)",
                        { ActiveRemote: { } remote } => $"get no connections{since}; peer cluster {remote.Peer} takes the traffic",
                        _ => $"get no connections{since}; the remaining backends take the traffic",
                    }, names, remedy);
        }
    }

    /// <summary>What came of asking a service's backends, for those that do not answer.</summary>
    /// <param name="listeners">Addresses that a backend's server listens on at a port; null: it is on another node.</param>
    /// <param name="follow">Where the kernel ends a connection to a backend, and the remedy.</param>
    public static List<Diagnosed> Backends(Service service, IReadOnlyList<(BackendAttempt Attempt, SocketError? Outcome)> answers,
        Func<Endpoint, int, IReadOnlyList<IPAddress>?> listeners, Func<BackendAttempt,
            (ProbeVerdict? Verdict, string? Remedy)>? follow = null)
    {
        var asked = answers.GroupBy(answer => (answer.Attempt.Endpoint.Id, answer.Attempt.Port)).ToList();
        var silent = asked.Where(backend => backend.Any(answer => answer.Outcome is not null)).Select(backend => backend.ToList()).ToList();
        // Only a refusal is the backend's own answer. A timeout may be this node's problem alone.
        var share = answers.Any(answer => answer.Outcome is null) ? $"some connections to service {service.Name} fail"
            : answers.All(answer => answer.Outcome == SocketError.ConnectionRefused) ? $"service {service.Name} is down"
            : $"connections from this node to service {service.Name} fail";
        return [.. SideBySide.Run(silent, backend => Explain(backend)?.Concerning(backend[0].Attempt.About), AtOnce).OfType<Diagnosed>()];

        Diagnosed? Explain(List<(BackendAttempt Attempt, SocketError? Outcome)> backend)
        {
            var hasWorkingFamily = backend.RemoveAll(answer => answer.Outcome is null) > 0;
            var (_, endpoint, address, port, node) = backend[0].Attempt;
            var refused = backend.All(answer => answer.Outcome == SocketError.ConnectionRefused);
            var others = refused && node is null ? listeners(endpoint, port) : null;
            var isDeaf = others?.All(listener => !new ListeningSocket(listener, port, 0).Takes(address)) == true;
            var (verdict, remedy) = isDeaf || follow is null ? default : follow(backend[0].Attempt);
            // The node stops using a family in which the server does not listen.
            if (hasWorkingFamily && refused && verdict?.Cause is null or { IsBareReason: true })
                return null;
            var name = $"{endpoint.Name}{(node is null or "" ? "" : $" on {node}")}";
            if (verdict is { Cause.IsAllowlist: true, Leg.Place.Length: > 0 })
                return DoctorChecks.BackendFiltered.Diagnose(endpoint.Name,
                    $"{name} was not tested: its firewall admits only some clients to port {Text.Number(port)}", verdict.Evidence,
                    $"if that is intended, test an allowed client with 'overlaynet trace CONTAINER {service.Name}'");
            if (endpoint.Kind == EndpointKind.External && !refused && verdict is { IsAnswered: false })
                return DoctorChecks.BackendSilent.Diagnose(verdict, endpoint.Name,
                    $"{name} does not answer this node, so connections from here to service {service.Name} fail",
                    remedy ?? "check that the server runs, and that its firewall admits this node if the service has clients here")
                    .WarningIf(verdict.HasLeftHost);
            var drain = isDeaf ? backend[0].Attempt.DrainAdvice : "";
            return verdict is { IsAnswered: true }
                ? null : (refused ? DoctorChecks.BackendRefused : DoctorChecks.BackendSilent).Diagnose(endpoint.Name,
                $"{name} {(refused ? "refuses connections on" : "does not answer at")} {address} port {Text.Number(port)}: {share}",
                !isDeaf ? verdict?.Evidence
                    : others!.Count > 0 ? $"the server listens on {string.Join(", ", others)} only"
                    : $"nothing listens on port {Text.Number(port)} in the container",
                refused && verdict?.Cause is null or { IsBareReason: true }
                    ? $"make the server in {endpoint.Name} listen on 0.0.0.0 and :: (or on {address}) port {Text.Number(port)}{drain}" +
                        (service.Health is not null ? "" : "; a health check takes such backends out of service automatically: " +
                            $"'overlaynet service update --health tcp {service.Name}'")
                    : remedy ?? "look just after the point where the packet was last seen").Concerning(verdict?.About ?? []);
        }
    }

    /// <summary>Servers open the ports of a range on demand, as for passive FTP.</summary>
    internal static bool IsTested(ServicePort port) => port is { Protocol: PortProtocol.Tcp, Further: 0 };

    private static IEnumerable<BackendAttempt> Backends(NodeView node, RegistrySnapshot snapshot, IReadOnlyCollection<string> networks) =>
        from backends in ServiceBackends.OfAll(snapshot)
        let service = backends.Service
        where networks.Contains(service.NetworkId) && (service.Health is null || !backends.InPanic)
        orderby service.Health is not null
        from backend in backends.Own.Eligible.Except(node.Reachability.Avoided(backends.Own.Eligible))
        where backend.IsPassing
        from port in service.Ports.Where(IsTested).Select(port => backend.PortFor(port.Target)).Distinct()
        from address in backend.Addresses
        where backend.Serves(address.AddressFamily)
        select new BackendAttempt(service, backend.Endpoint, address, port, backend.Node?.Id == node.NodeId ? null : backend.NodeName);

    private static SocketError? Try(NetworkView network, BackendAttempt attempt)
    {
        using var netns = NamedNamespaces.OpenPinned(network.Netns);
        return Attempt.Connect(netns, network.SourceFor(attempt.Address), attempt.Address, attempt.Port);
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
}

/// <summary>A connection that a client of the service could get.</summary>
/// <param name="Node">Name of the node it is on; null: it is on this one; empty: it is an external backend.</param>
internal sealed record BackendAttempt(Service Service, Endpoint Endpoint, IPAddress Address, int Port, string? Node = null)
{
    public (string, string, IPAddress, int) Key => (Service.Id, Endpoint.Id, Address, Port);

    public IEnumerable<string> About => SubjectsOf(Service, Endpoint, Node);

    /// <summary>
    /// The end of a remedy for a server that was seen to serve nobody at this port. Draining affects every node, port and service, so
    /// it is empty if the container may still serve another port or service.
    /// </summary>
    public string DrainAdvice => Service.Ports is [{ Further: 0 }] && Endpoint.Served().Count() <= 1
        ? $"; until then, stop new connections with 'overlaynet endpoint drain {Endpoint.Name}'"
        : "";

    public static IEnumerable<string> SubjectsOf(Service service, Endpoint endpoint, string? node) =>
    [
        Subjects.Service(service.Name), Subjects.Endpoint(endpoint.Name),
        .. endpoint.Kind == EndpointKind.External ? [Subjects.External]
            : node is { Length: > 0 } ? [Subjects.Node(node)]
            : Array.Empty<string>(),
    ];
}
