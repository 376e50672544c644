using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>
/// Connects from inside this node's containers to service VIPs and backends. Only backends that answer the node itself are used, so a
/// failure lies with the client, its link or its load balancer.
/// </summary>
internal static class ClientChecks
{
    private static readonly DoctorCheck Check = DoctorChecks.ClientConnect;
    private const int MaxConnections = 256, MaxPerContainer = 16;

    /// <param name="answered">The backends of services that have no failing backend.</param>
    public static IEnumerable<Diagnosed> Run(CheckupInput input, IReadOnlyList<BackendAttempt> answered)
    {
        var targets = Vips(answered).Concat(answered.Where(one => one.Endpoint.Kind == EndpointKind.Container)
            .Select(one => new Target(one.Service, one.Address, one.Port, one.Endpoint))).ToLookup(target => target.Service.NetworkId);
        var clients = input.Networks.SelectMany(view => view.Local)
            .Where(local => local is { Reading: not null, Endpoint.State: not EndpointState.Starting })
            .Where(local => targets.Contains(local.Endpoint.NetworkId)).Shuffle().Take(MaxConnections).ToList();
        var mayConnect = PolicyChecks.MayConnect(input);
        return SideBySide.Run(clients, local =>
        {
            var client = local.Endpoint;
            var chosen = targets[client.NetworkId]
                .Where(target => target.Backend?.Id != client.Id && mayConnect(client, target.Address, target.Port)).Shuffle()
                .OrderBy(target => target.Backend is not null).Take(Math.Min(MaxPerContainer, MaxConnections / clients.Count));
            // A failing backend says more than the failure of its VIP.
            return FirstFailure(client, local.Reading!, chosen.Reverse()) is { } failed
                ? Explain(input, client, local.Reading!, failed)
                : null;
        }, ServiceChecks.AtOnce).OfType<Diagnosed>();
    }

    private static IEnumerable<Target> Vips(IEnumerable<BackendAttempt> answered) =>
        from backend in answered.DistinctBy(one => (one.Service.Id, one.Address.AddressFamily))
        let service = backend.Service
        where service.EndpointMode == EndpointMode.Vip
        from vip in new[] { service.Vip4, service.Vip6 }.OfType<IPAddress>()
        where vip.AddressFamily == backend.Address.AddressFamily
        from port in service.Ports
        where ServiceChecks.IsTested(port)
        select new Target(service, vip, port.Port, null);

    private static Target? FirstFailure(Endpoint client, NamespaceReading reading, IEnumerable<Target> targets)
    {
        try
        {
            using var netns = NamespaceReading.Open(client.Netns);
            // A container may have IPv6 turned off.
            var own = new[] { client.Address4, client.Address6 }.OfType<IPAddress>().Where(one => reading.Having(one) is not null).ToList();
            return targets.FirstOrDefault(target => own.Exists(address => address.AddressFamily == target.Address.AddressFamily)
                && Attempt.Connect(netns, null, target.Address, target.Port) is not null);
        }
        catch (KernelException)
        {
            // The container has ended meanwhile.
            return null;
        }
    }

    private static Diagnosed? Explain(CheckupInput input, Endpoint client, NamespaceReading reading, Target target)
    {
        var probe = new ProbePacket(ProbeProtocol.Tcp, null, target.Address, target.Port);
        var verdict = input.Probes.Follow(Check.Id, probe, ProbePath.InNetwork(client, target.Backend));
        if (HasChanged(input, client, target.Service))
            return null;
        if (verdict.IsAnswered)
            return SourcePorts.Exhausted(input.Node, client, probe);
        if (verdict is { Cause: null or { IsBareReason: true }, Leg.IsReply: false } && WrongNeighbour(client, reading, target) is { } sent)
            verdict = verdict with { Cause = sent };
        // Nothing says that this container is a client of the service, so a firewall between the two may be meant to be there.
        var isFiltered = verdict is { Cause.IsRule: true, Leg.Place.Length: > 0 };
        var destination = new IPEndPoint(target.Address, target.Port);
        return isFiltered && verdict.Cause!.IsAllowlist ? null : Check.Diagnose(verdict, client.Name,
            $"{client.Name} cannot connect to {(target.Backend is { } backend ? $"backend {backend.Name}" : "the VIP")} " +
            $"of service {target.Service.Name} at {target.Address} port {Text.Number(target.Port)}",
            verdict.RemedyOn(input.Node.Name) is { } remedy ? $"if that is not intended: {remedy}"
                : $"run 'overlaynet trace {client.Name} {destination}'").WarningIf(isFiltered || verdict.Cause is null);
    }

    private static ProbeCause? WrongNeighbour(Endpoint client, NamespaceReading reading, Target target) =>
        target.Backend is { } backend && reading.Neighbours.FirstOrDefault(one => one.Address.Equals(target.Address)
            && one.State.HasFlag(NeighbourState.Permanent) && one.Mac != MacAddress.Parse(backend.Mac)) is { } entry
            ? new ProbeCause($"sent to {entry.Mac} by a static neighbour entry in {client.Name}, but {backend.Name} has {backend.Mac}",
                $"run 'ip neigh del {target.Address} dev {client.Interface}' in the network namespace of {client.Name}")
            : null;

    private static bool HasChanged(CheckupInput input, Endpoint client, Service service)
    {
        IEnumerable<string> Passing(RegistrySnapshot snapshot) => snapshot.Services.Where(known => known.Id == service.Id)
            .SelectMany(known => ServiceBackends.Of(snapshot, known).Eligible).Where(one => one.IsPassing).Select(one => one.Id);
        return input.Later() is { } later
            && (later.Endpoints.All(known => known.Id != client.Id) || !Passing(later).ToHashSet().SetEquals(Passing(input.Node.Snapshot)));
    }

    /// <param name="Backend">Null for the service's VIP.</param>
    private sealed record Target(Service Service, IPAddress Address, int Port, Endpoint? Backend);
}
