using System.Runtime.InteropServices;
using System.Text;
using Tmds.Linux;

namespace OverlayNet.Kernel;

/// <summary>
/// The C library, as Tmds.LibC declares it, in the runtime's own types; what that package lacks is in Libc.Own.cs. Failed calls give -1
/// and leave errno as the thread's last P/Invoke error.
/// </summary>
internal static unsafe partial class Libc
{
    // Constants of ours: the package's are properties, which neither 'case' nor 'is' takes. Values of x86-64 and arm64 Linux, which agree
    // here.
    internal const int AF_UNSPEC = 0, AF_UNIX = 1, AF_INET = 2, AF_INET6 = 10, AF_NETLINK = 16, AF_PACKET = 17, AF_BRIDGE = 7;
    internal const int SOCK_STREAM = 1, SOCK_DGRAM = 2, SOCK_RAW = 3, SOCK_SEQPACKET = 5, SOCK_CLOEXEC = 0x80000, SOCK_NONBLOCK = 0x800;
    internal const int SOL_SOCKET = 1, SOL_NETLINK = 270;
    internal const int SO_REUSEADDR = 2, SO_RCVBUF = 8,
        SO_PRIORITY = 12, SO_REUSEPORT = 15, SO_RCVTIMEO = 20, SO_BINDTODEVICE = 25, SO_ATTACH_FILTER = 26,
        SO_SNDBUFFORCE = 32, SO_RCVBUFFORCE = 33, SO_NETNS_COOKIE = 71;
    internal const int IPPROTO_IP = 0, IPPROTO_IPV6 = 41;
    internal const int IP_TOS = 1, IP_TTL = 2, IP_FREEBIND = 15,
        IP_MULTICAST_IF = 32, IP_MULTICAST_TTL = 33, IP_MULTICAST_LOOP = 34, IP_ADD_MEMBERSHIP = 35;
    internal const int IPV6_UNICAST_HOPS = 16, IPV6_MULTICAST_IF = 17,
        IPV6_MULTICAST_HOPS = 18, IPV6_MULTICAST_LOOP = 19, IPV6_ADD_MEMBERSHIP = 20, IPV6_V6ONLY = 26,
        IPV6_RECVPKTINFO = 49, IPV6_PKTINFO = 50, IPV6_RECVHOPLIMIT = 51, IPV6_HOPLIMIT = 52, IPV6_TCLASS = 67, IPV6_FREEBIND = 78;
    internal const int MSG_TRUNC = 0x20,
        MSG_DONTWAIT = 0x40, MSG_NOSIGNAL = 0x4000, MSG_WAITFORONE = 0x10000, MSG_CMSG_CLOEXEC = 0x40000000;
    internal const int CLONE_NEWNS = 0x00020000, CLONE_NEWNET = 0x40000000, CLONE_FS = 0x00000200;
    internal const int O_RDONLY = 0, O_WRONLY = 1, O_CLOEXEC = 0x80000, O_CREAT = 0x40, O_EXCL = 0x80, O_NONBLOCK = 0x800;
    internal const int F_GETFL = 3, F_SETFL = 4, F_DUPFD_CLOEXEC = 1030;
    internal const ulong MS_BIND = 4096, MS_REC = 16384, MS_SHARED = 1 << 20, MS_SLAVE = 1 << 19;
    internal const int MNT_DETACH = 2;
    internal const int PROT_READ = 1, PROT_WRITE = 2, MAP_SHARED = 1;
    internal const nint MAP_FAILED = -1;
    internal const short POLLIN = 1, POLLPRI = 2, POLLERR = 8, POLLHUP = 16;
    internal const int EPOLL_CLOEXEC = 0x80000, EPOLL_CTL_ADD = 1, EPOLL_CTL_DEL = 2;
    internal const uint EPOLLIN = 1, EPOLLERR = 8, EPOLLHUP = 16;
    internal const int EFD_CLOEXEC = 0x80000, EFD_NONBLOCK = 0x800;

    internal const int ENOENT = 2, ESRCH = 3,
        EINTR = 4, EIO = 5, EAGAIN = 11, EACCES = 13, EBUSY = 16, EEXIST = 17, ENODEV = 19, EINVAL = 22,
        ENOMEM = 12, ENFILE = 23, EMFILE = 24, ENOSPC = 28, EMSGSIZE = 90,
        ENOPROTOOPT = 92, EOPNOTSUPP = 95, EADDRINUSE = 98, EADDRNOTAVAIL = 99, ENOBUFS = 105, ESTALE = 116;

    internal const int CLOCK_BOOTTIME = 7;
    private const int AtCurrentDirectory = -100;
    private const uint StatxInode = 0x100, StatxChangeTime = 0x80, StatxOwner = 0x18;

