using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;

namespace OverlayNet.Dns.Server;

/// <summary>Sends queries to the servers of a client's resolver, one after the other as a C library does.</summary>
/// <param name="reopen">Opens another socket to the same resolver.</param>
/// <param name="total">The time for all servers. The first gets two thirds, because it may have names that the others lack.</param>
internal sealed class RelayExchange(ClientResolver resolver, Func<SocketType, Task<ClientResolver?>> reopen, TimeSpan total,
    TimeProvider time)
{
    /// <summary>Whether a server has failed to answer, so that another may do better.</summary>
    public static bool IsError(byte[] answer) =>
        answer.Length < Header.Size || (Rcode)new MessageReader(answer).Rcode is Rcode.ServFail or Rcode.Refused or Rcode.NotImp;

    /// <returns>The first answer that is no error, or the last server's.</returns>
    /// <exception cref="SocketException">The last server cannot be reached.</exception>
    /// <exception cref="IOException">It has closed the connection, or the resolver is gone.</exception>
    public async Task<byte[]> AskAsync(byte[] query, SocketType type, CancellationToken cancellation)
    {
        foreach (var (index, server) in resolver.Servers.SkipLast(1).Index())
        {
            using var timeout = new CancellationTokenSource(index == 0 ? total * 2 / 3 : total / 6, time);
            using var attempt = CancellationTokenSource.CreateLinkedTokenSource(cancellation, timeout.Token);
            try
            {
                if (await AskOneAsync(server, query, type, attempt.Token) is var answer && !IsError(answer))
                    return answer;
            }
            catch (Exception e) when (e is SocketException or IOException or OperationCanceledException
                && !cancellation.IsCancellationRequested)
            {
                // The next server may answer.
            }
        }

        return await AskOneAsync(resolver.Servers[^1], query, type, cancellation);
    }

    private async Task<byte[]> AskOneAsync(IPEndPoint server, byte[] query, SocketType type, CancellationToken cancellation)
    {
        // A stream cannot be connected twice, and a datagram socket may still hold an earlier server's reply.
        var isReusable = resolver.Socket!.SocketType == type && server == resolver.Servers[0];
        using var opened = isReusable ? null : (await reopen(type))?.Socket ?? throw new IOException("the container is gone");
        var socket = opened ?? resolver.Socket;
        if (resolver.LoopbackSource is { } source && IPAddress.IsLoopback(server.Address) && !socket.IsBound)
            socket.Bind(new IPEndPoint(source, 0));
        return await (type == SocketType.Stream
            ? ExchangeStreamAsync(socket, server, query, cancellation)
            : ExchangeAsync(socket, server, query, cancellation));
    }

    private static async Task<byte[]> ExchangeAsync(Socket socket, IPEndPoint server, byte[] query, CancellationToken cancellation)
    {
        socket.Connect(server);
        await socket.SendAsync(query, cancellation);
        // Learn the size first, so that a waiting query holds no buffer.
        await socket.ReceiveAsync(new byte[1], SocketFlags.Peek, cancellation);
        var answer = new byte[socket.Available];
        await socket.ReceiveAsync(answer, cancellation);
        return answer;
    }

    private static async Task<byte[]> ExchangeStreamAsync(Socket socket, IPEndPoint server, byte[] query, CancellationToken cancellation)
    {
        await socket.ConnectAsync(server, cancellation);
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
