using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Apply;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Runtimes.Docker;
using OverlayNet.Daemon.Runtimes.Podman;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Overlay;

namespace OverlayNet.Daemon.Diagnosis;

/// <summary>
/// What only the daemon itself can say of this node: whether its kernel is what it wants, and what it could not do. Changes
/// nothing. All that can be seen from outside is checked by <c>overlaynet doctor</c>, which works without a daemon too.
/// </summary>
internal sealed class Doctor(NodeAgent agent, DaemonOptions options, TimeProvider time, DockerRuntime? docker, string? dockerPluginError,
    PodmanFollower? podman, IReadOnlyList<ListenerFailure> listeners, RecoveryFindings recovery)
{
    public const string MovedManagers = "if the managers have moved, 'overlaynet join --token TOKEN MANAGER' points this node to them";

    private const int MaxNames = 5;
    private static readonly TimeSpan PendingTimeout = TimeSpan.FromSeconds(5), ManagerTimeout = TimeSpan.FromSeconds(5);

    public DoctorReport Examine()
    {
        (string Name, Func<IEnumerable<Finding>> Check)[] checks =
        [
            ("kernel.features", Features),
            ("registry.lag", Lag),
            ("identity", () => IdentityFindings.Of(agent)),
            ("recovery", recovery.All),
            ("host.underlay", () => HostFindings.Of(agent)),
            ("host.forwarding", Forwarding),
            (UpstreamFindings.Check, () => UpstreamFindings.Of(agent.Dns.Outages, agent.Dns.DumpUpstreams().Count, agent.Follower.Current)
                .Concat(UpstreamFindings.OfRejecting(agent.Dns.RejectingUpstreams, agent.Dns.Outages))),
            ("dns.search-list", SearchDomains),
            ("tunnel", () => TunnelFindings.Of(agent)),
            ("peers", () => PeerFindings.Of(agent)),
            ("health", () => SummaryFindings.Of(SummaryView.Of(agent.Follower), time.GetUtcNow())),
            ("desired-state", DesiredState),
            ("state.slow-disk", () => DiskAndClock.Disk(options.State, agent.Membership.Role == NodeRole.Manager)),
            ("clock.certificate", () => DiskAndClock.Clock(options.State, time.GetUtcNow())),
            ("withdrawals", PendingChanges),
            ("daemon.loops", LoopHealth.Examine),
            (ListenerFailure.Check, () => listeners.Select(failure => failure.Finding)),
            ("docker", () => docker?.Examine(dockerPluginError) ?? []),
            ("podman", () => podman?.Examine() ?? []),
        ];
        var findings = new List<Finding>();
        foreach (var (name, check) in checks)
        {
            try
            {
                findings.AddRange(check());
            }
            catch (Exception e) when (e is IOException or InvalidDataException)
            {
                findings.Add(new Finding
                {
                    Severity = "error",
                    Check = name,
                    Object = agent.Membership.NodeName,
                    Message = $"this check could not run: {e.Reason()}",
                });
            }
        }
        return new DoctorReport
        {
            Node = agent.Membership.NodeName,
            Checked = [.. checks.Select(check => check.Name)],
            Findings = findings,
        };
    }

    private IEnumerable<Finding> SearchDomains()
    {
        if (SearchList.Of([], agent.Follower.Current.ClusterDomain, agent.Attachments.ReadHostSearch()).Omitted is [_, ..] omitted)
            yield return new Finding
            {
                Severity = "warning",
                Check = "dns.search-list",
                Object = agent.Membership.NodeName,
                Message = $"the host's search list is too long for musl and CNI containers, which do not get {string.Join(", ", omitted)}",
                Remedy = "shorten the 'search' line of the host's resolv.conf, or use full names in those containers",
            };
    }

    private IEnumerable<Finding> Features() => agent.Features
        .Where(feature => feature is { Required: true, Present: false } && !agent.IsWitness)
        .Select(feature => new Finding
        {
            Severity = "error",
            Check = "kernel.features",
            Object = feature.Name,
            Message = $"the kernel lacks the required feature {feature.Name}",
            Remedy = feature.Otherwise,
        });

    private IEnumerable<Finding> Lag()
    {
        var snapshot = agent.Follower.Current;
        if (agent.Follower.Silent > ManagerTimeout && !agent.Heartbeat.IsNodeRemoved)
        {
            yield return new Finding
            {
                Severity = "error",
                Check = "registry.lag",
                Object = string.Join(", ", agent.Membership.Managers),
                Message = "no manager has responded " +
                    $"{(agent.Follower.SinceContact is { } s ? $"for {s.TotalSeconds:0} s" : "since startup")}; " +
                    $"this node is running on its cached cluster state (revision {snapshot.Revision})",
                Remedy = $"check that the managers are running and that their API port (TCP) is reachable from this node; {MovedManagers}",
            };
        }
        else if (agent.Follower.Stale)
        {
            var released = snapshot.Vips.Values.Where(vip => vip is { Mode: FloatingVipMode.Fenced, StoreLoss: StoreLoss.Release })
                .Select(vip => vip.Name).Order(StringComparer.Ordinal).ToList();
            yield return new Finding
            {
                Severity = "error",
                Check = "registry.majority",
                Object = string.Join(", ", agent.Membership.Managers),
                Message = "the managers have lost their majority, so changes are refused and new containers cannot attach",
                Evidence = released.Count > 0 ? $"these floating VIPs go down without a majority: {string.Join(", ", released)}" : null,
                Remedy = "start the managers that 'overlaynet node ls --managers' lists as unreachable; if they are lost for good, " +
                    "see 'overlaynet recover --help'",
            };
        }
        if (snapshot.Revision - agent.Reconciler.AppliedRevision > 0)
        {
            yield return new Finding
            {
                Severity = "warning",
                Check = "registry.lag",
                Object = agent.Membership.NodeName,
                Message = $"this node has received revision {snapshot.Revision} of the cluster state " +
                    $"but has applied only revision {agent.Reconciler.AppliedRevision}",
                Evidence = agent.Reconciler.Last.Errors.Count > 0 ? string.Join("; ", agent.Reconciler.Last.Errors.Values) : null,
            };
        }
        foreach (var (id, error) in agent.Reconciler.Last.Errors)
        {
            yield return new Finding
            {
                Severity = "error",
                Check = "registry.lag",
                Object = snapshot.Networks.GetValueOrDefault(id)?.Name
                    ?? snapshot.Endpoints.GetValueOrDefault(id)?.Name ?? (id.Length > 0 ? id : agent.Membership.NodeName),
                Message = "this part of the cluster's configuration could not be applied on this node",
                Evidence = error,
                Remedy = "fix the reported error; the daemon retries every few seconds, and 'overlaynet status' shows the latest errors",
            };
        }
    }

    private IEnumerable<Finding> PendingChanges() => agent.Journal.Pending
        .Where(entry => time.GetElapsedTime(entry.Since) >= PendingTimeout).GroupBy(entry => entry.Edit.IsRemoval)
        .Select(group => group.Key ? PendingRemovals([.. group]) : PendingEndpoints([.. group]));

    private static Finding PendingRemovals(List<PendingChange> pending) => new()
    {
        Severity = "error",
        Check = "withdrawals.pending",
        Object = NamesOf(pending),
        Message = $"{(pending.Count == 1 ? "a stopped container is" : $"{pending.Count} stopped containers are")} still registered " +
            "with the managers, so other nodes keep sending traffic to dead endpoints",
        Evidence = pending[0].Refusal,
        Remedy = "restore the connection to the managers, or remove the endpoint on a manager: overlaynet endpoint rm NAME",
    };

    private static Finding PendingEndpoints(List<PendingChange> pending) => new()
    {
        Severity = "error",
        Check = "endpoints.pending",
        Object = NamesOf(pending),
        Message = $"{(pending.Count == 1 ? "a container" : $"{pending.Count} containers")} started or changed without a manager; " +
            "this is in effect on this node, but other nodes do not know it yet",
        Evidence = pending[0].Refusal,
        Remedy = "restore the connection to the managers; the node then reports the changes by itself",
    };

    private static string NamesOf(List<PendingChange> pending) => string.Join(", ", pending.Take(MaxNames).Select(entry => entry.Name)) +
        (pending.Count > MaxNames ? $" and {pending.Count - MaxNames} more" : "");

    private IEnumerable<Finding> Forwarding()
    {
        var inherited = Overlay.Overlay.ForwardingSysctls.Where(agent.Sysctls.IsInherited).Select(name => name.Replace('/', '.')).ToList();
        if (options.InheritedForwarding != InheritedForwarding.Warn || inherited.Count == 0)
            yield break;
        yield return new Finding
        {
            Severity = "warning",
            Check = "host.forwarding",
            Object = string.Join(", ", inherited),
            Message = "IP forwarding is on for all traffic, so this host may route between its interfaces for anyone",
            Evidence = "forwarding was on before OverlayNet was upgraded; the earlier release or another program turned it on",
            Remedy = "set firewall.inheritedForwarding in overlaynetd.yaml and reload overlaynetd: 'keep' if this host is a router or " +
                "runs Docker, podman or libvirt; otherwise 'restrict'",
        };
    }

    private IEnumerable<Finding> DesiredState() =>
        agent.Plane.Observe(agent.Follower.Current, agent.Reconciler.Suppressed).Select(difference => new Finding
        {
            Severity = "error",
            Check = $"desired-state.{difference.Part}",
            Object = difference.Object,
            Message = difference.Difference,
            Remedy = "wait a few seconds for the daemon to repair this; if it recurs, " +
                "find the program on this host that changes the network configuration",
        });
}
