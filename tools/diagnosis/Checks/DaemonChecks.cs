using System.Globalization;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>The daemon's process: alive, not stopped, with the rights it needs.</summary>
internal static class DaemonChecks
{
    // Bits of CapEff (linux/capability.h).
    private static readonly (int Bit, string Name, string Use)[] Needed =
    [
        (12, "CAP_NET_ADMIN", "interfaces, routes and firewall rules"),
        (13, "CAP_NET_RAW", "probes and VRRP"),
        (10, "CAP_NET_BIND_SERVICE", "DNS on port 53"),
        (21, "CAP_SYS_ADMIN", "network namespaces"),
    ];

    public static IEnumerable<Diagnosed> Run(CheckupInput input) =>
        [.. Condition(input.Node), .. input.Node.Pid is { } pid
            ? Capabilities($"overlaynetd (pid {Text.Number(pid)})", ReadCapabilities(pid))
            : []];

    public static IEnumerable<Diagnosed> Condition(NodeView node)
    {
        var pid = node.Pid is { } known ? Text.Number(known) : "?";
        switch (node.Condition)
        {
            case DaemonCondition.Dead:
                yield return DoctorChecks.DaemonAlive.Diagnose("overlaynetd", node.Why!, null,
                    "start overlaynetd; it takes over the existing networks without interrupting them");
                break;
            case DaemonCondition.Frozen:
                yield return DoctorChecks.DaemonFrozen.Diagnose("overlaynetd",
                    $"overlaynetd (pid {pid}) on node {node.Name} is stopped: it makes no repairs and answers no DNS queries, " +
                        "and the managers will report this node as 'unmanaged' (no heartbeats)",
                            $"State: T (stopped) in /proc/{pid}/status",
                        $"kill -CONT {pid}, and find out what stopped the process (a debugger, a frozen cgroup)");
                break;
            case DaemonCondition.Hung:
                yield return DoctorChecks.DaemonHung.Diagnose("overlaynetd",
                    $"overlaynetd (pid {pid}) is running but not responding: {node.Why}", null,
                    $"check the daemon's log and /proc/{pid}/stack, then restart overlaynetd; containers stay attached during a restart");
                break;
        }
    }

    /// <param name="effective">CapEff; null: it could not be read.</param>
    public static IEnumerable<Diagnosed> Capabilities(string who, ulong? effective)
    {
        if (effective is not { } set)
            yield break;
        foreach (var (_, name, use) in Needed.Where(needed => (set >> needed.Bit & 1) == 0))
            yield return DoctorChecks.HostCapability.Diagnose(name, $"{who} lacks {name}, needed for {use}", $"CapEff {set:x16}",
                $"add {name} to AmbientCapabilities and CapabilityBoundingSet in the systemd unit, " +
                    $"or start the container with --cap-add {name["CAP_".Length..]}");
    }

    /// <summary>Of a process, from <c>/proc/PID/status</c>.</summary>
    public static ulong? ReadCapabilities(int pid) =>
        ulong.TryParse(ProcessTable.StatusOf(pid, "CapEff"), NumberStyles.HexNumber, CultureInfo.InvariantCulture, out var set)
            ? set
            : null;
}
