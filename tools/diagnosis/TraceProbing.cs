using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Capture.Live;
using OverlayNet.Tools.Diagnosis.Checks;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Diagnosis.Trace;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis;

/// <summary>The packets of a trace: one probe to the destination, and a connection to each of its backends.</summary>
/// <param name="send">The value of <c>--send</c>.</param>
internal sealed class TraceProbing(NodeView node, Investigator investigator, string? send)
{
    private const string Answered = "answered";

    public Investigator Investigator => investigator;

    /// <exception cref="CommandFailure">There is a request, but no port to send it to.</exception>
    public (TraceProbe? Probe, List<TraceHop> Faults) Run(Endpoint from, NetworkNamespace client, TraceDestination destination,
        ProbePacket probe, IReadOnlyList<CapturePoint> points, PublishedTarget? published)
    {
        if (send is not null && probe.Protocol == ProbeProtocol.Icmp)
            throw new CommandFailure(ExitCodes.BadInput, $"--send '{send}': the destination has no port", "give it as NAME:PORT");
        var request = TraceRequest.For(send, destination.Service, probe);
        var shot = new ProbeShot(points, request);
        var names = destination.Backends.Concat(destination.InPeers).Where(backend => destination.AddressOf(backend) is not null)
            .GroupBy(backend => destination.AddressOf(backend)!).ToDictionary(same => same.Key, same => same.Last().Name);
        var known = destination is { Service: null, Backends: [var only] } ? only : null;
        TraceProbe fired = null!;
        // A failed service probe is followed to the backend's node below, when the backend is known.
        var verdict = investigator.Follow("trace", probe, published?.PathFrom(from) ?? ProbePath.InNetwork(from, known?.Endpoint),
            (_, marked) => OutcomeOf((fired = shot.Fire(client, marked, names)).Outcome));
        if (fired is null)
            throw new IOException($"the namespace {from.Netns} no longer exists");
        fired = fired with { Redirects = verdict.Redirects.Count > 0 ? verdict.Redirects : null };
        if (published?.Arrival(verdict.Legs, from) is var (reached, source))
            fired = fired with { Backend = reached, SourceAtBackend = source };

        var chosen = destination.Service is null ? null : destination.Backends.FirstOrDefault(one => one.Name == fired.Backend);
        var faults = SourcePorts.Exhausted(node, from, probe)?.Finding is { } exhausted
            ? [TraceWalk.Fault("socket", from.Name, exhausted.Message, exhausted.Evidence, exhausted.Remedy!)]
            : probe.Protocol != ProbeProtocol.Tcp ? []
            : destination.Service is not null ? Backends(from, client, destination, probe, request)
            : verdict.IsAnswered && Ignored(from, client, known, probe, request) is { } ignored ? [ignored] : [];
        if (verdict.IsAnswered || faults.Exists(fault => fault.Object == chosen?.Name))
            return (fired, faults);
        if (verdict.Cause is null && chosen is not null && probe.Protocol != ProbeProtocol.Tcp)
            verdict = investigator.Follow("trace", Direct(destination, chosen, probe), ProbePath.InNetwork(from, chosen.Endpoint),
                (_, marked) => OutcomeOf(shot.Send(client, marked).Outcome)) is { IsAnswered: false } further ? further : verdict;
        var lost = TraceWalk.Fault("kernel", verdict.Leg?.Node ?? node.Name, verdict.Summary, verdict.Details,
            verdict.RemedyOn(node.Name) ?? (probe.Protocol != ProbeProtocol.Udp ? ""
                : "many UDP servers answer only a valid request, or never; if the probe reached the server, give one with --send"));
        return (fired, [.. faults, lost with { Loss = verdict.Loss }]);
    }

    /// <summary>The probe is small, so it passes where the data of a connection may not.</summary>
    /// <param name="outside">The destination, or its external backends.</param>
    public TraceHop? EgressMtu(Endpoint source, Network network, NetworkNamespace client, NamespaceReading host,
        IReadOnlyList<ProbePacket> outside)
    {
        // The gateway also stands in for a destination that does not answer ping.
        var gateways = from probe in outside
                       let gateway = host.RouteTo(probe.Destination)?.Gateway
                       where gateway is { IsIPv6LinkLocal: false } && gateway.AddressFamily == probe.Destination.AddressFamily
                       select new ProbePacket(ProbeProtocol.Icmp, probe.Source, gateway);
        var targets = gateways.Concat(outside.Select(probe => probe.Protocol == ProbeProtocol.Tcp ? probe : probe with { Port = 0 }));
        return EgressMtuChecks.Test(investigator, source, network, client, [.. targets.Distinct()])?.Finding is { } found
            ? TraceWalk.Fault("mtu", network.Name, found.Message, found.Evidence, found.Remedy!)
            : null;
    }

