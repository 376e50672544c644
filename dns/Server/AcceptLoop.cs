using System.Collections.Concurrent;
using OverlayNet.Dns.Interop;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Dns.Server;

/// <summary>
/// One thread that accepts the TCP connections of all listeners. Not Socket.AcceptAsync, because disposing a Socket
/// shuts a listening descriptor down, and these may belong to somebody who goes on using them.
/// </summary>
internal sealed unsafe class AcceptLoop : IDisposable
{
    private const string Name = "dns-accept";
    private const int MaxEvents = 32;
    private static readonly TimeSpan DescriptorPause = TimeSpan.FromMilliseconds(50);

    private readonly Action<int, ListenerSocket> _accepted;
    private readonly ConcurrentDictionary<ulong, ListenerSocket> _sockets = new();
    private readonly int _epoll = SocketCalls.EpollCreate();
    private readonly int _wake = SocketCalls.EventFd();
    private readonly Lock _serving = new();
    private readonly Thread _thread;
    private ulong _next;
    private volatile bool _stop;

    /// <param name="accepted">Takes the connected descriptor over.</param>
    public AcceptLoop(Action<int, ListenerSocket> accepted)
    {
        _accepted = accepted;
        if (_epoll < 0 || _wake < 0)
            throw new InvalidOperationException(
                "Cannot create an epoll instance or eventfd: " + SocketCalls.Describe(Math.Min(_epoll, _wake)));
        SocketCalls.EpollAdd(_epoll, _wake, Libc.EPOLLIN, ulong.MaxValue);
        _thread = Supervisor.Thread(Name, Run, () => _stop);
        _thread.Start();
    }

    public void Add(ListenerSocket socket)
    {
        // A connection may be reset between epoll's word and accept, which must not wait for the next one then.
        SocketCalls.SetNonBlocking(socket.Fd);
        var key = Interlocked.Increment(ref _next);
        _sockets[key] = socket;
        var result = SocketCalls.EpollAdd(_epoll, socket.Fd, Libc.EPOLLIN, key);
        if (result < 0)
        {
            _sockets.TryRemove(key, out _);
            throw new InvalidOperationException($"Cannot add DNS socket {socket.Fd} to epoll: {SocketCalls.Describe(result)}");
        }
    }

    /// <summary>Returns when the thread no longer uses the socket.</summary>
    public void Remove(ListenerSocket socket)
    {
        SocketCalls.EpollRemove(_epoll, socket.Fd);
        lock (_serving)
        {
            foreach (var (key, known) in _sockets)
            {
                if (known == socket)
                    _sockets.TryRemove(key, out _);
            }
        }
    }

    public void Dispose()
    {
        if (_stop)
            return;
        _stop = true;
        SocketCalls.Signal(_wake);
        _thread.Join();
        SocketCalls.Close(_epoll);
        SocketCalls.Close(_wake);
    }

    private void Run()
    {
        var raw = stackalloc byte[MaxEvents * 16];
        Span<SocketCalls.EpollEvent> events = stackalloc SocketCalls.EpollEvent[MaxEvents];
        while (!_stop)
        {
            var ready = SocketCalls.EpollWait(_epoll, raw, events);
            var exhausted = false;
            lock (_serving)
            {
                for (var i = 0; i < ready; i++)
                {
                    if (!_sockets.TryGetValue(events[i].Data, out var socket))
                        continue;
                    var fd = SocketCalls.Accept(socket.Fd);
                    if (fd >= 0)
                        Supervisor.Guard(Name, "accepting a TCP connection", () => _accepted(fd, socket));
                    else
                        exhausted |= fd is -Libc.EMFILE or -Libc.ENFILE;
                }
            }

            // The connection stays in the queue and would wake this thread again at once.
            if (exhausted)
                Thread.Sleep(DescriptorPause);
        }
    }
}
