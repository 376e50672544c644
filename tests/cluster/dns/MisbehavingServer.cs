using System.Buffers.Binary;
using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Text;
using OverlayNet.Kernel;

namespace OverlayNet.ClusterTests.Dns;

/// <summary>A question as it reached a name server, with ways to answer it.</summary>
/// <param name="Message">The whole query.</param>
/// <param name="Tcp">How it came.</param>
/// <param name="Time">Which time, from 1, the name is asked for with this type.</param>
/// <param name="Since">Since the first time.</param>
public sealed record ServedQuestion(byte[] Message, bool Tcp, int Time, TimeSpan Since)
{
    private const int HeaderSize = 12;
    private const ushort A = 1, Ns = 2, Cname = 5, Soa = 6;

    /// <summary>What every name's address is.</summary>
    public static readonly byte[] Address = [203, 0, 113, 7];

    private int QuestionEnd { get; } = EndOfQuestion(Message);

    public string Name { get; } = ReadName(Message);

    public bool HasEdns => Message[11] != 0;

    public bool IsMixedCase => Name.Any(char.IsAsciiLetterUpper);

    public ushort Type => BinaryPrimitives.ReadUInt16BigEndian(Message.AsSpan(QuestionEnd - 4));

    /// <summary>The address, or that the name has no record of the type.</summary>
    public byte[] Answer() => Type == A ? Reply(0, [Record(Pointer(HeaderSize), A, Address)]) : Reply(0, [], [NoMore]);

    /// <summary>An answer from a zone whose records, and their absence, have a TTL of one second.</summary>
    /// <param name="addresses">Null: the name does not exist.</param>
    public byte[] From(IPAddress[]? addresses) => addresses is null || Type != A
        ? Reply(addresses is null ? 3 : 0, [], [With(NoMore, soa => soa[8] = 1)])
        : Reply(0, [.. addresses.Select(address => With(Record(Pointer(HeaderSize), A, address.GetAddressBytes()), one => one[9] = 1))]);

    public byte[] Error(int rcode) => Reply(rcode, []);

    public byte[] Absent() => Reply(3, [], [NoMore]);

    public byte[] Truncated(bool empty) => With(empty ? Reply(0, []) : Answer(), answer => answer[2] |= 2);

    /// <summary>"Ask there": what a server says that does not recurse.</summary>
    public byte[] Referral() => With(Reply(0, [], [Record([0], Ns, Encode("a.root-servers.example"))]), answer => answer[3] &= 0x7F);

    public byte[] Alias(string target) => Reply(0, [Record(Pointer(HeaderSize), Cname, Encode(target))]);

    /// <summary>The answer with more name servers than fit into a plain one.</summary>
    public byte[] WithSurplus() => Reply(
        0, Type == A
            ? [Record(Pointer(HeaderSize), A, Address)]
            : [], [.. Enumerable.Range(0, 20).Select(i => Record([0], Ns, Encode($"name-server-number-{i}.of-a-large.example")))]);

    public static byte[] With(byte[] answer, Action<byte[]> change)
    {
        change(answer);
        return answer;
    }

    /// <summary>The question repeated in lower case.</summary>
    public byte[] LowerCased() => With(Answer(), answer =>
    {
        for (var i = HeaderSize; i < QuestionEnd - 4; i++)
            answer[i] = (byte)char.ToLowerInvariant((char)answer[i]);
    });

    private static byte[] NoMore =>
        Record([0], Soa,
            [.. Encode("ns.example"), .. Encode("host.example"), .. Enumerable.Repeat<byte[]>([0, 0, 1, 0], 5).SelectMany(b => b)]);

    private byte[] Reply(int rcode, byte[][] answers, byte[][]? authority = null)
    {
        var header = Message[..HeaderSize];
        (header[2], header[3]) = (0x81, (byte)(0x80 | rcode));
        (header[7], header[9], header[11]) = ((byte)answers.Length, (byte)(authority?.Length ?? 0), 0);
        return [.. header, .. Message[HeaderSize..QuestionEnd], .. answers.SelectMany(r => r), .. (authority ?? []).SelectMany(r => r)];
    }

    private static byte[] Record(byte[] owner, ushort type, byte[] data) =>
        [.. owner, (byte)(type >> 8), (byte)type, 0, 1, 0, 0, 0, 60, (byte)(data.Length >> 8), (byte)data.Length, .. data];

    private static byte[] Pointer(int at) => [(byte)(0xC0 | (at >> 8)), (byte)at];

    private static byte[] Encode(string name) =>
        [.. name.Split('.').SelectMany(label => (byte[])[(byte)label.Length, .. Encoding.ASCII.GetBytes(label)]), 0];

    private static int EndOfQuestion(byte[] message)
    {
        var at = HeaderSize;
        while (message[at] != 0)
            at += message[at] + 1;
        return at + 5;
    }

