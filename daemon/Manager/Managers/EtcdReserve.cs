using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Managers;

/// <summary>
/// Keeps disk space allocated beyond the end of etcd's database, so that leases are still renewed on a full disk. etcd preallocates its
/// write-ahead log, but exits when the database cannot grow by a page. Not thread-safe.
/// </summary>
internal sealed class EtcdReserve
{
    private const long Bytes = 16 << 20;
    private (string Path, long Length, int Pid) _reserved;

    /// <summary>Costs one stat(2) unless the database has changed its size, or the last attempt has failed.</summary>
    /// <param name="data">etcd's data directory.</param>
    /// <param name="pid">Of etcd. A new process may have received another file from the leader.</param>
    public void Keep(string data, int pid)
    {
        var file = new FileInfo(Path.Combine(data, "member", "snap", "db"));
        if (file.Exists && (file.FullName, file.Length, pid) != _reserved && FileOps.TryAllocate(file.FullName, file.Length + Bytes))
            _reserved = (file.FullName, file.Length, pid);
    }
}
