using System.Buffers.Binary;
using System.Runtime.InteropServices;
using System.Text;
using Microsoft.Win32.SafeHandles;

namespace OverlayNet.Kernel;

/// <summary>A unix SOCK_SEQPACKET connection that carries one text and at most one open descriptor a message (unix(7),
/// SCM_RIGHTS).</summary>
public sealed unsafe class DescriptorChannel : IDisposable
{
    private const int SCM_RIGHTS = 1;
    private const int TextLength = 4096, ControlLength = 24, PathOffset = 2, PathLength = 108;
    private readonly int _fd;

    private DescriptorChannel(int fd) => _fd = fd;

    /// <summary>For ppoll(2); stays the channel's.</summary>
    public int Descriptor => _fd;

    /// <summary>Whether the peer has closed, or died.</summary>
    public bool IsClosed
    {
        get
        {
            // Without events asked for, only an end or an error is told.
            var ended = new Libc.PollFd { Fd = _fd };
            return Libc.Poll(&ended, 1, 0) > 0;
        }
    }

    /// <summary>Another descriptor of the same open file, not inherited by child processes (fcntl(2), F_DUPFD_CLOEXEC).</summary>
    /// <exception cref="KernelException">No descriptor left.</exception>
    public static SafeFileHandle Duplicate(SafeHandle descriptor)
    {
        var duplicate = Libc.FileControl((int)descriptor.DangerousGetHandle(), Libc.F_DUPFD_CLOEXEC, 0);
        GC.KeepAlive(descriptor);
        return duplicate >= 0 ? new SafeFileHandle(duplicate, ownsHandle: true) : throw Libc.Failure("duplicate a descriptor");
    }

    /// <summary>Listens on a path, whose file is made new with mode 0600.</summary>
    /// <exception cref="KernelException">What bind or listen said.</exception>
    public static DescriptorChannel Listen(string path)
    {
        File.Delete(path);
        var fd = NewSocket();
        Span<byte> address = stackalloc byte[PathOffset + PathLength];
        var length = Address(path, address);
        fixed (byte* pointer = address)
        {
            if (Libc.Bind(fd, pointer, length) != 0 || Libc.Listen(fd, 16) != 0)
                throw CloseAfter(fd, $"listen on {path}");
        }
        File.SetUnixFileMode(path, FileOps.Private);
        return new DescriptorChannel(fd);
    }

    /// <returns>Null when nobody listens there.</returns>
    public static DescriptorChannel? TryConnect(string path)
    {
        var fd = NewSocket();
        Span<byte> address = stackalloc byte[PathOffset + PathLength];
        var length = Address(path, address);
        fixed (byte* pointer = address)
        {
            if (Libc.Connect(fd, pointer, length) == 0)
                return new DescriptorChannel(fd);
        }
        Libc.Close(fd);
        return null;
    }

    /// <returns>Whether <see cref="Accept"/> has a connection to take.</returns>
    public bool WaitForPeer(TimeSpan timeout)
    {
        var pending = new Libc.PollFd { Fd = _fd, Events = Libc.POLLIN };
        return Libc.Poll(&pending, 1, (int)timeout.TotalMilliseconds) > 0;
    }

    /// <summary>Waits for a peer.</summary>
    public DescriptorChannel Accept()
    {
        int fd;
        do
            fd = Libc.Accept(_fd, Libc.SOCK_CLOEXEC);
        while (fd < 0 && Marshal.GetLastPInvokeError() == Libc.EINTR);
        return fd >= 0 ? new DescriptorChannel(fd) : throw Libc.Failure("accept on a unix socket");
    }

    /// <param name="text">UTF-8, at most 4096 octets.</param>
    /// <param name="descriptor">Duplicated for the peer; stays the caller's.</param>
    /// <exception cref="KernelException">The peer is gone (EPIPE), or what sendmsg said.</exception>
    public void Send(string text, SafeHandle? descriptor = null)
    {
        var octets = Encoding.UTF8.GetBytes(text);
        if (octets.Length > TextLength)
            throw new ArgumentException($"a unix socket message of {octets.Length} bytes exceeds the limit of {TextLength}", nameof(text));
        Span<byte> control = stackalloc byte[ControlLength];
        control.Clear();
        fixed (byte* data = octets)
        fixed (byte* rights = control)
        {
            var vector = new Libc.IoVector { Base = data, Length = (nuint)octets.Length };
            var message = new Libc.MessageHeader { Vectors = &vector, VectorCount = 1 };
            if (descriptor is not null)
            {
                // struct cmsghdr: size_t length, int level, int type, then the descriptor.
                BinaryPrimitives.WriteUInt64LittleEndian(control, 16 + sizeof(int));
                MemoryMarshal.Write(control[8..], Libc.SOL_SOCKET);
                MemoryMarshal.Write(control[12..], SCM_RIGHTS);
                MemoryMarshal.Write(control[16..], (int)descriptor.DangerousGetHandle());
                message.Control = rights;
                message.ControlLength = ControlLength;
            }
            while (Libc.SendMessage(_fd, &message, Libc.MSG_NOSIGNAL) < 0)
            {
                if (Marshal.GetLastPInvokeError() != Libc.EINTR)
                    throw Libc.Failure("send on a unix socket");
            }
        }
        GC.KeepAlive(descriptor);
    }

    /// <returns>Null when the peer closed. The descriptor belongs to the caller.</returns>
    public (string Text, SafeFileHandle? Descriptor)? Receive()
    {
        Span<byte> data = stackalloc byte[TextLength];
        Span<byte> control = stackalloc byte[ControlLength];
        control.Clear();
        fixed (byte* pointer = data)
        fixed (byte* rights = control)
        {
            var vector = new Libc.IoVector { Base = pointer, Length = TextLength };
            var message = new Libc.MessageHeader { Vectors = &vector, VectorCount = 1, Control = rights, ControlLength = ControlLength };
            nint received;
            while ((received = Libc.ReceiveMessage(_fd, &message, Libc.MSG_CMSG_CLOEXEC)) < 0)
            {
                if (Marshal.GetLastPInvokeError() != Libc.EINTR)
                    throw Libc.Failure("receive on a unix socket");
            }
            if (received == 0)
                return null;
            var passed = message.ControlLength >= 16 + sizeof(int) && MemoryMarshal.Read<int>(control[12..]) == SCM_RIGHTS
                ? new SafeFileHandle(MemoryMarshal.Read<int>(control[16..]), ownsHandle: true)
                : null;
            return (Encoding.UTF8.GetString(data[..(int)received]), passed);
        }
    }

    public void Dispose() => Libc.Close(_fd);

    private static int NewSocket()
    {
        var fd = Libc.Socket(Libc.AF_UNIX, Libc.SOCK_SEQPACKET | Libc.SOCK_CLOEXEC, 0);
        return fd >= 0 ? fd : throw Libc.Failure("create a unix socket");
    }

    private static uint Address(string path, Span<byte> address)
    {
        address.Clear();
        MemoryMarshal.Write(address, (ushort)Libc.AF_UNIX);
        if (Encoding.UTF8.GetByteCount(path) >= PathLength)
            throw new ArgumentException($"unix socket path is longer than {PathLength - 1} bytes: {path}", nameof(path));
        return (uint)(PathOffset + Encoding.UTF8.GetBytes(path, address[PathOffset..]) + 1);
    }

    private static KernelException CloseAfter(int fd, string what)
    {
        var failure = Libc.Failure(what);
        Libc.Close(fd);
        return failure;
    }
}
