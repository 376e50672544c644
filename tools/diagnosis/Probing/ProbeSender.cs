using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Probing;

/// <summary>Sends probes from a namespace of this node.</summary>
internal static class ProbeSender
{
    public const int EchoBytes = 84;
    private const int MaxParallel = 64;

    // Shorter than TCP's first retransmission, so that a watched probe is one packet.
    private static readonly TimeSpan WatchedTimeout = TimeSpan.FromMilliseconds(500);

    public static IReadOnlyList<SendOutcome> SendAll(NetworkNamespace netns, IReadOnlyList<ProbePacket> probes) =>
        SideBySide.Run(probes, probe => Send(netns, probe), MaxParallel);

    /// <summary>A marked probe is sent once. Any other is repeated for a moment, until it is answered.</summary>
    /// <param name="user">Owner of a DNS query's socket.</param>
    public static SendOutcome Send(NetworkNamespace netns, ProbePacket probe, uint user = 0, int echoBytes = EchoBytes)
    {
        var outcome = SendOutcome.TimedOut;
        bool Try(TimeSpan timeout) => (outcome = Once(netns, probe, user, echoBytes, timeout)) == SendOutcome.Answered;
        _ = probe.Mark != 0 ? Try(WatchedTimeout) : Attempt.Succeeds(Try);
        return outcome;
    }

    /// <summary>Sends enough echo requests for a path that loses one in twenty to lose some of them.</summary>
    public static SendOutcome SendBurst(NetworkNamespace netns, ProbePacket probe)
    {
        // As many bytes as a loss measurement, so that a rate limit drops some of these too.
        const int count = 100, bytes = 500;
        for (var i = 0; i < count; i++)
            Once(netns, probe, 0, bytes, TimeSpan.FromMilliseconds(1));
        return SendOutcome.TimedOut;
    }

    private static SendOutcome Once(NetworkNamespace netns, ProbePacket probe, uint user, int echoBytes, TimeSpan timeout)
    {
        var (source, destination) = (probe.Source ?? NamespaceSocket.AnyLike(probe.Destination), probe.Destination);
        if (probe.Protocol == ProbeProtocol.Tcp)
            return Attempt.Once(netns, source, destination, probe.Port, timeout, probe.Mark) switch
            {
                null => SendOutcome.Answered,
                SocketError.ConnectionRefused => SendOutcome.Refused,
                SocketError.TimedOut => SendOutcome.TimedOut,
                _ => SendOutcome.Failed,
            };
        var isAnswered = probe.Protocol == ProbeProtocol.Icmp
            ? EchoProbe.Send(netns, source, destination, echoBytes, timeout, probe.Mark == 0 ? null : (ushort)probe.Mark) is not null
            : DnsProbe.Ask(netns, source, destination, ".", DnsProbe.Ns, timeout, port: probe.Port, sourcePort: probe.Mark, user: user)
                .Message is not null;
        return isAnswered ? SendOutcome.Answered : SendOutcome.TimedOut;
    }
}
