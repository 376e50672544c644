using System.Runtime.InteropServices;

namespace OverlayNet.Kernel;

/// <summary>What Tmds.LibC does not have.</summary>
internal static unsafe partial class Libc
{
    private const string Library = "libc";

    /// <summary><c>struct mmsghdr</c>.</summary>
    internal struct SeveralMessages
    {
        public MessageHeader Header;
        public uint Length;
    }

    /// <summary>f_type of statfs(2) for the file system a path is on; 0 when there is no such path.</summary>
    internal static long FileSystemType(string path)
    {
        var status = stackalloc long[32]; // struct statfs has 120 octets and begins with f_type on 64-bit machines
        return StatFileSystem(path, status) == 0 ? status[0] : 0;
    }

    [LibraryImport(Library, EntryPoint = "rename", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    internal static partial int Rename(string from, string to);

    [LibraryImport(Library, EntryPoint = "fnmatch", StringMarshalling = StringMarshalling.Utf8)]
    internal static partial int Fnmatch(string pattern, string name, int flags);

    [LibraryImport(Library, EntryPoint = "link", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    internal static partial int Link(string from, string to);

    [LibraryImport(Library, EntryPoint = "gettid")]
    internal static partial int GetTid();

    [LibraryImport(Library, EntryPoint = "clock_gettime", SetLastError = true)]
    internal static partial int ClockGetTime(int clock, TimeSpec* time);

    // The calls of every DNS answer follow. Their errno is read with Marshal.GetLastSystemError, straight after the call and on the same
    // thread: SetLastError would cost on every one.

    [LibraryImport(Library, EntryPoint = "recvmmsg")]
    internal static partial int ReceiveSeveral(int fd, SeveralMessages* messages, uint count, int flags, TimeSpec* timeout);

    [LibraryImport(Library, EntryPoint = "sendmmsg")]
    internal static partial int SendSeveral(int fd, SeveralMessages* messages, uint count, int flags);

    [LibraryImport(Library, EntryPoint = "nanosleep")]
    internal static partial int Sleep(TimeSpec* time, TimeSpec* remaining);

    // Variadic in C; with integer arguments the call is the same on Linux's 64-bit ABIs.
    [LibraryImport(Library, EntryPoint = "prctl")]
    internal static partial int ProcessControl(int option, nint first, nint second, nint third, nint fourth);

    /// <summary>Applies to the calling thread only, and returns the previous value.</summary>
    [LibraryImport(Library, EntryPoint = "setfsuid")]
    internal static partial uint SetFileSystemUser(uint user);

    [LibraryImport(Library, EntryPoint = "statfs", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int StatFileSystem(string path, long* status);
}
