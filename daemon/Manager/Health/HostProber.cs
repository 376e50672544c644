using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Health;

/// <summary>Probes the hosts of nodes in the background, and counts the failures in a row. Not thread-safe.</summary>
/// <param name="answers">Runs one probe; see <see cref="AnswersAsync"/>.</param>
internal sealed class HostProber(Func<Node, CancellationToken, Task<bool>> answers, TimeProvider time)
{
    private const int MaxFailures = 3, IpProtoTcp = 6, TcpQuickAck = 12;

    // Also the timeout of a probe, which lets TCP repeat its SYN once.
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1.25);
    private Dictionary<string, Probe> _probes = [];

    /// <summary>Starts the probes that are due, and forgets all other nodes.</summary>
    /// <returns>The ids of the nodes whose hosts do not answer.</returns>
    public HashSet<string> Update(IEnumerable<Node> nodes, CancellationToken stop)
    {
        _probes = nodes.ToDictionary(node => node.Id, node => _probes.GetValueOrDefault(node.Id) switch
        {
            { } last when !last.Answer.IsCompleted || time.GetElapsedTime(last.StartedAt) < Interval => last,
            var last => new Probe(answers(node, stop), time.GetTimestamp(), last?.Failures ?? 0),
        });
        return [.. _probes.Where(probe => probe.Value.Failures >= MaxFailures).Select(probe => probe.Key)];
    }

    /// <summary>A live host's kernel accepts or refuses a connection, whether the daemon runs or not.</summary>
    /// <returns>False only for a timeout or "host unreachable". Other errors may be this host's own.</returns>
    public static async Task<bool> AnswersAsync(IPAddress address, int port, CancellationToken stop)
    {
        using var timeout = stop.WithTimeout(Interval);
        try
        {
            // A reset takes the place of the handshake's last ACK. Otherwise the probes would fill a frozen daemon's accept queue,
            // and its kernel would stop answering.
            using var socket = new Socket(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp) { LingerState = new(true, 0) };
            socket.SetRawSocketOption(IpProtoTcp, TcpQuickAck, BitConverter.GetBytes(0));
            await socket.ConnectAsync(address, port, timeout.Token);
            return true;
        }
        catch (Exception e) when (e is SocketException or OperationCanceledException)
        {
            return e is SocketException { SocketErrorCode: not SocketError.HostUnreachable };
        }
    }

    private sealed record Probe(Task<bool> Answer, long StartedAt, int EarlierFailures)
    {
        public int Failures => !Answer.IsCompleted ? EarlierFailures : Answer.Result ? 0 : EarlierFailures + 1;
    }
}