    internal struct PollFd
    {
        public int Fd;
        public short Events;
        public short Revents;
    }

    /// <summary>struct timespec.</summary>
    internal struct TimeSpec
    {
        public long Seconds;
        public long Nanoseconds;
    }

    /// <summary>struct iovec.</summary>
    internal struct IoVector
    {
        public void* Base;
        public nuint Length;
    }

    /// <summary>struct msghdr of 64-bit Linux.</summary>
    internal struct MessageHeader
    {
        public void* Name;
        public uint NameLength;
        public IoVector* Vectors;
        public nuint VectorCount;
        public void* Control;
        public nuint ControlLength;
        public int Flags;
    }

    internal static int Socket(int domain, int type, int protocol) => LibC.socket(domain, type, protocol);

    internal static int Bind(int fd, void* address, uint length) => LibC.bind(fd, (sockaddr*)address, length);

    internal static int Listen(int fd, int backlog) => LibC.listen(fd, backlog);

    internal static int Connect(int fd, void* address, uint length) => LibC.connect(fd, (sockaddr*)address, length);

    /// <summary>accept4(2); who it is can be asked of the new socket.</summary>
    internal static int Accept(int fd, int flags) => LibC.accept4(fd, null, null, flags);

    internal static int GetSockName(int fd, void* address, uint* length) => LibC.getsockname(fd, (sockaddr*)address, (socklen_t*)length);

    internal static int SetSockOpt(int fd, int level, int name, void* value, uint length) =>
        LibC.setsockopt(fd, level, name, value, length);

    internal static int GetSockOpt(int fd, int level, int name, void* value, uint* length) =>
        LibC.getsockopt(fd, level, name, value, (socklen_t*)length);

    internal static nint Send(int fd, void* buffer, nuint length, int flags) => (nint)(long)LibC.send(fd, buffer, Size(length), flags);

    internal static nint SendTo(int fd, void* buffer, nuint length, int flags, void* address, uint addressLength) =>
        (nint)(long)LibC.sendto(fd, buffer, Size(length), flags, (sockaddr*)address, addressLength);

    internal static nint SendMessage(int fd, MessageHeader* message, int flags) => (nint)(long)LibC.sendmsg(fd, (msghdr*)message, flags);

    internal static nint Recv(int fd, void* buffer, nuint length, int flags) => (nint)(long)LibC.recv(fd, buffer, Size(length), flags);

    internal static nint ReceiveMessage(int fd, MessageHeader* message, int flags) => (nint)(long)LibC.recvmsg(fd, (msghdr*)message, flags);

    internal static nint Write(int fd, void* buffer, nuint length) => (nint)(long)LibC.write(fd, buffer, Size(length));

    internal static nint ReadFd(int fd, void* buffer, nuint length) => (nint)(long)LibC.read(fd, buffer, Size(length));

    internal static int Close(int fd) => LibC.close(fd);

    internal static int Sync(int fd) => LibC.fsync(fd);

    internal static int AllocateKeepingSize(int fd, long length) => LibC.fallocate(fd, LibC.FALLOC_FL_KEEP_SIZE, 0, length);

    internal static int FileControl(int fd, int command, int argument) => LibC.fcntl(fd, command, argument);

    internal static int Ioctl(int fd, nuint request, nint argument) => LibC.ioctl(fd, unchecked((int)request), (void*)argument);

    internal static int SetNs(int fd, int type) => LibC.setns(fd, type);

    internal static int Unshare(int flags) => LibC.unshare(flags);

    internal static int Poll(PollFd* fds, uint count, int timeoutMs) => LibC.poll((pollfd*)fds, count, timeoutMs);

    internal static int PPoll(PollFd* fds, uint count, TimeSpec* timeout, void* mask) =>
        LibC.ppoll((pollfd*)fds, count, (timespec*)timeout, (sigset_t*)mask);

    internal static int EpollCreate(int flags) => LibC.epoll_create1(flags);

    /// <param name="what">A struct epoll_event, which is packed on x86-64 only (linux/eventpoll.h).</param>
    internal static int EpollControl(int epoll, int operation, int fd, void* what) =>
        LibC.epoll_ctl(epoll, operation, fd, (epoll_event*)what);

    /// <inheritdoc cref="EpollControl"/>
    internal static int EpollWait(int epoll, void* events, int count, int timeoutMs) =>
        LibC.epoll_wait(epoll, (epoll_event*)events, count, timeoutMs);

    internal static int EventFd(uint initial, int flags) => LibC.eventfd(initial, flags);

    internal static void* MapMemory(void* address, nuint length, int protection, int flags, int fd, nint offset) =>
        LibC.mmap(address, Size(length), protection, flags, fd, (long)offset);

