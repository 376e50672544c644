using System.Buffers.Binary;
using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Dns;
using OverlayNet.Kernel;
using OverlayNet.Tools.Capture.Decode;

namespace OverlayNet.Tools.Diagnosis.Readings;

/// <summary>What came of a query.</summary>
/// <param name="Message">Null: no answer in time.</param>
/// <param name="Problem">Why there was none.</param>
internal sealed record DnsProbeResult(DnsMessage? Message, TimeSpan Took, string? Problem)
{
    /// <summary>A resolver library takes this answer, instead of asking the next server.</summary>
    public bool IsConclusive => Message?.Rcode is "NOERROR" or "NXDOMAIN";

    /// <summary>A and AAAA records of the answer.</summary>
    public IReadOnlyList<IPAddress> Addresses =>
        [.. (Message?.Answers ?? []).Select(answer => answer.Split(' ', 2)).Where(words => words is ["A" or "AAAA", _])
            .Select(words => IPAddress.TryParse(words[1], out var address) ? address : null).OfType<IPAddress>()];
}

/// <summary>How a name server that is not ours treats the cluster's names.</summary>
internal enum ForeignServer
{
    /// <summary>It has them, or asks one that has.</summary>
    Knows,

    /// <summary>It declines: resolver libraries ask the next server at once.</summary>
    Passes,

    /// <summary>It says that there is no such name, which is believed, or nothing, which is waited for.</summary>
    Misleads,
}

/// <summary>One DNS query inside a namespace (RFC 1035), by UDP or TCP.</summary>
internal static class DnsProbe
{
    public const ushort A = 1, Aaaa = 28, Ns = 2, Txt = 16;

    /// <summary>Asked in class CH. A server answers or refuses it without forwarding.</summary>
    public const string Version = "version.bind";
    private const int Port = 53;

    /// <param name="source">Null: whatever the kernel chooses.</param>
    /// <exception cref="FormatException">The name is none.</exception>
    public static DnsProbeResult Ask(NetworkNamespace netns, IPAddress? source, IPAddress server, string name, ushort type,
        TimeSpan timeout, bool tcp = false, int port = Port, int sourcePort = 0, uint user = 0)
    {
        var query = Query(name, type, out var id);
        var watch = Stopwatch.StartNew();
        try
        {
            using var socket = NamespaceSocket.Open(netns, server.AddressFamily, tcp, user);
            if (source is not null)
                socket.Bind(new IPEndPoint(source, sourcePort));
            if (BoundedConnect.To(socket, new IPEndPoint(server, port), timeout) is { } error)
                throw new SocketException((int)error);
            socket.ReceiveTimeout = Math.Max(1, (int)(timeout - watch.Elapsed).TotalMilliseconds);
            var framed = new byte[2 + query.Length];
            BinaryPrimitives.WriteUInt16BigEndian(framed, (ushort)query.Length);
            query.CopyTo(framed, 2);
            socket.Send(tcp ? framed : query);
            var buffer = new byte[ushort.MaxValue];
            while (watch.Elapsed < timeout)
            {
                var length = tcp ? ReceiveFramed(socket, buffer) : socket.Receive(buffer);
                if (length == 0)
                    return new DnsProbeResult(null, watch.Elapsed, "the connection was closed without an answer");
                if (DnsDecoder.Decode(buffer.AsSpan(0, length)) is { Response: true } message && message.Id == id)
                    return new DnsProbeResult(message, watch.Elapsed, null);
            }
            return new DnsProbeResult(null, watch.Elapsed, "the query timed out");
        }
        catch (SocketException e)
        {
            return new DnsProbeResult(null, watch.Elapsed, e.SocketErrorCode switch
            {
                SocketError.TimedOut or SocketError.WouldBlock => "the query timed out",
                SocketError.ConnectionRefused => "connection refused",
                SocketError.NetworkUnreachable or SocketError.HostUnreachable => "no route to the server",
                _ => e.Message,
            });
        }
    }

    /// <summary>What clients get from a name server that is not ours for the cluster's own domain.</summary>
    public static ForeignServer AskForeignServer(NetworkNamespace netns, IPAddress server, string clusterDomain) =>
        Ask(netns, null, server, clusterDomain, Ns, TimeSpan.FromSeconds(1)).Message?.Rcode switch
        {
            "NOERROR" => ForeignServer.Knows,
            "REFUSED" or "SERVFAIL" or "NOTIMP" => ForeignServer.Passes,
            _ => ForeignServer.Misleads,
        };

    /// <summary>Repeats a query that got no answer, as clients do: a busy machine may lose one, and a daemon may be restarting.</summary>
    public static DnsProbeResult AskTwice(Func<TimeSpan, DnsProbeResult> ask) =>
        ask(TimeSpan.FromMilliseconds(500)) is { Message: not null } answer ? answer : ask(TimeSpan.FromSeconds(1));

    public static bool IsName(string name)
    {
        var length = 0;
        return DnsName.TryAppend(name.AsSpan(), stackalloc byte[DnsLimits.NameLength], ref length);
    }

    /// <summary>Over TCP, the length and the message may arrive in several segments.</summary>
    /// <returns>The message's length; 0: the connection was closed.</returns>
    private static int ReceiveFramed(Socket socket, byte[] buffer)
    {
        return Fill(2) && BinaryPrimitives.ReadUInt16BigEndian(buffer) is var length && Fill(length) ? length : 0;

        bool Fill(int wanted)
        {
            var filled = 0;
            while (filled < wanted && socket.Receive(buffer.AsSpan(filled..wanted)) is > 0 and var received)
                filled += received;
            return filled == wanted;
        }
    }

    private static byte[] Query(string name, ushort type, out ushort id)
    {
        Span<byte> wire = stackalloc byte[DnsLimits.NameLength];
        var length = 0;
        if (name != "." && !DnsName.TryAppend(name.AsSpan(), wire, ref length))
            throw new FormatException($"'{name}' is not a valid DNS name");
        wire[length++] = 0;
        id = (ushort)Random.Shared.Next(1 << 16);
        var query = new byte[Header.Size + length + 4];
        BinaryPrimitives.WriteUInt16BigEndian(query, id);
        // Recursion desired; one question.
        query[2] = 1;
        query[5] = 1;
        wire[..length].CopyTo(query.AsSpan(Header.Size));
        BinaryPrimitives.WriteUInt16BigEndian(query.AsSpan(Header.Size + length), type);
        query[^1] = (byte)((name, type) == (Version, Txt) ? 3 : 1);
        return query;
    }
}
