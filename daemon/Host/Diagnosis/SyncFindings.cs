using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Apply;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Sync;

namespace OverlayNet.Daemon.Diagnosis;

/// <summary>Whether this node has the managers' state, has applied it, and has reported its own changes.</summary>
internal sealed class SyncFindings(NodeContext local, Heartbeat heartbeat, Reconciler reconciler, DataPlane plane, EndpointJournal journal)
{
    private const string MovedManagers = "if the managers have moved, 'overlaynet join --token TOKEN MANAGER' points this node to them";
    private const int MaxNames = 5;
    private static readonly TimeSpan PendingTimeout = TimeSpan.FromSeconds(5);

    /// <summary>The row <c>agent</c> of <c>status</c>.</summary>
    public PartStatus Part(long revision)
    {
        var reachable = local.Follower.SinceContact < SummaryView.ManagerTimeout;
        var pending = journal.Pending.ToLookup(entry => entry.Edit.IsRemoval);
        return new PartStatus
        {
            Name = "agent",
            Revision = revision,
            Ok = reachable && !local.Follower.Stale && pending.Count == 0,
            LastError = !reachable
                ? $"{heartbeat.Trouble ?? "managers unreachable"}; using cached cluster state" +
                (heartbeat.IsNodeRemoved ? "" : $"; {MovedManagers}")
                : local.Follower.Stale ? "the managers have lost quorum; this node's cluster state may be out of date" : null,
            Detail = $"{pending[true].Count()} endpoint removals pending, " +
                (pending.Contains(false) ? $"{pending[false].Count()} endpoints waiting for a manager, " : "") +
                $"heartbeat delay {heartbeat.LatenessMs:0.0} ms (max {heartbeat.WorstLatenessMs:0} ms)",
        };
    }

    public IEnumerable<Finding> Lag()
    {
        var snapshot = local.Follower.Current;
        if (local.Follower.Silent > SummaryView.ManagerTimeout && !heartbeat.IsNodeRemoved)
        {
            yield return DoctorChecks.RegistryLag.Found(string.Join(", ", local.Membership.Managers),
                "no manager has responded " +
                    $"{(local.Follower.SinceContact is { } s ? $"for {s.TotalSeconds:0} s" : "since startup")}; " +
                    $"this node is running on its cached cluster state (revision {snapshot.Revision})",
                null,
                $"check that the managers are running and that their API port (TCP) is reachable from this node; {MovedManagers}")
                .Concerning(Subjects.Managers);
        }
        else if (local.Follower.Stale)
        {
            var released = snapshot.Vips.Values.Where(vip => vip is { Mode: FloatingVipMode.Fenced, StoreLoss: StoreLoss.Release })
                .Select(vip => vip.Name).Order(StringComparer.Ordinal).ToList();
            yield return DoctorChecks.RegistryMajority.Found(string.Join(", ", local.Membership.Managers),
                "the managers have lost their majority, so changes are refused and new containers cannot attach",
                released.Count > 0 ? $"these floating VIPs go down without a majority: {string.Join(", ", released)}" : null,
                RecoveryAdvice.WithoutMajority).Concerning(released.Select(Subjects.Vip));
        }
        if (snapshot.Revision - reconciler.AppliedRevision > 0)
        {
            yield return DoctorChecks.RegistryLag.Found(local.Membership.NodeName,
                $"this node has received revision {snapshot.Revision} of the cluster state " +
                    $"but has applied only revision {reconciler.AppliedRevision}",
                reconciler.Last.Errors.Count > 0 ? string.Join("; ", reconciler.Last.Errors.Values) : null, null).AsWarning();
        }
        foreach (var (id, error) in reconciler.Last.Errors)
        {
            yield return DoctorChecks.RegistryLag.Found(snapshot.Networks.GetValueOrDefault(id)?.Name
                    ?? snapshot.Endpoints.GetValueOrDefault(id)?.Name ?? (id.Length > 0 ? id : local.Membership.NodeName),
                "this part of the cluster's configuration could not be applied on this node", error,
                "fix the reported error; the daemon retries every few seconds, and 'overlaynet status' shows the latest errors")
                .Concerning(snapshot.Networks.TryGetValue(id, out var network) ? [Subjects.Network(network.Name)] : []);
        }
    }

    public IEnumerable<Finding> PendingChanges() => journal.Pending
        .Where(entry => local.Time.GetElapsedTime(entry.Since) >= PendingTimeout).GroupBy(entry => entry.Edit.IsRemoval)
        .Select(group => group.Key ? PendingRemovals([.. group]) : PendingEndpoints([.. group]));

    public IEnumerable<Finding> DesiredState() =>
        from difference in plane.Observe(reconciler.ReadInput())
        let check = difference.Part == "vip" ? DoctorChecks.DesiredStateVip : DoctorChecks.DesiredStateOverlay
        select check.Found(difference.Object, difference.Difference, null,
            "wait a few seconds for the daemon to repair this; if it recurs, " +
                "find the program on this host that changes the network configuration").Concerning(Subjects.Network(difference.Object));

    private static Finding PendingRemovals(List<PendingChange> pending) => DoctorChecks.WithdrawalsPending.Found(NamesOf(pending),
        $"{(pending.Count == 1 ? "a stopped container is" : $"{pending.Count} stopped containers are")} still registered " +
            "with the managers, so other nodes keep sending traffic to dead endpoints",
        pending[0].Refusal,
        "restore the connection to the managers, or remove the endpoint on a manager: overlaynet endpoint rm NAME")
        .Concerning(pending.Select(entry => Subjects.Endpoint(entry.Name)));

    private static Finding PendingEndpoints(List<PendingChange> pending) => DoctorChecks.EndpointsPending.Found(NamesOf(pending),
        $"{(pending.Count == 1 ? "a container" : $"{pending.Count} containers")} started or changed without a manager; " +
            "this is in effect on this node, but other nodes do not know it yet",
        pending[0].Refusal, "restore the connection to the managers; the node then reports the changes by itself");

    private static string NamesOf(List<PendingChange> pending) => string.Join(", ", pending.Take(MaxNames).Select(entry => entry.Name)) +
        (pending.Count > MaxNames ? $" and {pending.Count - MaxNames} more" : "");
}