    internal static int UnmapMemory(void* address, nuint length) => LibC.munmap(address, Size(length));

    internal static int Kill(int process, int signal) => LibC.kill(process, signal);

    /// <summary>syscall(2), for what has no function in the C library.</summary>
    internal static nint SystemCall(int number, nint first, nint second, nint third = 0) =>
        (nint)(long)(ssize_t)LibC.syscall(number, (void*)first, (void*)second, (void*)third);

    internal static int Open(string path, int flags, uint mode)
    {
        fixed (byte* name = Text(path))
            return LibC.open(name, flags, (ushort)mode);
    }

    internal static bool IsExecutable(string path)
    {
        fixed (byte* name = Text(path))
            return LibC.access(name, LibC.X_OK) == 0;
    }

    internal static int Mount(string source, string target, string? type, ulong flags, void* data)
    {
        fixed (byte* from = Text(source), to = Text(target), kind = type is null ? null : Text(type))
            return LibC.mount(from, to, kind, (ulong_t)flags, data);
    }

    internal static int Umount(string target, int flags)
    {
        fixed (byte* name = Text(target))
            return LibC.umount2(name, flags);
    }

    /// <summary>Inode number and time of the last change of its inode (ns since 1970) of what a path leads to.</summary>
    /// <exception cref="KernelException">There is no such path.</exception>
    internal static (ulong Inode, long ChangedNs) Status(string path)
    {
        // struct statx (linux/stat.h): stx_ino at 32, stx_ctime at 96 (seconds, then ns at 104).
        var status = stackalloc byte[256];
        return Stat(path, StatxInode | StatxChangeTime, status)
            ? (*(ulong*)(status + 32), *(long*)(status + 96) * 1_000_000_000 + *(uint*)(status + 104))
            : throw Failure(path);
    }

    /// <summary>Device and inode of what a path leads to: shared by no two things that are there at a time.</summary>
    /// <exception cref="KernelException">There is no such path.</exception>
    internal static (uint Major, uint Minor, ulong Inode) Place(string path)
    {
        // struct statx: stx_ino at 32, stx_dev_major and stx_dev_minor at 136 and 140.
        var status = stackalloc byte[256];
        return Stat(path, StatxInode, status)
            ? (*(uint*)(status + 136), *(uint*)(status + 140), *(ulong*)(status + 32))
            : throw Failure(path);
    }

    /// <exception cref="KernelException">The descriptor is not open.</exception>
    internal static ulong Inode(int fd)
    {
        const int atEmptyPath = 0x1000;
        var (status, empty) = (default(statx), (byte)0);
        return LibC.statx(fd, &empty, atEmptyPath, StatxInode, &status) == 0 ? status.stx_ino : throw Failure($"file descriptor {fd}");
    }

    internal static bool IsPipe(string path)
    {
        // struct statx: stx_mode at 28. STATX_TYPE, S_IFMT and S_IFIFO.
        const int type = 1, typeMask = 0xf000, pipe = 0x1000;
        var status = stackalloc byte[256];
        return Stat(path, type, status) && (*(ushort*)(status + 28) & typeMask) == pipe;
    }

    /// <summary>The user and group that own what a path leads to.</summary>
    /// <exception cref="KernelException">There is no such path.</exception>
    internal static (uint User, uint Group) Owner(string path)
    {
        // struct statx: stx_uid at 20, stx_gid at 24.
        var status = stackalloc byte[256];
        return Stat(path, StatxOwner, status) ? (*(uint*)(status + 20), *(uint*)(status + 24)) : throw Failure(path);
    }

    /// <summary>The kernel's own words for an errno value.</summary>
    internal static string Describe(int errno) => Marshal.GetPInvokeErrorMessage(errno);

    /// <summary>The errno of the last failed call on this thread as an exception that names the object.</summary>
    internal static KernelException Failure(string what) => new(what, Marshal.GetLastPInvokeError());

    internal static long? RegularFileLength(string path)
    {
        // struct statx: stx_mode at 28, stx_size at 40.
        const uint typeAndSize = 0x201, typeMask = 0xf000, regular = 0x8000;
        var status = stackalloc byte[256];
        return Stat(path, typeAndSize, status) && (*(ushort*)(status + 28) & typeMask) == regular ? *(long*)(status + 40) : null;
    }

    private static bool Stat(string path, uint mask, byte* status)
    {
        fixed (byte* name = Text(path))
            return LibC.statx(AtCurrentDirectory, name, 0, mask, (statx*)status) == 0;
    }

    private static size_t Size(nuint length) => (size_t)(ulong)length;

    private static byte[] Text(string text) => Encoding.UTF8.GetBytes(text + '\0');
}
