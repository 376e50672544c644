using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>Why a backend's health check times out: its packets are lost, or the server accepts the connection and never answers.</summary>
internal static class FailingBackendChecks
{
    private const int MaxBackends = 16;

    public static List<Diagnosed> Run(CheckupInput input)
    {
        var failing =
            from backends in ServiceBackends.OfAll(input.Node.Snapshot)
            join view in input.Networks on backends.Service.NetworkId equals view.Network.Id
            where view is { Reading: not null, Own: not null }
            from backend in backends.Own.All
            where backend is { IsCandidate: true, IsFailing: true, Address: not null }
            let check = backend.OwnCheck ?? backends.Service.Health
            where check?.Kind is CheckKind.Http or CheckKind.Https or CheckKind.Grpc or CheckKind.Tcp
            select (View: view, Backends: backends, Backend: backend, Check: check!);
        return [.. SideBySide.Run([.. failing.Take(MaxBackends)],
            one => Examine(input, one.View, one.Backends.Service, one.Backend, one.Check)?.WarningIf(!one.Backends.InPanic)
                .Concerning(BackendAttempt.SubjectsOf(one.Backends.Service, one.Backend.Endpoint, one.Backend.NodeName)))
            .OfType<Diagnosed>()];
    }

    private static Diagnosed? Examine(CheckupInput input, NetworkView view, Service service, Backend backend, HealthCheck check)
    {
        var results = input.BackendsOf(service)?.FirstOrDefault(report => report.Endpoint == backend.Name)?.Probers;
        if (results?.FirstOrDefault(result => result.Outcome == "no-answer") is not { } timeout)
            return null;
        var port = check.Port != 0 ? check.Port
            : backend.PortFor(service.Ports.FirstOrDefault(known => known.Protocol == PortProtocol.Tcp)?.Target ?? 0);
        var probe = new ProbePacket(ProbeProtocol.Tcp, view.SourceFor(backend.Address!), backend.Address!, port);
        using var netns = NamedNamespaces.OpenPinned(view.Netns);
        var place = $"{backend.Address} port {Text.Number(port)}";
        return ProbeSender.Send(netns, probe) switch
        {
            SendOutcome.Answered when check.Kind != CheckKind.Tcp && results.All(result => result.Outcome == timeout.Outcome) =>
                DoctorChecks.BackendUnresponsive.Diagnose(backend.Name,
                    $"{backend.Name} accepts connections on {place}, but never answers the health check of service {service.Name}",
                    $"{Text.Word(check.Kind)} check from {timeout.Node}: {timeout.Reason}",
                    "check the server's log and restart it; if it is only slow, raise --health-timeout"),
            SendOutcome.TimedOut or SendOutcome.Failed
                when input.Probes.Follow(DoctorChecks.BackendSilent.Id, probe, ProbePath.InNetwork(view.Own!, backend.Endpoint))
                    is { Cause: not null } verdict =>
                DoctorChecks.BackendSilent.Diagnose(verdict, backend.Name,
                    $"{backend.Name} fails its health check, because {place} does not answer", verdict.RemedyOn(input.Node.Name)!),
            _ => null,
        };
    }
}
