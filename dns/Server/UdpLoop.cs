using System.Collections.Concurrent;
using System.Runtime.InteropServices;
using OverlayNet.Dns.Answer;
using OverlayNet.Dns.Interop;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Dns.Server;

/// <summary>
/// One thread that answers the UDP queries of any number of sockets: epoll, a batch of queries by recvmmsg, answers
/// written in place, the batch back by sendmmsg. Nothing on this path allocates or waits; what must wait is copied
/// out to <see cref="IForwardSink"/>.
/// </summary>
internal sealed unsafe class UdpLoop : IDisposable
{
    private const string Name = "dns-udp";
    private const int Batch = 64;
    // An odd number of cache lines, so that the starts of the buffers do not all fall on the same few cache sets.
    private const int BufferSize = 131 * 64;
    private const int MaxQuery = 1472;
    private const int AddressSize = 32, PortAt = 2;
    private const int MaxEvents = 64;

    // A socket may take this many batches in a row before the others get their turn.
    private const int MaxRounds = 4;
    private const int BusyBatch = 2;

    // A thread with one socket waits in recvmmsg itself, which saves a system call per batch. Commands end the wait by
    // a datagram to the socket; should that not arrive (no loopback in the namespace), after this time.
    private static readonly TimeSpan CommandLatency = TimeSpan.FromMilliseconds(100);

    private readonly QueryProcessor _processor;
    private readonly RateLimiter _limiter;
    private readonly IForwardSink _forward;
    private readonly KernelLearner? _kernel;
    private readonly TimeProvider _time;
    private readonly Thread _thread;
    private readonly int _epoll;
    private readonly int _wake;
    private readonly ConcurrentQueue<Action> _commands = new();
    private readonly List<ListenerSocket?> _sockets = [];
    private volatile ListenerSocket? _only;
    private bool _stop;

    private readonly void* _memory;
    private readonly Libc.SeveralMessages* _receive;
    private readonly Libc.IoVector* _vectors;
    private readonly byte* _addresses;
    private readonly byte* _buffers;
    private readonly AnswerBatch _answers = new(Batch);
    private BatchPacer _pacer;

    // How many messages' fields the last receive wrote.
    private int _written;

    public UdpLoop(int number, QueryProcessor processor, RateLimiter limiter, IForwardSink forward, TimeProvider time,
        KernelLearner? kernel)
    {
        _processor = processor;
        _limiter = limiter;
        _forward = forward;
        _kernel = kernel;
        _time = time;
        _pacer = new BatchPacer(time.TimestampFrequency);
        _epoll = SocketCalls.EpollCreate();
        _wake = SocketCalls.EventFd();
        if (_epoll < 0 || _wake < 0)
            throw new InvalidOperationException(
                "Cannot create an epoll instance or eventfd: " + SocketCalls.Describe(Math.Min(_epoll, _wake)));
        SocketCalls.EpollAdd(_epoll, _wake, Libc.EPOLLIN, ulong.MaxValue);

        const int PerMessage = 64 + 16 + AddressSize + BufferSize;
        _memory = NativeMemory.AlignedAlloc(Batch * PerMessage, 64);
        // Most of the buffers' pages are never touched.
        NativeMemory.Clear(_memory, Batch * (PerMessage - BufferSize));
        _receive = (Libc.SeveralMessages*)_memory;
        _vectors = (Libc.IoVector*)(_receive + Batch);
        _addresses = (byte*)(_vectors + Batch);
        _buffers = _addresses + Batch * AddressSize;
        for (var i = 0; i < Batch; i++)
        {
            _vectors[i].Base = _buffers + i * BufferSize;
            _vectors[i].Length = MaxQuery;
            _receive[i].Header.Name = _addresses + i * AddressSize;
            _receive[i].Header.NameLength = AddressSize;
            _receive[i].Header.Vectors = _vectors + i;
            _receive[i].Header.VectorCount = 1;
        }

        _thread = Supervisor.Thread($"{Name}-{number}", Run, () => _stop);
        _thread.Start();
    }

    public DnsCounters Counters => _processor.Counters;

    public void Add(ListenerSocket socket) => Execute(() =>
    {
        var index = _sockets.IndexOf(null);
        if (index < 0)
        {
            index = _sockets.Count;
            _sockets.Add(null);
        }

        var result = SocketCalls.EpollAdd(_epoll, socket.Fd, Libc.EPOLLIN, (ulong)index);
        if (result < 0)
            throw new InvalidOperationException($"Cannot add DNS socket {socket.Fd} to epoll: {SocketCalls.Describe(result)}");
        _sockets[index] = socket;
    });

    /// <summary>Returns when the thread no longer uses the socket.</summary>
    public void Remove(ListenerSocket socket) => Execute(() =>
    {
        var index = _sockets.IndexOf(socket);
        if (index < 0)
            return;
        SocketCalls.EpollRemove(_epoll, socket.Fd);
        _sockets[index] = null;
    });

