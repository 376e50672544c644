using System.Diagnostics;
using System.Globalization;

namespace OverlayNet.Kernel;

/// <summary>Processes that need not be children of this one, by pid.</summary>
public static class RunningProcess
{
    private const int SigKill = 9, SigTerm = 15;
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(20), KillTimeout = TimeSpan.FromSeconds(25);

    /// <summary>Every process, with the content of one of its files in /proc, such as <c>cmdline</c>.</summary>
    public static IEnumerable<(int Pid, string Content)> All(string file)
    {
        foreach (var directory in Directory.EnumerateDirectories("/proc"))
        {
            if (int.TryParse(Path.GetFileName(directory), NumberStyles.None, CultureInfo.InvariantCulture, out var pid)
                && Read(Path.Combine(directory, file)) is { } content)
                yield return (pid, content);
        }
    }

    /// <summary>
    /// Field 22 of /proc/PID/stat (proc(5)), which tells a process from a later one with the same pid. Null: it is gone, or a zombie.
    /// A zombie whose other threads are still exiting counts as running: on a busy disk it can hold its ports for seconds.
    /// </summary>
    public static string? StartTime(int pid)
    {
        const int State = 0, Threads = 17, Started = 19;
        if (Read($"/proc/{pid.ToString(CultureInfo.InvariantCulture)}/stat") is not { Length: > 0 } stat)
            return null;
        var fields = stat[(stat.LastIndexOf(')') + 2)..].Split(' ');
        return fields[State] is "Z" or "X" && fields[Threads] is "0" or "1" ? null : fields[Started];
    }

    /// <summary>Sends SIGTERM, then SIGKILL after the grace period, and waits until the process is gone.</summary>
    public static async Task StopAsync(int pid, TimeSpan grace)
    {
        if (StartTime(pid) is not { } started)
            return;
        foreach (var (signal, timeout) in new[] { (SigTerm, grace), (SigKill, KillTimeout) })
        {
            _ = Libc.Kill(pid, signal);
            for (var watch = Stopwatch.StartNew(); watch.Elapsed < timeout;)
            {
                await Task.Delay(PollInterval);
                if (StartTime(pid) != started)
                    return;
            }
        }
    }

    private static string? Read(string path)
    {
        try
        {
            return File.ReadAllText(path);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The process has exited.
            return null;
        }
    }
}
