using System.Diagnostics;
using System.Globalization;

namespace OverlayNet.Kernel;

/// <summary>The processes that /proc shows. One that has ended, or that may not be inspected, gives null or nothing.</summary>
public static class ProcessTable
{
    private const int SigKill = 9, SigTerm = 15;
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(20), KillTimeout = TimeSpan.FromSeconds(25);

    public static IEnumerable<int> Ids() => Directory.EnumerateDirectories("/proc")
        .Select(path => int.TryParse(Path.GetFileName(path), NumberStyles.None, CultureInfo.InvariantCulture, out var pid) ? pid : 0)
        .Where(pid => pid > 0);

    /// <summary>The ID that was given out last; 0: /proc does not say.</summary>
    public static int LastId() =>
        int.TryParse(Try(() => File.ReadAllText("/proc/loadavg"))?.Split(' ')[^1], CultureInfo.InvariantCulture, out var pid) ? pid : 0;

    /// <summary>Every process, with the content of one of its files in /proc, such as <c>cmdline</c>.</summary>
    public static IEnumerable<(int Pid, string Content)> All(string file)
    {
        foreach (var pid in Ids())
        {
            if (Read(pid, file) is { } content)
                yield return (pid, content);
        }
    }

    /// <param name="netns">Path of a network namespace.</param>
    public static IEnumerable<int> InNamespace(string netns)
    {
        var wanted = NetworkNamespace.Status(netns).Inode;
        return Ids().Where(pid => NamespaceOf(pid, "net") == wanted);
    }

    /// <summary>All processes, by the inode of their network namespace.</summary>
    public static ILookup<ulong?, int> ByNamespace() => Ids().ToLookup(pid => NamespaceOf(pid, "net"));

    /// <param name="kind">A name in /proc/PID/ns.</param>
    /// <returns>Its inode; null: the process is gone.</returns>
    public static ulong? NamespaceOf(int pid, string kind) =>
        Try(() => new FileInfo(PathOf(pid, $"ns/{kind}")).LinkTarget)?.Split('[', ']') is [_, var inode, _]
            ? ulong.Parse(inode, CultureInfo.InvariantCulture)
            : null;

    /// <returns>Null: the process is gone.</returns>
    public static int? ParentOf(int pid) => StatFields(pid) is [_, var parent, ..] ? int.Parse(parent, CultureInfo.InvariantCulture) : null;

    public static string? GroupOf(int pid) => StatFields(pid) is [_, _, var group, ..] ? group : null;

    /// <summary>The name of its program, up to 15 characters. Unlike <c>cmdline</c>, it can be read while the process is stuck.</summary>
    public static string? NameOf(int pid) => Read(pid, "comm")?.Trim();

    /// <summary>A field of /proc/PID/status, such as <c>CapEff</c>.</summary>
    public static string? StatusOf(int pid, string field) => Read(pid, "status")?.Split('\n')
        .FirstOrDefault(line => line.StartsWith(field + ":", StringComparison.Ordinal))?[(field.Length + 1)..].Trim();

    /// <summary>The path of its network namespace.</summary>
    public static string NetnsPath(int pid) => PathOf(pid, "ns/net");

    /// <summary>Its file descriptors, each with what it refers to: a path, or a name such as <c>socket:[4711]</c>.</summary>
    public static List<(int Fd, string Target)> DescriptorsOf(int pid)
    {
        var descriptors = new List<(int, string)>();
        try
        {
            foreach (var link in new DirectoryInfo(PathOf(pid, "fd")).EnumerateFileSystemInfos())
            {
                if (link.LinkTarget is { } target)
                    descriptors.Add((int.Parse(link.Name, CultureInfo.InvariantCulture), target));
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The process has exited, or is another user's.
        }
        return descriptors;
    }

    /// <summary>Paths to the files that the other processes of this one's process group have open for reading only.</summary>
    public static List<string> FilesReadByPipeline()
    {
        var own = GroupOf(Environment.ProcessId);
        return
        [
            .. from pid in Ids()
               where pid != Environment.ProcessId && GroupOf(pid) == own
               from descriptor in DescriptorsOf(pid)
               where IsReadOnly(Read(pid, $"fdinfo/{descriptor.Fd}"))
               select PathOf(pid, $"fd/{descriptor.Fd}"),
        ];

        // The flags are octal, and their lowest two bits are 0 for O_RDONLY.
        static bool IsReadOnly(string? info) =>
            info?.Split('\n').Any(line => line.StartsWith("flags:", StringComparison.Ordinal) && line[^1] is '0' or '4') == true;
    }

    /// <summary>One of a process's files in /proc; null: the process is gone.</summary>
    public static string? Read(int pid, string file) => Try(() => File.ReadAllText(PathOf(pid, file)));

    /// <summary>
    /// Field 22 of /proc/PID/stat (proc(5)), which tells a process from a later one with the same pid. Null: it is gone, or a zombie.
    /// A zombie whose other threads are still exiting counts as running: on a busy disk it can hold its ports for seconds.
    /// </summary>
    public static string? StartTime(int pid)
    {
        const int State = 0, Threads = 17, Started = 19;
        if (StatFields(pid) is not { } fields)
            return null;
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

    /// <summary>The fields of /proc/PID/stat after the command's name.</summary>
    private static string[]? StatFields(int pid) =>
        Read(pid, "stat") is { Length: > 0 } stat ? stat[(stat.LastIndexOf(')') + 2)..].Split(' ') : null;

    private static string PathOf(int pid, string file) => string.Create(CultureInfo.InvariantCulture, $"/proc/{pid}/{file}");

    private static string? Try(Func<string?> read)
    {
        try
        {
            return read();
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The process has exited.
            return null;
        }
    }
}