    private static SendOutcome OutcomeOf(string outcome) => outcome == Answered ? SendOutcome.Answered : SendOutcome.Failed;

    /// <summary>One connection goes to one backend, so each is asked directly.</summary>
    private List<TraceHop> Backends(Endpoint from, NetworkNamespace client, TraceDestination destination, ProbePacket probe,
        byte[]? request)
    {
        var asked = destination.Backends.Where(backend => destination.AddressOf(backend) is { } at && !at.Equals(probe.Source));
        return [.. SideBySide.Run([.. asked.Take(ServiceChecks.MaxProbes)], Ask, ServiceChecks.AtOnce).OfType<TraceHop>()];

        TraceHop? Ask(Backend backend)
        {
            var (direct, isLocal) = (Direct(destination, backend, probe), backend.Endpoint.NodeId == node.NodeId);
            if (Attempt.Connect(client, null, direct.Destination, direct.Port) is not { } error)
                return isLocal
                    && ServerChecks.Run([new(destination.Service!, backend.Endpoint, direct.Destination, direct.Port)]) is [var stuck]
                    ? TraceWalk.Stuck(stuck.Found.Finding)
                    : Ignored(from, client, backend, direct, request);
            var refused = error == SocketError.ConnectionRefused;
            var fault = TraceWalk.Unanswered(backend.Endpoint, direct.Destination, direct.Port, refused,
                refused && isLocal ? ServiceChecks.Listeners(backend.Endpoint, direct.Port) : null);
            var verdict = investigator.Follow($"backends of {probe.Destination}", direct, ProbePath.InNetwork(from, backend.Endpoint));
            return refused && verdict.Cause is null or { IsBareReason: true }
                ? fault with { Evidence = fault.Evidence ?? verdict.Summary }
                : fault with { Evidence = verdict.Evidence, Remedy = verdict.RemedyOn(node.Name) ?? fault.Remedy, Loss = verdict.Loss };
        }
    }

    private TraceHop? Ignored(Endpoint from, NetworkNamespace client, Backend? backend, ProbePacket probe, byte[]? request)
    {
        var (server, name) = (new IPEndPoint(probe.Destination, probe.Port), backend?.Name ?? $"{probe.Destination}");
        if (request is null || !TraceRequest.IsIgnored(client, server, request))
            return null;
        // A firewall may pass the handshake and drop what follows.
        var verdict =
            investigator.Follow("request", probe, ProbePath.InNetwork(from, backend?.Endpoint), isPartial: true, send: (_, marked) =>
            TraceRequest.IsIgnored(client, server, request, marked.Mark) ? SendOutcome.TimedOut : SendOutcome.Answered);
        var place = $"{probe.Destination} port {Text.Number(probe.Port)}";
        if (verdict.Cause is not { IsRule: true })
            return TraceWalk.Fault("endpoint", name, $"the server accepts connections on {place}, but does not answer a request",
                $"no response within {Text.Seconds(TraceRequest.Timeout.TotalSeconds)}",
                "check the server's log, and 'overlaynet doctor' for lost packets; if it expects another request, give that with --send");
        var dropped = TraceWalk.Fault("endpoint", name, $"a connection to {place} opens, but its later packets are dropped",
            verdict.Evidence, verdict.RemedyOn(node.Name)!);
        return dropped with { Loss = verdict.Loss };
    }

    public static ProbePacket Direct(TraceDestination destination, Backend backend, ProbePacket probe)
    {
        var protocol = probe.Protocol == ProbeProtocol.Udp ? PortProtocol.Udp : PortProtocol.Tcp;
        var port = destination.Service!.Ports.FirstOrDefault(known => known.Port == probe.Port && known.Protocol == protocol);
        return probe with { Destination = destination.AddressOf(backend)!, Port = backend.PortFor(port?.Target ?? probe.Port) };
    }
}
