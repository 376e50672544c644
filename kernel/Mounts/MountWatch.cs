using Microsoft.Win32.SafeHandles;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Kernel;

/// <summary>
/// Reports changes to this process's mount table on a thread of its own. Container runtimes publish a network namespace by mounting it
/// on a file, which inotify does not report; poll(2) on <c>/proc/self/mountinfo</c> does (proc_pid_mounts(5)).
/// </summary>
public sealed class MountWatch : IDisposable
{
    private const string Name = "mount table";
    private readonly SafeFileHandle _mounts = File.OpenHandle("/proc/self/mountinfo");
    private readonly PollSet _poll = new();
    private readonly Action _changed;
    private readonly Thread _thread;
    private volatile bool _stopping;

    /// <param name="changed">Called after one or more mounts were added or removed, and now and then without a change.</param>
    /// <exception cref="IOException">No descriptor is left.</exception>
    public MountWatch(Action changed)
    {
        _changed = changed;
        _thread = Supervisor.Thread(Name, Loop, () => _stopping);
        _thread.Start();
    }

    public void Dispose()
    {
        if (_stopping)
            return;
        _stopping = true;
        _poll.Wake();
        _thread.Join();
        _poll.Dispose();
        _mounts.Dispose();
    }

    private void Loop()
    {
        while (!_stopping)
        {
            // The poll itself acknowledges the change: the file need not be read.
            _poll.Wait([(int)_mounts.DangerousGetHandle()], timeout: null, exceptional: true);
            if (!_stopping)
                Supervisor.Guard(Name, "", _changed);
        }
    }
}
