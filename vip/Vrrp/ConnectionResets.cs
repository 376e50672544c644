using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;
using OverlayNet.Kernel.Netlink;
using Connection = (System.Net.IPEndPoint Server, System.Net.IPEndPoint Client);

namespace OverlayNet.Vip.Vrrp;

/// <summary>
/// Ends the TCP connections to floating addresses that this host gives up. The next holder resets only the clients that send something.
/// A client accepts a reset only with the exact sequence number (RFC 5961), which conntrack does not tell. So each server gets an ACK
/// outside its window, and its answer, which has the number, is read as it leaves the host. Nothing is left behind in the kernel.
/// </summary>
internal sealed class ConnectionResets : IDisposable
{
    private const string Name = "connection resets";

    // The addresses wait for each step, so connections beyond what it can handle are left to the next holder.
    private static readonly TimeSpan MaxStepTime = TimeSpan.FromMilliseconds(250), AnswerTimeout = TimeSpan.FromMilliseconds(100);
    private readonly HashSet<IPAddress> _addresses;
    private readonly SegmentSocket _socket;
    private readonly HashSet<Connection> _unanswered = [];

    // The server's last segment of each connection that it has not closed.
    private readonly Dictionary<Connection, TcpSegment> _open = [];

    /// <exception cref="SocketException">The kernel refused.</exception>
    internal ConnectionResets(IEnumerable<IPAddress> addresses)
    {
        _addresses = [.. addresses];
        _socket = new SegmentSocket(_addresses, VrrpSocket.PacketPriority);
    }

    /// <summary>Learns the sequence numbers, and resets the servers. Call it while the host still has the addresses.</summary>
    internal void ResetServers()
    {
        var connections = ListInTime();
        _unanswered.UnionWith(connections);
        foreach (var (server, client) in InTime(connections))
            _socket.TrySend(new TcpSegment(client, server, TcpControls.Ack, 0, 0));
        var deadline = BootClock.Now + AnswerTimeout;
        while (_unanswered.Count > 0 && deadline - BootClock.Now is { Ticks: > 0 } rest)
            Read(rest);
        foreach (var last in InTime(_open.Values))
            _socket.TrySend(new TcpSegment(last.Destination, last.Source, TcpControls.Reset, last.Acknowledged, 0));
    }

    /// <summary>Call it when the addresses are gone, or a client would reconnect to this host.</summary>
    /// <returns>How many were reset.</returns>
    internal int ResetClients()
    {
        var deadline = BootClock.Now + AnswerTimeout;
        while (BootClock.Now < deadline && Read(TimeSpan.Zero))
        {
            // These have connected, or got more data, in the meantime.
        }
        return InTime(_open.Values).Count(last =>
            _socket.TrySend(last with { Controls = TcpControls.Reset | TcpControls.Ack, Sequence = last.End }));
    }

    /// <summary>Returns at once, so that the next holder does not wait for it.</summary>
    public void Dispose() => Supervisor.Begin(Name, "", () => Task.Run(_socket.Dispose));

    private static IEnumerable<T> InTime<T>(IEnumerable<T> items)
    {
        var deadline = BootClock.Now + MaxStepTime;
        return items.TakeWhile(_ => BootClock.Now < deadline);
    }

    /// <returns>False: nothing has left the host in time.</returns>
    private bool Read(TimeSpan timeout)
    {
        var isThere = _socket.TryReceive(timeout, out var segment);
        if (segment is null)
            return isThere;
        Connection connection = (segment.Source, segment.Destination);
        _unanswered.Remove(connection);
        // The client has been told, and a reset could cost it data that it has not read yet.
        if ((segment.Controls & (TcpControls.Fin | TcpControls.Reset)) != 0)
            _open.Remove(connection);
        else if (segment.Controls.HasFlag(TcpControls.Ack))
            _open[connection] = segment;
        return true;
    }

    /// <summary>On a thread of its own, which inherits the namespace: reading a large table cannot be interrupted.</summary>
    private List<Connection> ListInTime()
    {
        List<Connection> listed = [];
        var thread = Supervisor.Thread(Name, () => listed = [.. Try(Translated).Union(Try(OfOwnPrograms))], () => true);
        thread.Start();
        return thread.Join(MaxStepTime) ? listed : [];
    }

    /// <summary>A kernel may lack either way of listing.</summary>
    private static List<Connection> Try(Func<IEnumerable<Connection>> list)
    {
        try
        {
            return [.. list()];
        }
        catch (KernelException)
        {
            return [];
        }
    }

    private IEnumerable<Connection> Translated()
    {
        using var conntrack = Conntrack.Open();
        var live = conntrack.List().FindAll(flow => flow is { Original.Protocol: VipPort.Tcp, HasReply: true, IsLive: true });
        var flows = live.FindAll(flow => _addresses.Contains(flow.Original.Destination));
        // Conntrack would not translate the ACK, and a firewall might drop it as invalid.
        // A connection to an external backend crosses this host a second time, from the balancer.
        var balancers = flows.Select(flow => flow.Reply.Source).ToHashSet();
        conntrack.AcceptAnyWindow([.. flows.Union(live.Where(flow => balancers.Contains(flow.Original.Source)))]);
        return flows.Select(flow => flow.Original)
            .Select(one => (new IPEndPoint(one.Destination, one.DestinationPort), new IPEndPoint(one.Source, one.SourcePort)));
    }

    private IEnumerable<Connection> OfOwnPrograms()
    {
        using var netlink = NetlinkSocket.Open(NetlinkProtocol.SockDiag);
        return
        [
            .. from socket in SockDiag.DumpFamilies(netlink, VipPort.Tcp)
               where socket.CarriesData && _addresses.Contains(socket.Local.Address.Unmapped())
               select (Unmapped(socket.Local), Unmapped(socket.Remote)),
        ];

        static IPEndPoint Unmapped(IPEndPoint end) => new(end.Address.Unmapped(), end.Port);
    }
}
