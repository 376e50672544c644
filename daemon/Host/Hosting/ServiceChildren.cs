using OverlayNet.Daemon.Configuration;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Hosting;

/// <summary>
/// The unit's ExecStopPost: stops what the daemon left in its service (etcd, wireguard-go) with SIGTERM, so that an etcd leader hands
/// over. systemd itself would send them the daemon's signal, and SIGQUIT or SIGABRT makes a Go program crash.
/// Notify scripts have a control group of their own below the service's, and are left running.
/// </summary>
internal static class ServiceChildren
{
    private static readonly TimeSpan Grace = TimeSpan.FromSeconds(10);

    /// <exception cref="ConfigurationException">Not run by systemd: the control group would be somebody's login session.</exception>
    public static async Task StopAsync()
    {
        // systemd sets it for ExecStop and ExecStopPost only (systemd.exec(5)).
        if (Environment.GetEnvironmentVariable("SERVICE_RESULT") is null)
            throw new ConfigurationException(
                "stop-children is only for the systemd unit's ExecStopPost; to stop the daemon, run 'systemctl stop overlaynetd'");
        var group = File.ReadAllText("/proc/self/cgroup");
        // Again, for what a script has started meanwhile.
        while (Others(group) is { Count: > 0 } pids)
            await Task.WhenAll(pids.Select(pid => ProcessTable.StopAsync(pid, Grace)));
    }

    private static List<int> Others(string group) =>
    [
        .. ProcessTable.All("cgroup").Where(process => process.Content == group).Select(process => process.Pid)
            .Where(pid => pid != Environment.ProcessId && ProcessTable.StartTime(pid) is not null),
    ];
}