    private static string ReadName(byte[] message)
    {
        var labels = new List<string>();
        for (var at = HeaderSize; message[at] != 0; at += message[at] + 1)
            labels.Add(Encoding.ASCII.GetString(message, at + 1, message[at]));
        return string.Join('.', labels);
    }
}

/// <summary>One answer, or silence, and after how long.</summary>
public readonly record struct ServedAnswer(byte[]? Message, TimeSpan After = default)
{
    public static readonly ServedAnswer Silence = new(null);

    public static implicit operator ServedAnswer(byte[] message) => new(message);
}

/// <summary>A name server in a namespace that answers as it is told to.</summary>
public sealed class MisbehavingServer : IDisposable
{
    private const int Port = 53;
    private readonly Func<ServedQuestion, ServedAnswer> _behaviour;
    private readonly ConcurrentDictionary<string, (int Times, long First)> _asked = new(StringComparer.OrdinalIgnoreCase);
    private readonly Socket? _udp;
    private readonly Socket? _tcp;

    /// <param name="netns">Where it is.</param>
    /// <param name="address">Where it listens.</param>
    /// <param name="behaviour">What it says.</param>
    /// <param name="udp">Whether it has a UDP port at all.</param>
    /// <param name="tcp">Whether it takes connections.</param>
    public MisbehavingServer(string netns, IPAddress address, Func<ServedQuestion, ServedAnswer> behaviour, bool udp = true,
        bool tcp = true)
    {
        _behaviour = behaviour;
        using var space = NamedNamespaces.OpenPinned(netns);
        if (udp)
            _udp = space.Run(() => Bound(SocketType.Dgram, ProtocolType.Udp));
        if (tcp)
            _tcp = space.Run(() => Bound(SocketType.Stream, ProtocolType.Tcp));
        if (_udp is not null)
            _ = ServeUdpAsync(_udp);
        if (_tcp is not null)
        {
            _tcp.Listen(128);
            _ = ServeTcpAsync(_tcp);
        }

        Socket Bound(SocketType type, ProtocolType protocol)
        {
            var socket = new Socket(address.AddressFamily, type, protocol);
            socket.Bind(new IPEndPoint(address, Port));
            return socket;
        }
    }

    public void Dispose()
    {
        _udp?.Dispose();
        _tcp?.Dispose();
    }

    private ServedAnswer Decide(byte[] message, bool tcp)
    {
        var question = new ServedQuestion(message, tcp, 1, TimeSpan.Zero);
        var (times, first) = _asked.AddOrUpdate($"{question.Name}/{question.Type}", (1, Stopwatch.GetTimestamp()),
            (_, before) => (before.Times + 1, before.First));
        return _behaviour(question with { Time = times, Since = Stopwatch.GetElapsedTime(first) });
    }

    private async Task ServeUdpAsync(Socket socket)
    {
        var buffer = new byte[4096];
        try
        {
            while (true)
            {
                var received = await socket.ReceiveFromAsync(buffer, SocketFlags.None, socket.LocalEndPoint!);
                _ = SendLaterAsync(Decide(buffer[..received.ReceivedBytes], tcp: false),
                    answer => socket.SendToAsync(answer, SocketFlags.None, received.RemoteEndPoint));
            }
        }
        catch (Exception e) when (e is SocketException or ObjectDisposedException)
        {
            // The test is over.
        }
    }

    private async Task ServeTcpAsync(Socket listener)
    {
        try
        {
            while (true)
                _ = ServeConnectionAsync(await listener.AcceptAsync());
        }
        catch (Exception e) when (e is SocketException or ObjectDisposedException)
        {
            // The test is over.
        }
    }

    private async Task ServeConnectionAsync(Socket connection)
    {
        try
        {
            await using var stream = new NetworkStream(connection, ownsSocket: true);
            var length = new byte[2];
            while (true)
            {
                await stream.ReadExactlyAsync(length);
                var message = new byte[BinaryPrimitives.ReadUInt16BigEndian(length)];
                await stream.ReadExactlyAsync(message);
                await SendLaterAsync(Decide(message, tcp: true),
                    answer => stream.WriteAsync((byte[])[(byte)(answer.Length >> 8), (byte)answer.Length, .. answer]).AsTask());
            }
        }
        catch (Exception e) when (e is IOException or SocketException or ObjectDisposedException)
        {
            // The client has what it wanted.
        }
    }

    private static async Task SendLaterAsync(ServedAnswer answer, Func<byte[], Task> send)
    {
        if (answer.After > TimeSpan.Zero)
            await Task.Delay(answer.After);
        try
        {
            if (answer.Message is { } message)
                await send(message);
        }
        catch (Exception e) when (e is IOException or SocketException or ObjectDisposedException)
        {
            // Whoever asked is gone.
        }
    }
}
