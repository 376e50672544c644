using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Live;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Trace;

/// <summary>
/// Sends one marked packet, and captures it at the interfaces on its path. A server sees a client that connects and leaves.
/// </summary>
/// <param name="request">The content of a UDP probe.</param>
internal sealed class ProbeShot(IReadOnlyList<CapturePoint> points, byte[]? request)
{
    private const int SnapLength = 256;
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(2);

    // For the packets that follow the outcome, such as the last ACK.
    private static readonly TimeSpan Settle = TimeSpan.FromMilliseconds(100);
    private readonly List<(DecodedPacket Packet, DecodedPacket Layer)> _seen = [];

    public TraceProbe Fire(NetworkNamespace netns, ProbePacket probe, IReadOnlyDictionary<IPAddress, string> names)
    {
        using var capture = new FixedCapture(SnapLength);
        using var stop = new CancellationTokenSource();
        foreach (var point in points)
        {
            try
            {
                capture.Open(point);
            }
            catch (Exception e) when (e is CommandFailure or KernelException)
            {
                // A point that is not there was named by the walk; the others still tell where it went.
            }
        }
        List<DecodedPacket> packets = [];
        var reader = new Thread(() => packets = capture.Run(stop.Token)) { IsBackground = true, Name = "trace capture" };
        reader.Start();
        (string Outcome, TimeSpan? Took) shot;
        try
        {
            shot = Send(netns, probe);
            Thread.Sleep(Settle);
        }
        finally
        {
            stop.Cancel();
            reader.Join();
        }
        foreach (var packet in packets)
        {
            if (packet.Layers().FirstOrDefault(layer => IsOurs(layer, probe)) is { } layer)
                _seen.Add((packet, layer));
        }
        return Report(probe, shot.Outcome, shot.Took, names);
    }

    private TraceProbe Report(ProbePacket probe, string outcome, TimeSpan? took, IReadOnlyDictionary<IPAddress, string> names)
    {
        var sightings = new List<TraceSighting>();
        foreach (var (packet, layer) in _seen)
        {
            var request = layer.Icmp?.EchoRequest ?? (layer.Tcp?.SourcePort ?? layer.Udp?.SourcePort) == probe.Mark;
            // The first time at each point and direction: what follows is the rest of the connection.
            if (!sightings.Any(known => known.Point == packet.Point && known.Request == request))
                sightings.Add(new TraceSighting
                {
                    Point = packet.Point,
                    Request = request,
                    Destination = layer.Ip!.Destination,
                    Microseconds = (packet.TimeNs - _seen[0].Packet.TimeNs) / 1000.0,
                });
        }
        return new TraceProbe
        {
            Protocol = Text.Word(probe.Protocol),
            Source = probe.Source!,
            Mark = probe.Protocol == ProbeProtocol.Icmp ? 0 : probe.Mark,
            Destination = probe.Destination,
            Port = probe.Port,
            Outcome = outcome,
            RoundTripMs = took?.TotalMilliseconds,
            Backend = sightings.Where(seen => seen.Request).Select(seen => names.GetValueOrDefault(seen.Destination))
                .LastOrDefault(name => name is not null),
            Seen = sightings,
        };
    }

    // By the mark alone, which NAT keeps.
    private static bool IsOurs(DecodedPacket layer, ProbePacket probe) => layer.Ip is not null && probe.Protocol switch
    {
        ProbeProtocol.Icmp => layer.Icmp is { } icmp && (icmp.EchoRequest || icmp.EchoReply) && icmp.Identifier == probe.Mark,
        ProbeProtocol.Tcp => layer.Tcp?.SourcePort == probe.Mark || layer.Tcp?.DestinationPort == probe.Mark,
        _ => layer.Udp?.SourcePort == probe.Mark || layer.Udp?.DestinationPort == probe.Mark,
    };

    public (string Outcome, TimeSpan? Took) Send(NetworkNamespace netns, ProbePacket probe)
    {
        var (watch, server) = (new Stopwatch(), new IPEndPoint(probe.Destination, probe.Port));
        try
        {
            if (probe.Protocol == ProbeProtocol.Icmp)
                return EchoProbe.Send(netns, probe.Source!, probe.Destination, ProbeSender.EchoBytes, Timeout, (ushort)probe.Mark)
                    is { } took
                    ? ("answered", took)
                    : ("silent", null);
            using var socket = NamespaceSocket.Open(netns, server.AddressFamily, probe.Protocol == ProbeProtocol.Tcp);
            socket.Bind(new IPEndPoint(probe.Source!, probe.Mark));
            watch.Start();
            if (BoundedConnect.To(socket, server, Timeout) is { } error)
                throw new SocketException((int)error);
            if (probe.Protocol == ProbeProtocol.Udp)
            {
                socket.ReceiveTimeout = (int)Timeout.TotalMilliseconds;
                socket.Send(request ?? [.. "overlaynet trace"u8]);
                socket.Receive(new byte[ushort.MaxValue]);
            }
            return ("answered", watch.Elapsed);
        }
        catch (SocketException e)
        {
            return e.SocketErrorCode switch
            {
                SocketError.ConnectionRefused => ("refused", watch.Elapsed),
                SocketError.TimedOut or SocketError.WouldBlock => ("silent", null),
                _ => ($"failed: {e.Message}", watch.Elapsed),
            };
        }
    }
}
