using System.Buffers.Binary;
using System.Net.Sockets;
using OverlayNet.Dns.Answer;

namespace OverlayNet.Dns.Server;

/// <summary>
/// Passes a redirected query, unchanged, to the resolver that the client meant to ask. Answers are never cached or shared: they depend
/// on the client's other networks and its own upstream servers.
/// </summary>
internal sealed class QueryRelay(DnsServerOptions options, TimeProvider time)
{
    /// <summary>The TTL that Docker gives its own records, as opposed to those it forwards (libnetwork/resolver.go, respTTL).</summary>
    private const uint DockerTtl = 600;

    // Docker answers its own names at once. Waiting longer only waits for its upstream servers, and this server has an answer already.
    private static readonly TimeSpan NodeTimeout = TimeSpan.FromMilliseconds(500), LabelTimeout = TimeSpan.FromSeconds(2);

    /// <returns>The answer for the client, if any. Without one, the server fails the query or else handles it like any other.</returns>
    public async Task<(byte[]? Answer, bool Failed)> AskAsync(OpenClientResolver open, byte[] query, bool tcp, ClientAddress client,
        WithheldAnswer withheld)
    {
        if (await open(client.ToIPAddress(), tcp ? SocketType.Stream : SocketType.Dgram) is not { } resolver)
            return (null, false);
        using var socket = resolver.Socket;
        if (withheld == WithheldAnswer.Node && !resolver.HasOtherNetworks)
            return (null, false);
        using var timeout = new CancellationTokenSource(withheld switch
        {
            WithheldAnswer.Node => NodeTimeout,
            WithheldAnswer.UnknownLabel when !resolver.HasOwnUpstreams => LabelTimeout,
            _ => options.ForwardTotal,
        }, time);
        try
        {
            await socket.ConnectAsync(resolver.Server, timeout.Token);
            var answer = await (tcp ? ExchangeStreamAsync(socket, query, timeout.Token) : ExchangeAsync(socket, query, timeout.Token));
            return answer.Length >= Header.Size && Replaces(answer, withheld) ? (answer, false) : (null, withheld == WithheldAnswer.None);
        }
        catch (OperationCanceledException)
        {
            return (null, withheld == WithheldAnswer.None);
        }
        catch (Exception e) when (e is SocketException or IOException)
        {
            // dockerd is not running, and its containers are.
            return (null, resolver.HasOwnUpstreams);
        }
    }

    private static bool Replaces(byte[] answer, WithheldAnswer withheld)
    {
        var reader = new MessageReader(answer);
        return withheld switch
        {
            // This server's NXDOMAIN has a short TTL, because the name may become a cluster name at any time.
            WithheldAnswer.UnknownLabel => reader.Rcode == (int)Rcode.NoError,
            WithheldAnswer.Node => reader.Count(Header.AnCount) > 0
                && reader.TryReadQuestion(stackalloc byte[Limits.NameLength], out _, out _, out _)
                && reader.TryReadRecord(out var record) && record.Ttl == DockerTtl,
            _ => true,
        };
    }

    private static async Task<byte[]> ExchangeAsync(Socket socket, byte[] query, CancellationToken cancellation)
    {
        await socket.SendAsync(query, cancellation);
        // Learn the size first, so that a waiting query holds no buffer.
        await socket.ReceiveAsync(new byte[1], SocketFlags.Peek, cancellation);
        var answer = new byte[socket.Available];
        await socket.ReceiveAsync(answer, cancellation);
        return answer;
    }

    private static async Task<byte[]> ExchangeStreamAsync(Socket socket, byte[] query, CancellationToken cancellation)
    {
        await using var stream = new NetworkStream(socket);
        var length = new byte[sizeof(ushort)];
        BinaryPrimitives.WriteUInt16BigEndian(length, (ushort)query.Length);
        await stream.WriteAsync((byte[])[.. length, .. query], cancellation);
        await stream.ReadExactlyAsync(length, cancellation);
        var answer = new byte[BinaryPrimitives.ReadUInt16BigEndian(length)];
        await stream.ReadExactlyAsync(answer, cancellation);
        return answer;
    }
}
