using System.Runtime.InteropServices;

namespace OverlayNet.Kernel;

/// <summary>What .NET's streams hide about a file descriptor: a reader that has gone, and the file behind it.</summary>
public static unsafe class Descriptor
{
    public const int StandardInput = 0, StandardOutput = 1;
    private const short PollOut = 4;

    /// <summary>Writes all the bytes at the descriptor's own position, and waits for room if necessary.</summary>
    /// <returns>False: the reader or the terminal has gone, or the disk is full.</returns>
    public static bool TryWrite(int fd, ReadOnlySpan<byte> data)
    {
        while (data.Length > 0)
        {
            nint written;
            fixed (byte* start = data)
                written = Libc.Write(fd, start, (nuint)data.Length);
            if (written >= 0)
                data = data[(int)written..];
            else if (Marshal.GetLastSystemError() is Libc.EAGAIN or Libc.EINTR)
                Poll(fd, PollOut, timeoutMs: -1);
            else
                return false;
        }
        return true;
    }

    /// <summary>Whether it is a pipe, socket or terminal whose other end is closed.</summary>
    public static bool IsBroken(int fd) => (Poll(fd, 0, timeoutMs: 0) & (Libc.POLLERR | Libc.POLLHUP)) != 0;

    /// <summary>A path that leads to the descriptor's file.</summary>
    public static string PathOf(int fd) => FormattableString.Invariant($"/proc/self/fd/{fd}");

    /// <summary>Follows symbolic links.</summary>
    /// <returns>Null: the path leads to no regular file.</returns>
    public static long? RegularFileLength(string path) => Libc.RegularFileLength(path);

    public static bool IsSameRegularFile(string one, string other) =>
        RegularFileLength(one) is not null && RegularFileLength(other) is not null && Libc.Place(one) == Libc.Place(other);

    private static short Poll(int fd, short events, int timeoutMs)
    {
        var request = new Libc.PollFd { Fd = fd, Events = events };
        return Libc.Poll(&request, 1, timeoutMs) > 0 ? request.Revents : default;
    }
}
