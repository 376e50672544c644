using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Managers;

/// <summary>Takes a backup from a named pipe. It is buffered in memory: it is read twice, and a decrypted one must stay off disk.</summary>
internal static class BackupPipe
{
    private const int MaxBytes = 128 << 20;
    private static readonly TimeSpan WriterTimeout = TimeSpan.FromSeconds(10);

    /// <exception cref="InvalidDataException">The pipe has no writer, no backup's header, or too much data.</exception>
    public static Stream Read(string path)
    {
        using var pipe = Open(path);
        var (content, chunk) = (new MemoryStream(), new byte[2 * BackupReader.MaxHeaderBytes]);
        while (pipe.ReadAtLeast(chunk, chunk.Length, throwOnEndOfStream: false) is > 0 and var length)
        {
            if (content.Length == 0)
                new BackupReader(new MemoryStream(chunk, 0, length), path).ReadHeader();
            if (content.Length + length > MaxBytes)
                throw new InvalidDataException($"{path} exceeds the limit of {MaxBytes >> 20} MiB for a pipe; save the backup to a file");
            content.Write(chunk, 0, length);
        }
        content.Position = 0;
        return content.Length > 0 ? content
            : throw new InvalidDataException($"{path} is a pipe that no program writes to; start the writer first");
    }

    private static FileStream Open(string path)
    {
        FileStream OpenFor(FileAccess access) => new(path, FileMode.Open, access, FileShare.ReadWrite);
        // Only a writer ends the wait in open(2), so the timer acts as one that writes nothing.
        using var timeout =
            Supervisor.Timer("backup pipe", () => OpenFor(FileAccess.ReadWrite).Dispose(), WriterTimeout, TimeProvider.System,
                firstWait: WriterTimeout);
        return OpenFor(FileAccess.Read);
    }
}
