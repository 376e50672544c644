namespace OverlayNet.Kernel;

/// <summary>Files that are replaced as a whole: a crash, a full disk or an error leaves the old one as it was.</summary>
public static class WholeFile
{
    public const UnixFileMode OwnerOnly = UnixFileMode.UserRead | UnixFileMode.UserWrite;

    /// <param name="write">Writes the content to a new file, which takes the place of the old one once the disk has it.</param>
    /// <param name="mode">Null: as the process's umask says.</param>
    public static void Replace(string path, Action<FileStream> write, UnixFileMode? mode = null)
    {
        var next = path + ".new";
        // Of a process that ended while it wrote.
        File.Delete(next);
        var options = new FileStreamOptions
        {
            Mode = FileMode.CreateNew,
            Access = FileAccess.Write,
            UnixCreateMode = mode,
            BufferSize = 1 << 16,
        };
        try
        {
            using (var file = new FileStream(next, options))
            {
                write(file);
                file.Flush(flushToDisk: true);
            }
            File.Move(next, path, overwrite: true);
        }
        catch
        {
            // Half a file must not take the room that a full disk lacks.
            File.Delete(next);
            throw;
        }
    }

    /// <inheritdoc cref="Replace(string, Action{FileStream}, UnixFileMode?)"/>
    public static void Replace(string path, byte[] content, UnixFileMode? mode = null) => Replace(path, file => file.Write(content), mode);
}
