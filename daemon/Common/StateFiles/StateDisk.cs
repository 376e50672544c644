using OverlayNet.Kernel;

namespace OverlayNet.Daemon.StateFiles;

/// <summary>Tells a full or read-only disk from other failures.</summary>
internal static class StateDisk
{
    private const int NoSpace = 28, ReadOnly = 30, QuotaExceeded = 122;

    /// <summary>Writes a byte to the state directory.</summary>
    /// <param name="flush">Whether to wait until the disk has it.</param>
    /// <returns>Why that failed; null: it worked.</returns>
    public static string? Problem(string directory, bool flush = false)
    {
        try
        {
            using var stream = new FileStream(Path.Combine(directory, "disk.probe"), new FileStreamOptions
            {
                Mode = FileMode.OpenOrCreate,
                Access = FileAccess.Write,
                Share = FileShare.ReadWrite,
                BufferSize = 0,
                Options = FileOptions.DeleteOnClose,
                UnixCreateMode = FileOps.Private,
            });
            stream.WriteByte(0);
            stream.Flush(flushToDisk: flush);
            return null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return Explain(directory, e);
        }
    }

    public static string Explain(string directory, Exception error) => $"cannot write to the state directory {directory}: " +
        error.HResult switch
        {
            NoSpace or QuotaExceeded => "the disk is full",
            ReadOnly => "the file system is read-only",
            _ => error.Reason(),
        };

    public static string Remedy(string directory) => $"free disk space (see 'df {directory}'), or remount the file system read-write";
}
