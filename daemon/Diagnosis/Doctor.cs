using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Apply;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Host;
using OverlayNet.Daemon.Runtimes.Docker;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Overlay;

namespace OverlayNet.Daemon.Diagnosis;

/// <summary>
/// What only the daemon itself can say of this node: whether its kernel is what it wants, and what it could not do. Changes
/// nothing. All that can be seen from outside is checked by <c>overlaynet doctor</c>, which works without a daemon too.
/// </summary>
internal sealed class Doctor(NodeAgent agent, DaemonOptions options, TimeProvider time, DockerRuntime? docker, string? dockerPluginError,
    IReadOnlyList<ListenerFailure> listeners)
{
    private const int MostNames = 5;
    private static readonly TimeSpan PatienceWithWithdrawals = TimeSpan.FromSeconds(5), PatienceWithManagers = TimeSpan.FromSeconds(5);

    public DoctorReport Examine()
    {
        (string Name, Func<IEnumerable<Finding>> Check)[] checks =
        [
            ("kernel.features", Features),
            ("registry.lag", Lag),
            ("identity", () => IdentityFindings.Of(agent)),
            ("host.underlay", Underlay),
            ("host.forwarding", Forwarding),
            ("tunnel", () => TunnelFindings.Of(agent)),
            ("peers", () => PeerFindings.Of(agent)),
            ("desired-state", DesiredState),
            ("state.slow-disk", () => DiskAndClock.Disk(options.State, agent.Membership.Role == NodeRole.Manager)),
            ("clock.certificate", () => DiskAndClock.Clock(options.State, time.GetUtcNow())),
            ("withdrawals", Withdrawals),
            ("daemon.loops", LoopHealth.Examine),
            (ListenerFailure.Check, () => listeners.Select(failure => failure.Finding)),
            ("docker", () => docker?.Examine(dockerPluginError) ?? []),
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
                    Message = $"the check itself failed: {e.Message}",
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

    private IEnumerable<Finding> Features() => agent.Features
        .Where(feature => feature is { Required: true, Present: false })
        .Select(feature => new Finding
        {
            Severity = "error",
            Check = "kernel.features",
            Object = feature.Name,
            Message = $"this kernel cannot make {feature.Name}",
            Remedy = feature.Otherwise,
        });

    private IEnumerable<Finding> Lag()
    {
        var snapshot = agent.Follower.Current;
        if (agent.Follower.Silent > PatienceWithManagers)
        {
            yield return new Finding
            {
                Severity = "error",
                Check = "registry.lag",
                Object = string.Join(", ", agent.Membership.Managers),
                Message = $"no manager has been " +
                    $"heard {(agent.Follower.SinceContact is { } s ? $"for {s.TotalSeconds:0} s" : "since the start")}; revision {snapshot.Revision} is served",
                Remedy = "check that the managers run and that TCP to their API port passes",
            };
        }
        if (snapshot.Revision - agent.Reconciler.AppliedRevision > 0)
        {
            yield return new Finding
            {
                Severity = "warning",
                Check = "registry.lag",
                Object = agent.Membership.NodeName,
                Message = $"revision {snapshot.Revision} is known, {agent.Reconciler.AppliedRevision} is applied",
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
                Message = "could not be applied",
                Evidence = error,
                Remedy = "the daemon tries again every few seconds; 'overlaynet status' has the newest error of each part",
            };
        }
    }

    private IEnumerable<Finding> Withdrawals()
    {
        if (agent.Withdrawals.PendingFor(PatienceWithWithdrawals) is not { Count: > 0 } pending)
            yield break;
        yield return new Finding
        {
            Severity = "error",
            Check = "withdrawals.pending",
            Object = string.Join(", ", pending.Take(MostNames).Select(endpoint => endpoint.Name)) +
                (pending.Count > MostNames ? $" and {pending.Count - MostNames} more" : ""),
            Message = $"withdrawals are " +
                $"pending: {(pending.Count == 1 ? "a container of this node has ended and is" : $"{pending.Count} containers of this node have ended and are")} still in the registry, so other nodes go on sending to what is gone",
            Evidence = pending[0].Refusal,
            Remedy = "bring the managers back, or take the endpoint out on a manager: overlaynet endpoint rm NAME",
        };
    }

    private IEnumerable<Finding> Underlay()
    {
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route);
        var mtu = HostFacts.MtuOf(socket, agent.Membership.Address);
        foreach (var network in agent.Follower.Current.Networks.Values.Where(
            network => network.Mtu > OverlayMtu.Of(agent.Membership.Address, mtu, network.Encrypted)))
        {
            yield return new Finding
            {
                Severity = "error",
                Check = "host.underlay",
                Object = network.Name,
                Message = $"the network's MTU {network.Mtu} does not fit the underlay's {mtu} less the encapsulation",
                Remedy = $"create the network without --mtu, or raise the underlay's MTU " +
                    $"to {network.Mtu + mtu - OverlayMtu.Of(agent.Membership.Address, mtu, network.Encrypted)}",
            };
        }
    }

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
            Evidence = "it was on before the upgrade; either the earlier OverlayNet release or another program turned it on",
            Remedy = "set firewall.inheritedForwarding in overlaynetd.yaml and restart overlaynetd: 'keep' if this host is a router or " +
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
            Remedy = "the daemon mends this by itself within seconds; if it comes back, something else on this host changes it",
        });
}