    public void Dispose()
    {
        if (_stop)
            return;
        Execute(() => _stop = true);
        _thread.Join();
        SocketCalls.Close(_epoll);
        SocketCalls.Close(_wake);
        NativeMemory.AlignedFree(_memory);
        _answers.Dispose();
    }

    private void Execute(Action command)
    {
        var done = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        _commands.Enqueue(() =>
        {
            try
            {
                command();
                done.SetResult();
            }
            catch (Exception error)
            {
                done.SetException(error);
            }
        });
        SocketCalls.Signal(_wake);
        if (_only is { } only)
            SocketCalls.Poke(only.Fd);
        done.Task.GetAwaiter().GetResult();
    }

    private void Run()
    {
        var raw = stackalloc byte[MaxEvents * 16];
        Span<SocketCalls.EpollEvent> events = stackalloc SocketCalls.EpollEvent[MaxEvents];
        SocketCalls.SetTimerSlack();
        while (!_stop)
        {
            if (_only is { } only)
            {
                Serve(only, wait: true);
                if (!_commands.IsEmpty)
                    RunCommands();
                continue;
            }

            var ready = SocketCalls.EpollWait(_epoll, raw, events);
            for (var i = 0; i < ready; i++)
            {
                if (events[i].Data == ulong.MaxValue)
                {
                    SocketCalls.Drain(_wake);
                    RunCommands();
                }
                else if (_sockets[(int)events[i].Data] is { } socket)
                {
                    // A full queue is worth another look before the kernel is asked which sockets are ready.
                    for (var round = 0; round < MaxRounds && Serve(socket, wait: false) >= BusyBatch; round++)
                    {
                    }
                }
            }
        }
    }

    private void RunCommands()
    {
        while (_commands.TryDequeue(out var command))
            command();
        var socket = _sockets.Count(s => s is not null) == 1 ? _sockets.Find(s => s is not null) : null;
        if (socket is not null && socket != _only)
            SocketCalls.SetBlocking(socket.Fd, CommandLatency);
        _only = socket;
    }

    /// <summary>Answers one batch; returns how many queries there were. A query that cannot be handled costs its batch, not the
    /// thread.</summary>
    private int Serve(ListenerSocket socket, bool wait)
    {
        try
        {
            return ServeBatch(socket, wait);
        }
        catch (Exception e)
        {
            Supervisor.Report(Name, "answering a batch of DNS queries", e);
            return 0;
        }
    }

    private int ServeBatch(ListenerSocket socket, bool wait)
    {
        for (var i = 0; i < _written; i++)
            _receive[i].Header.NameLength = AddressSize;
        var received = SocketCalls.Receive(socket.Fd, _receive, Batch, wait);
        _written = Math.Max(received, 0);
        if (received <= 0)
            return 0;

        // Before the view is looked at: what changes from here on is not put in.
        var version = _kernel?.Version ?? 0;
        var view = socket.View;
        var now = _time.GetTimestamp();
        _answers.Clear();
        for (var i = 0; i < received; i++)
        {
            var packet = _buffers + i * BufferSize;
            var length = (int)_receive[i].Length;
            var client = ClientAddress.FromSockAddr(_addresses + i * AddressSize);
            int answer;
            if (_limiter.Allow(client, now, out var slip))
            {
                _processor.SourcePort = *(ushort*)(_addresses + i * AddressSize + PortAt);
                answer = _processor.Process(packet, length, tcp: false, client, view);
                if (answer == QueryProcessor.Forward)
                {
                    if (!_processor.MayBeRelayed && !_processor.MayBeFromNslookup)
                        answer = _forward.TryAnswerFromCache(_processor, packet, client, now);
                    if (answer == QueryProcessor.Forward)
                    {
                        var address = new ReadOnlySpan<byte>(_addresses + i * AddressSize, (int)_receive[i].Header.NameLength);
                        answer = _forward.TrySubmit(socket, new ReadOnlySpan<byte>(packet, length), address, client, view,
                            _processor.MayBeFromNslookup)
                            ? QueryProcessor.Drop
                            : _processor.Fail(Rcode.ServFail, tcp: false, client);
                    }
                }
                else if (_processor is { Scope.KernelNumber: not 0, IsLasting: true })
                {
                    _kernel?.Learn(version, _processor, client, view);
                }
            }
            else
            {
                Counters.RateLimited++;
                answer = slip ? _processor.Truncate(packet, length) : QueryProcessor.Drop;
            }

            if (answer > 0)
                _answers.Add(packet, answer, _addresses + i * AddressSize, (int)_receive[i].Header.NameLength);
        }

        var messages = _answers.Send(socket);
        Counters.Merged = _answers.Merged;
        Counters.SendFailed = _answers.Failed;
        Counters.CountBatch(_time.GetElapsedTime(now).TotalSeconds, received);
        if (_pacer.ShouldWait(now, received, messages))
            SocketCalls.Pause(BatchPacer.Wait);
        return received;
    }
}
