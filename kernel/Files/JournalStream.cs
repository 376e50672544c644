using System.Globalization;

namespace OverlayNet.Kernel;

/// <summary>Tells whether a descriptor leads to journald (systemd.exec(5), <c>$JOURNAL_STREAM</c>).</summary>
public static class JournalStream
{
    public static bool IsStandardOutput => Matches(1);

    public static bool IsStandardError => Matches(2);

    // The variable alone is not enough: it is inherited by programs whose output has been redirected.
    private static bool Matches(int fd)
    {
        if (Environment.GetEnvironmentVariable("JOURNAL_STREAM") is not { Length: > 0 } stream)
            return false;
        var (major, minor, inode) = Libc.Place(Descriptor.PathOf(fd));
        // makedev(3).
        var device = ((major & 0xfffff000UL) << 32) | ((major & 0xfffUL) << 8) | ((minor & 0xffffff00UL) << 12) | (minor & 0xffUL);
        return stream == string.Create(CultureInfo.InvariantCulture, $"{device}:{inode}");
    }
}
