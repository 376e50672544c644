using OverlayNet.Contracts;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Health;

/// <summary>The probes that one node is asked to run, for its long poll.</summary>
internal sealed class ProbeTaskFeed
{
    private readonly Lock _lock = new();

    // The first version must differ from any that the node has from another manager.
    private ProbeTasks _current = new() { Version = DateTime.UtcNow.Ticks };
    private readonly ChangeSignal _changed = new();

    public ProbeTasks Current
    {
        get
        {
            lock (_lock)
                return _current;
        }
    }

    public void Publish(IReadOnlyList<ProbeTask> tasks)
    {
        lock (_lock)
        {
            if (tasks.SequenceEqual(_current.Tasks))
                return;
            _current = new ProbeTasks { Version = _current.Version + 1, Tasks = tasks };
        }
        _changed.Set();
    }

    public async Task<ProbeTasks> AfterAsync(long version, TimeSpan timeout, TimeProvider time, CancellationToken cancellation)
    {
        var changed = _changed.Next;
        if (Current.Version == version)
            await ChangeSignal.WaitAnyAsync([changed], timeout, time, cancellation);
        return Current;
    }
}
