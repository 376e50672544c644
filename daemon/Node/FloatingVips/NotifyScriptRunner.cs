using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.FloatingVips;

/// <summary>
/// Runs notify scripts as keepalived does: side by side and without a timeout. The scripts of a set's previous state change get a moment
/// to finish first, so that quick scripts see the states in order. Thread-safe.
/// </summary>
/// <param name="failed">Receives a call that failed and the reason.</param>
internal sealed class NotifyScriptRunner(Action<NotifyScriptCall, string> failed)
{
    private static readonly TimeSpan HeadStart = TimeSpan.FromSeconds(1);
    private static readonly string[] CgroupRoots = ["/sys/fs/cgroup", "/sys/fs/cgroup/unified"];

    // For each set's latest state change: when the next one's scripts may start, and when its own have all exited.
    private readonly Dictionary<string, (Task Turn, Task Exited)> _latest = [];

    public void Run(string set, IReadOnlyList<NotifyScriptCall> calls)
    {
        lock (_latest)
        {
            foreach (var finished in _latest.Where(entry => entry.Value.Exited.IsCompleted).Select(entry => entry.Key).ToList())
                _latest.Remove(finished);
            var previous = _latest.GetValueOrDefault(set).Turn ?? Task.CompletedTask;
            var started = StartAsync(previous);
            _latest[set] = (TurnAsync(started), ExitedAsync(started));
        }

        async Task<List<Task<bool>>> StartAsync(Task previous)
        {
            // The caller may be the VRRP thread, which must not start processes.
            await previous.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
            return [.. calls.Select(call => Supervisor.GuardAsync("vip notify scripts", call.Name, () => RunAsync(call), default))];
        }

        static async Task ExitedAsync(Task<List<Task<bool>>> started) => await Task.WhenAll(await started);
        static async Task TurnAsync(Task<List<Task<bool>>> started) =>
            await Task.WhenAny(Task.WhenAll(await started), Task.Delay(HeadStart));
    }

    /// <summary>Waits for the scripts of every set's latest state change. Those that take longer go on running.</summary>
    public void Wait(TimeSpan timeout)
    {
        Task[] running;
        lock (_latest)
            running = [.. _latest.Values.Select(latest => latest.Exited)];
        Task.WaitAll(running, timeout);
    }

    /// <summary>
    /// When the daemon stops, its unit ends everything in the service's own control group. What a script has started, such as HAProxy,
    /// must go on running, as it does under keepalived.
    /// </summary>
    /// <returns>Null: the daemon does not run as its systemd service, or cannot create the group.</returns>
    private static string? OwnCgroup()
    {
        var service = File.ReadLines("/proc/self/cgroup").FirstOrDefault(
            line => line.StartsWith("0::", StringComparison.Ordinal) && line.EndsWith("/overlaynetd.service", StringComparison.Ordinal));
        if (service is null || CgroupRoots.Select(root => root + service[3..]).FirstOrDefault(Directory.Exists) is not { } parent)
            return null;
        var group = $"{parent}/notify-scripts";
        try
        {
            FileOps.CreateDirectory(group, FileOps.PublicDirectory);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // Also after it was created: the cgroup file system cannot be synced.
        }
        return Directory.Exists(group) ? group : null;
    }

    private async Task RunAsync(NotifyScriptCall call)
    {
        try
        {
            using var process = Launcher.StartKeepalivedScript(CommandSyntax.Split(call.Command)!, call.User, call.Secure, OwnCgroup());
            await process.WaitForExitAsync();
            if (process.ExitCode != 0)
                failed(call, $"exit code {process.ExitCode}");
        }
        catch (IOException e)
        {
            failed(call, e.Reason());
        }
    }
}
