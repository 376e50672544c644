using System.Globalization;
using System.Net;

namespace OverlayNet.Kernel;

/// <summary>
/// Sockets that other processes hold: finds one by its inode, and connects it again in its owner's stead. The owner
/// notices nothing but that its datagrams go elsewhere. Needs Linux 5.6, CAP_SYS_PTRACE and a /proc that shows the owner.
/// </summary>
public static unsafe class ForeignSockets
{
    private const int PidfdOpen = 434, PidfdGetFd = 438; // the same on every architecture
    private const string LinkStart = "socket:[";

    /// <summary>A descriptor of some process.</summary>
    public readonly record struct Holder(int ProcessId, int Descriptor);

    /// <summary>A holder of each socket, looked for in all processes that can be seen; those nobody visible holds are missing.</summary>
    /// <param name="inodes">As the socket diagnosis gives them.</param>
    public static Dictionary<uint, Holder> Find(IReadOnlySet<uint> inodes)
    {
        var holders = new Dictionary<uint, Holder>();
        foreach (var pid in ProcessTable.Ids().TakeWhile(_ => holders.Count < inodes.Count))
        {
            foreach (var (inode, descriptor) in SocketsOf(pid))
            {
                if (inodes.Contains(inode))
                    holders.TryAdd(inode, new Holder(pid, descriptor));
            }
        }
        return holders;
    }

    /// <summary>Inodes and descriptors of the sockets that a process holds; fewer, or none, when it ends meanwhile or cannot be
    /// seen.</summary>
    public static List<(uint Inode, int Descriptor)> SocketsOf(int processId) =>
    [
        .. from descriptor in ProcessTable.DescriptorsOf(processId)
           where descriptor.Target.StartsWith(LinkStart, StringComparison.Ordinal)
           select (uint.Parse(descriptor.Target.AsSpan()[LinkStart.Length..^1], CultureInfo.InvariantCulture), descriptor.Fd),
    ];

    /// <summary>Calls connect(2) on a descriptor of another process, after checking that it is still that socket.</summary>
    /// <exception cref="KernelException">What connect said; ESRCH or EBADF when the holder has closed it.</exception>
    public static void Connect(Holder holder, uint inode, IPEndPoint target)
    {
        var what = $"connect socket {inode} of process {holder.ProcessId} to {target}";
        var process = (int)Libc.SystemCall(PidfdOpen, holder.ProcessId, 0, 0);
        if (process < 0)
            throw Libc.Failure(what);
        try
        {
            var socket = (int)Libc.SystemCall(PidfdGetFd, process, holder.Descriptor, 0);
            if (socket < 0)
                throw Libc.Failure(what);
            try
            {
                if (new FileInfo(Descriptor.PathOf(socket)).LinkTarget != $"{LinkStart}{inode}]")
                    throw new KernelException(what, Libc.ESRCH, "the file descriptor no longer refers to this socket");
                fixed (byte* address = target.Serialize().Buffer.Span)
                {
                    if (Libc.Connect(socket, address, (uint)target.Serialize().Size) != 0)
                        throw Libc.Failure(what);
                }
            }
            finally
            {
                Libc.Close(socket);
            }
        }
        finally
        {
            Libc.Close(process);
        }
    }
}
