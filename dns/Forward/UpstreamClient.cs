using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;

namespace OverlayNet.Dns.Forward;

/// <summary>
/// Carries questions to servers. Each UDP question has a connected socket of its own on a port the kernel draws at
/// random, an unguessable id and, as a rule, random letter case; what does not match all of these is ignored (RFC 5452 §9).
/// </summary>
internal sealed class UpstreamClient(TimeProvider time, Func<AddressFamily, SocketType, Socket>? open)
{
    /// <summary>Mismatching answers after which UDP is given up for TCP.</summary>
    private const int MaxMismatches = 8;

    private long _mismatches;

    /// <summary>Answers that were ignored because port, id or question did not match.</summary>
    public long Mismatches => Interlocked.Read(ref _mismatches);

    /// <summary>A socket for one question over UDP.</summary>
    /// <exception cref="SocketException">There is no way to the server.</exception>
    public UdpQuestion OpenUdp(IPEndPoint upstream, UpstreamQuery query, QuestionForm form)
    {
        var socket = Open(upstream, SocketType.Dgram);
        try
        {
            socket.Connect(upstream);
            return new UdpQuestion(socket, query.Encode(form), time);
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    /// <summary>Waits for the one reply that ends a question over UDP.</summary>
    /// <exception cref="OperationCanceledException">It was stopped.</exception>
    /// <exception cref="SocketException">The server's host refuses.</exception>
    public async Task<ServerReply> ReceiveUdpAsync(UdpQuestion question, UpstreamQuery query, string source, CancellationToken stop)
    {
        var message = question.Message;
        var mixed = !message.AsSpan(Header.Size, query.Name.Length).SequenceEqual(query.Name);
        var buffer = new byte[4096];
        for (var mismatches = 0; mismatches < MaxMismatches; mismatches++)
        {
            var length = await question.Socket.ReceiveAsync(buffer, SocketFlags.None, stop);
            if (Matches(message, buffer, length, exactCase: true))
            {
                RestoreCase(buffer.AsSpan(0, length), message.AsSpan(Header.Size, query.Name.Length), query.Name);
                return Read(buffer.AsSpan(0, length), query, source, mixed);
            }

            if (ErrorWithoutQuestion(message, buffer.AsSpan(0, length)) is { } error)
                return new(ReplyKind.Answer, error, mixed);
            Interlocked.Increment(ref _mismatches);
            if (Matches(message, buffer, length, exactCase: false))
                return Read(buffer.AsSpan(0, length), query, source, mixed) with { Kind = ReplyKind.WrongCase };
        }

        return new(ReplyKind.Guesses, null, mixed);
    }

    /// <exception cref="OperationCanceledException">It was stopped.</exception>
    /// <exception cref="SocketException">The server does not take connections.</exception>
    /// <exception cref="IOException">It ended the connection.</exception>
    public async Task<ServerReply> AskTcpAsync(IPEndPoint upstream, UpstreamQuery query, QuestionForm form, CancellationToken stop)
    {
        var message = query.Encode(form);
        using var socket = Open(upstream, SocketType.Stream);
        await socket.ConnectAsync(upstream, stop);
        var framed = new byte[message.Length + 2];
        BinaryPrimitives.WriteUInt16BigEndian(framed, (ushort)message.Length);
        message.CopyTo(framed, 2);
        using var stream = new NetworkStream(socket, ownsSocket: false);
        await stream.WriteAsync(framed, stop);
        var length = new byte[2];
        await stream.ReadExactlyAsync(length, stop);
        var answer = new byte[BinaryPrimitives.ReadUInt16BigEndian(length)];
        await stream.ReadExactlyAsync(answer, stop);
        if (ErrorWithoutQuestion(message, answer) is { } error)
            return new(ReplyKind.Answer, error, WasMixed: false);
        return Matches(message, answer, answer.Length, exactCase: false)
            ? Read(answer, query, upstream.ToString(), mixed: false)
            : new(ReplyKind.Malformed, null, WasMixed: false);
    }

    /// <summary>Undoes the random letter case in the question and its copies, which names in record data may point to.</summary>
    private static void RestoreCase(Span<byte> answer, ReadOnlySpan<byte> sent, ReadOnlySpan<byte> name)
    {
        for (int at; (at = answer.IndexOf(sent)) >= 0; answer = answer[(at + sent.Length)..])
            name.CopyTo(answer[at..]);
    }

    private static ServerReply Read(ReadOnlySpan<byte> message, UpstreamQuery query, string source, bool mixed)
    {
        var truncated = (message[Header.Flags1] & Header.Tc) != 0;
        if (new AnswerSanitizer().TryRun(message, query.Name, query.Type, query.DnssecOk, source, out var answer))
            return new(truncated ? ReplyKind.Truncated : ReplyKind.Answer, answer, mixed);
        return new(truncated ? ReplyKind.Truncated : ReplyKind.Malformed, null, mixed);
    }

    /// <summary>Whether the server replies at all to version.bind in class CH, which it answers or refuses without forwarding.</summary>
    public async Task<bool> IsRunningAsync(IPEndPoint upstream, TimeSpan timeout, CancellationToken cancel)
    {
        const byte chaos = 3;
        byte[] query = [0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, .. DnsName.Encode("version.bind"), 0, (byte)RrType.TXT, 0, chaos];
        using var expiry = new CancellationTokenSource(timeout, time);
        using var ends = CancellationTokenSource.CreateLinkedTokenSource(cancel, expiry.Token);
        try
        {
            using var socket = Open(upstream, SocketType.Dgram);
            await socket.ConnectAsync(upstream, ends.Token);
            await socket.SendAsync(query, ends.Token);
            return await socket.ReceiveAsync(new byte[DnsLimits.PlainUdp], ends.Token) >= Header.Size;
        }
        catch (Exception e) when (e is SocketException or OperationCanceledException)
        {
            return false;
        }
    }

    private Socket Open(IPEndPoint upstream, SocketType type) =>
        open?.Invoke(upstream.AddressFamily, type)
        ?? new Socket(upstream.AddressFamily, type, type == SocketType.Dgram ? ProtocolType.Udp : ProtocolType.Tcp);

    /// <summary>
    /// Servers that know no EDNS may leave the question out of their FORMERR (RFC 6891 §7). Id and port are all that can be
    /// compared then, and nothing but the code is taken.
    /// </summary>
    private static ForwardedAnswer? ErrorWithoutQuestion(ReadOnlySpan<byte> query, ReadOnlySpan<byte> answer)
    {
        if (answer.Length < Header.Size || answer.Length >= QuestionEnd(query) || !answer[..2].SequenceEqual(query[..2])
            || (answer[Header.Flags1] & (Header.Qr | Header.OpcodeMask)) != Header.Qr)
            return null;
        var rcode = (Rcode)(answer[Header.Flags2] & Header.RcodeMask);
        return rcode is Rcode.FormErr or Rcode.NotImp or Rcode.ServFail or Rcode.Refused ? ForwardedAnswer.Failure(rcode) : null;
    }

    /// <summary>Where the question of a message of ours ends.</summary>
    private static int QuestionEnd(ReadOnlySpan<byte> query)
    {
        var at = Header.Size;
        while (query[at] != 0)
            at += query[at] + 1;
        return at + 5;
    }

    /// <summary>Id, QR, opcode and the whole question.</summary>
    internal static bool Matches(ReadOnlySpan<byte> query, ReadOnlySpan<byte> answer, int length, bool exactCase)
    {
        var questionEnd = QuestionEnd(query);
        if (length < questionEnd
            || answer[0] != query[0] || answer[1] != query[1]
            || (answer[Header.Flags1] & (Header.Qr | Header.OpcodeMask)) != Header.Qr
            || answer[Header.QdCount] != 0 || answer[Header.QdCount + 1] != 1)
            return false;
        var asked = query[Header.Size..questionEnd];
        var answered = answer[Header.Size..questionEnd];
        if (exactCase)
            return asked.SequenceEqual(answered);
        // Type and class lie behind the name and are compared as they are.
        for (var i = 0; i < asked.Length; i++)
        {
            var same = i < asked.Length - 4 ? DnsName.ToLower(asked[i]) == DnsName.ToLower(answered[i]) : asked[i] == answered[i];
            if (!same)
                return false;
        }

        return true;
    }
}
