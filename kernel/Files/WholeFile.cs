namespace OverlayNet.Kernel;

/// <summary>Private files (0600), replaced as a whole: a crash, a power loss or a full disk leaves the old or the new one.</summary>
public static class WholeFile
{
    /// <param name="write">Writes the content to a new file, which takes the place of the old one once the disk has it.</param>
    /// <exception cref="IOException">The disk is full or read-only, or the directory is not writable.</exception>
    public static void Replace(string path, Action<FileStream> write)
    {
        try
        {
            WriteAndRename(path, write);
        }
        catch (UnauthorizedAccessException e)
        {
            throw new IOException(e.Message, e);
        }
    }

    /// <inheritdoc cref="Replace(string, Action{FileStream})"/>
    public static void Replace(string path, byte[] content) => Replace(path, file => file.Write(content));

    private static void WriteAndRename(string path, Action<FileStream> write)
    {
        var next = path + ".new";
        // Of a process that ended while it wrote.
        File.Delete(next);
        var options = new FileStreamOptions
        {
            Mode = FileMode.CreateNew,
            Access = FileAccess.Write,
            UnixCreateMode = FileOps.Private,
            BufferSize = 1 << 16,
        };
        try
        {
            using (var file = new FileStream(next, options))
            {
                write(file);
                file.Flush(flushToDisk: true);
            }
            FileOps.Rename(next, path);
        }
        catch
        {
            // Half a file must not take the room that a full disk lacks.
            File.Delete(next);
            throw;
        }
    }
}
