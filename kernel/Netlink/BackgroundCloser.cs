using System.Collections.Concurrent;
using System.Diagnostics;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Kernel.Netlink;

/// <summary>
/// Has sockets closed a moment after their last use. The kernel makes the closer of any netfilter socket wait, with the rule set locked,
/// until what the last transaction deleted has been freed: an RCU grace period, 10 ms and more, in which the next change would wait too. A
/// moment later there is nothing to wait for. The namespace stays referenced for that moment.
/// </summary>
public sealed class BackgroundCloser : IDisposable
{
    private const string Name = "nft sockets";
    private static readonly TimeSpan Moment = TimeSpan.FromMilliseconds(30);
    private readonly BlockingCollection<(LingeringSocket Socket, long LastUse)> _queue = [];
    private Thread? _thread;

    /// <summary>Closes a socket unless it is used again within the moment.</summary>
    internal void Close(LingeringSocket socket, long lastUse)
    {
        if (_thread is null)
        {
            _thread = Supervisor.Thread(Name, Run, () => _queue.IsCompleted);
            // A thread inherits the namespace that its creator is in, and would keep a container's alive.
            using var host = NetworkNamespace.OpenHost();
            host.Run(_thread.Start);
        }
        _queue.Add((socket, lastUse));
    }

    /// <summary>Waits until all are closed.</summary>
    public void Dispose()
    {
        _queue.CompleteAdding();
        _thread?.Join();
        _queue.Dispose();
    }

    private void Run()
    {
        foreach (var (socket, lastUse) in _queue.GetConsumingEnumerable())
        {
            var left = Moment - Stopwatch.GetElapsedTime(lastUse);
            if (left > TimeSpan.Zero)
                Thread.Sleep(left);
            Supervisor.Guard(Name, "", () => socket.CloseUnlessUsedSince(lastUse));
        }
    }
}
