using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>
/// Finds hung servers on other nodes without sending them any data. Most servers close a connection when the client has. If one does
/// not, its node looks at the accept queue.
/// </summary>
internal static class RemoteServerChecks
{
    private static readonly DoctorCheck Check = DoctorChecks.BackendStuck;
    private static readonly TimeSpan Timeout = TimeSpan.FromMilliseconds(400);

    // A busy server has a queue too, so the repeated probe waits longer for its turn.
    private static readonly TimeSpan QueueTimeout = TimeSpan.FromSeconds(2);

    /// <param name="backends">Those that have accepted a connection.</param>
    public static IReadOnlyList<(Service Service, Diagnosed Found)> Run(CheckupInput input, IEnumerable<BackendAttempt> backends) =>
    [
        .. SideBySide.Run([.. backends.Where(one => one.Node?.Length > 0)],
            backend => Examine(input, backend), ServiceChecks.AtOnce).OfType<(Service, Diagnosed)>(),
    ];

    private static (Service, Diagnosed)? Examine(CheckupInput input, BackendAttempt backend)
    {
        var view = input.Networks.First(one => one.Network.Id == backend.Service.NetworkId);
        var probe = new ProbePacket(ProbeProtocol.Tcp, view.SourceFor(backend.Address), backend.Address, backend.Port);
        using var netns = NamedNamespaces.OpenPinned(view.Netns);
        if (HalfClose(netns, probe) != SendOutcome.TimedOut)
            return null;
        var verdict = input.Probes.Follow(Check.Id, probe, ProbePath.InNetwork(view.Own!, backend.Endpoint), HalfClose, isPartial: true);
        return verdict.Cause is not { IsBacklog: true } ? null
            : (backend.Service, ServerChecks.Finding(backend, verdict.Summary, verdict.RemedyOn(input.Node.Name)!));
    }

    private static SendOutcome HalfClose(NetworkNamespace netns, ProbePacket probe)
    {
        using var socket = NamespaceSocket.Open(netns, probe.Destination.AddressFamily, tcp: true);
        try
        {
            socket.Bind(new IPEndPoint(probe.Source!, probe.Mark));
            if (BoundedConnect.To(socket, new IPEndPoint(probe.Destination, probe.Port), Timeout) is { } error)
                return error == SocketError.TimedOut ? SendOutcome.TimedOut : SendOutcome.Failed;
            socket.Shutdown(SocketShutdown.Send);
            return socket.Poll(probe.Mark == 0 ? Timeout : QueueTimeout, SelectMode.SelectRead) ? SendOutcome.Answered
                : SendOutcome.TimedOut;
        }
        catch (SocketException)
        {
            return SendOutcome.Failed;
        }
    }
}
