using OverlayNet.Contracts;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Health;

/// <summary>What is asked of one node at present, for whoever waits for a change of it.</summary>
internal sealed class TaskBoard
{
    private readonly Lock _gate = new();

    // Begins where no version that an agent may have from a manager before this one can be.
    private ProbeTasks _current = new() { Version = DateTime.UtcNow.Ticks };
    private readonly ChangeSignal _changed = new();

    public ProbeTasks Current
    {
        get
        {
            lock (_gate)
                return _current;
        }
    }

    public void Ask(IReadOnlyList<ProbeTask> tasks)
    {
        lock (_gate)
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
