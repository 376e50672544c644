using OverlayNet.Kernel.Loops;

namespace OverlayNet.Kernel;

/// <summary>
/// Reports changes to this process's mount table on a thread of its own. Container runtimes publish a network namespace by mounting it
/// on a file, which inotify does not report; poll(2) on <c>/proc/self/mountinfo</c> does (proc_pid_mounts(5)).
/// </summary>
public sealed unsafe class MountWatch : IDisposable
{
    private const string Name = "mount table", MountInfo = "/proc/self/mountinfo";
    private readonly int _mounts, _wake;
    private readonly Action _changed;
    private readonly Thread _thread;
    private volatile bool _stopping;

    /// <param name="changed">Called after one or more mounts were added or removed.</param>
    /// <exception cref="KernelException">No descriptor is left.</exception>
    public MountWatch(Action changed)
    {
        _changed = changed;
        _mounts = Libc.Open(MountInfo, Libc.O_RDONLY | Libc.O_CLOEXEC, 0);
        if (_mounts < 0)
            throw Libc.Failure(MountInfo);
        _wake = Libc.EventFd(0, Libc.EFD_CLOEXEC | Libc.EFD_NONBLOCK);
        if (_wake < 0)
        {
            var failure = Libc.Failure("eventfd");
            _ = Libc.Close(_mounts);
            throw failure;
        }
        _thread = Supervisor.Thread(Name, Loop, () => _stopping);
        _thread.Start();
    }

    public void Dispose()
    {
        if (_stopping)
            return;
        _stopping = true;
        ulong one = 1;
        _ = Libc.Write(_wake, &one, sizeof(ulong));
        _thread.Join();
        _ = Libc.Close(_wake);
        _ = Libc.Close(_mounts);
    }

    private void Loop()
    {
        var watched = stackalloc Libc.PollFd[2];
        watched[0] = new Libc.PollFd { Fd = _mounts, Events = Libc.POLLPRI };
        watched[1] = new Libc.PollFd { Fd = _wake, Events = Libc.POLLIN };
        while (!_stopping)
        {
            // The poll itself acknowledges the change: the file need not be read.
            if (Libc.Poll(watched, 2, -1) > 0 && watched[0].Revents != 0 && !_stopping)
                Supervisor.Guard(Name, "", _changed);
        }
    }
}
