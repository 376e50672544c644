using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Managers;

/// <summary>The file that this manager's etcd appends its output to.</summary>
public sealed class EtcdLog(string path)
{
    public const long MaxBytes = 16 << 20;
    private const int TailBytes = 256 << 10, MaxShutdownLines = 40, MaxReasonLength = 400;

    private volatile Reading? _last;

    private sealed record Reading(long Length, DateTime WrittenAt, string Reason);

    /// <summary>Copies a full log to <c>.1</c> and empties it in place, because etcd keeps it open.</summary>
    public void Rotate()
    {
        if (new FileInfo(path) is not { Exists: true, Length: > MaxBytes })
            return;
        using var log = new FileStream(path, FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite);
        try
        {
            log.Seek(-MaxBytes, SeekOrigin.End);
            WholeFile.Replace(path + ".1", log.CopyTo);
        }
        catch (IOException)
        {
            // On a full disk the space matters more than the copy.
        }
        log.SetLength(0);
    }

    /// <summary>Why etcd exited: its last fatal error, or else its last line.</summary>
    public string ExitReason()
    {
        if (new FileInfo(path) is not { Exists: true, Length: > 0 and var length, LastWriteTimeUtc: var writtenAt })
            return "it logged nothing; check that 'etcd --version' works on this host";
        return (_last is { } last && (last.Length, last.WrittenAt) == (length, writtenAt) ? last
            : _last = new Reading(length, writtenAt, ReadExitReason())).Reason;
    }

    private string ReadExitReason()
    {
        try
        {
            using var reader = new StreamReader(new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite));
            reader.BaseStream.Seek(-Math.Min(TailBytes, reader.BaseStream.Length), SeekOrigin.End);
            var lines = reader.ReadToEnd().Split('\n', StringSplitOptions.RemoveEmptyEntries);
            // A crash of the Go runtime is followed by the stacks of all goroutines, which have frames named "panic(...)".
            var stack = lines.Reverse().TakeWhile(line => !line.StartsWith('{'));
            var reason = stack.FirstOrDefault(line => line.StartsWith("panic: ", StringComparison.Ordinal)
                    || line.StartsWith("fatal error: ", StringComparison.Ordinal))
                ?? lines.TakeLast(MaxShutdownLines).LastOrDefault(line => line.Contains("permanently removed", StringComparison.Ordinal)
                    || line.StartsWith("flag provided but not defined", StringComparison.Ordinal)
                    || line.Contains("\"level\":\"fatal\"", StringComparison.Ordinal)) ?? lines.LastOrDefault() ?? "";
            // When etcd panics on purpose, only its last log entry has the cause.
            if (reason.Split("panic: ", 2) is ["", var message] && lines.LastOrDefault(line => line.StartsWith('{')) is { } entry
                && entry.Contains($"\"msg\":\"{message}\",\"error\"", StringComparison.Ordinal))
                reason = entry;
            reason = reason.Split("\"msg\":", 2)[^1].Split(",\"stacktrace\"")[0];
            return reason[..Math.Min(reason.Length, MaxReasonLength)];
        }
        catch (IOException)
        {
            return "";
        }
    }
}
