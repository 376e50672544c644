using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.FloatingVips;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using OverlayNet.Vip.Fence;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Daemon.Diagnosis;

/// <summary>Composes what <c>floating-vip explain</c> shows: this node's view, which is the only one that counts for its gate.</summary>
internal sealed class VipExplainer(NodeContext local, FloatingVipRunner runner)
{
    private const string JustStarted = "started";

    // Longer than any hand-over takes.
    private const double NobodyAfterSeconds = 6;

    private static readonly TimeSpan ManagerSilence = TimeSpan.FromSeconds(5);

    /// <param name="reference">Name or id; null: all.</param>
    /// <exception cref="RegistryException">There is no such VIP.</exception>
    public List<VipExplanation> Explain(string? reference)
    {
        var snapshot = local.Follower.Current;
        IEnumerable<FloatingVip> vips = reference is null
            ? snapshot.Vips.Values.OrderBy(vip => vip.Name, StringComparer.Ordinal)
            : [Resolve.Vip(snapshot, reference)];
        return [.. vips.Select(vip => WithClusterView(Explain(snapshot, vip), snapshot, vip))];
    }

    /// <summary>One line of <c>overlaynet status</c>.</summary>
    public PartStatus Part()
    {
        var snapshot = local.Follower.Current;
        var explained = snapshot.Vips.Values.OrderBy(vip => vip.Name, StringComparer.Ordinal).Select(vip => Explain(snapshot, vip))
            .Where(vip => vip.State != "absent").ToList();
        var wrong = explained.FirstOrDefault(vip => vip.Failure is not null);
        return new PartStatus
        {
            Name = "floating vips",
            Revision = snapshot.Revision,
            Ok = wrong is null,
            LastError = wrong is null ? null : $"{wrong.Name}: {wrong.Failure}",
            Detail = string.Join(", ", explained.Select(vip => $"{vip.Name} {vip.State}")),
        };
    }

    /// <summary>Adds what concerns other nodes, which <c>status</c> does not need.</summary>
    private VipExplanation WithClusterView(VipExplanation explanation, Snapshot snapshot, FloatingVip vip)
    {
        var hasMajority = !local.Follower.Stale && local.Follower.SinceContact < ManagerSilence;
        var ownership = VipOwnershipView.Of(snapshot, vip, local.Membership.NodeId, OwnVipReports.Of(runner, vip),
            explanation.Holder, hasMajority);
        var risks = VipRisks.Of(snapshot, vip);
        List<string> remarks =
        [
            .. ownership.Unconverted.Select(node => $"{node}; {VipUnconvertedNode.Remedy}"),
            .. risks.Select(risk => $"{risk.Message}; {risk.Remedy}"),
        ];
        return explanation with
        {
            Ownership = ownership,
            Holder = explanation.Holder ?? (ownership.Holders is [var first, ..] ? first : null),
            // In plain VRRP, a router outside the cluster may be the master. Only a member would hear it.
            HasEgress = vip.Egress is not null,
            Unheld = explanation.Unheld || (vip.Mode == FloatingVipMode.Fenced && hasMajority && VipRisks.HasNoCandidate(snapshot, vip)),
            Risks = risks,
            Remarks = [.. remarks, .. explanation.Remarks],
            Alarms = [.. remarks, .. explanation.Alarms],
        };
    }

    private VipExplanation Explain(Snapshot snapshot, FloatingVip vip)
    {
        var set = vip.LeaseSet;
        var node = snapshot.Nodes.GetValueOrDefault(local.Membership.NodeId);
        var holder = snapshot.VipHolders.GetValueOrDefault(set);
        var seen = runner.Seen(set);
        List<string> remarks = [.. Standing(vip)];
        if (local.Follower.Stale && vip.Mode == FloatingVipMode.Fenced)
            remarks.Add("the managers have no majority, so the holder shown is the last known one; its lease cannot be renewed");
        var explanation = new VipExplanation
        {
            Name = vip.Name,
            Id = vip.Id,
            Addresses = vip.AllAddresses,
            Vrid = vip.Vrid,
            Interface = node is null ? vip.Interface : vip.InterfaceOn(node),
            NodeInterfaces = [.. FloatingVipRules.InterfaceSpecs(snapshot, vip)],
            EqualPriorities = vip.EqualPriorities,
            OnTakeover = vip.OnTakeover,
            Mode = vip.Mode,
            Node = local.Membership.NodeName,
            State = "absent",
            Reason = node is { Witness: true } ? "this node is a witness, which holds no floating VIPs"
                : node is null || vip.PriorityOf(node) == 0
                ? "this node is not a candidate for the floating VIP: it has no priority or lacks the required labels"
                : "the floating VIP is starting on this node",
            Holder = holder?.NodeId is { } id ? snapshot.Nodes.GetValueOrDefault(id)?.Name ?? id : null,
            Incarnation = seen.Incarnation,
            Epoch = seen.Epoch,
            Profile = vip.Profile,
            StoreLoss = vip.StoreLoss,
            SyncGroup = vip.SyncGroup,
            Service = vip.ServiceId is { } service ? snapshot.Services.GetValueOrDefault(service)?.Name ?? service : null,
            Alarms = [.. remarks],
            Remarks = [.. remarks],
            Revision = snapshot.Revision,
        };
        if (runner.Refusal(set) is { } refusal)
            return explanation with { State = "refused", Reason = refusal, Failure = refusal };
        if (runner.Instance(set) is not { } instance)
            return explanation;
        var now = BootClock.Now;
        explanation = explanation with
        {
            State = instance.State,
            Priority = instance.Priority.Priority,
            PriorityReason = instance.Priority.Reason,
            Peers = [.. Peers(snapshot, vip, instance, now)],
            Alarms = [.. explanation.Alarms, .. instance.Alarms],
        };
        explanation = instance.Fenced is { } fenced ? OfFence(explanation, fenced, now) : OfRouter(explanation, instance, now);
        var electionSeconds = instance.Fenced is null ? 4 * vip.AdvertMs / 1000.0 : 0;
        // A node whose link is down cannot hear the master, but may get its report.
        var isHeld = snapshot.Nodes.Values.Any(other => other.Id != node?.Id && VipMemberReport.Of(other, vip) is { Master: true });
        explanation = explanation with
        {
            Unheld = explanation.Holder is null && explanation.SecondsInState > Math.Max(NobodyAfterSeconds, electionSeconds)
                && (!isHeld || local.Follower.Stale),
        };
        return explanation with { Failure = FailureOf(explanation, instance, vip, local.Follower.IsFollowing) };
    }

    /// <param name="knowsLeases">False: a node that seems to be a rival may have got the lease since.</param>
    private static string? FailureOf(VipExplanation explanation, FloatingVipInstance instance, FloatingVip vip, bool knowsLeases) =>
        instance.CurrentRivals is [var rival, ..]
            ? $"{rival} also advertises this floating VIP, so two hosts may answer for it: " + (knowsLeases || instance.Fenced is null
                ? "find that host, and stop it or change its VRID"
                : "this node reaches no manager, so check with 'overlaynet floating-vip ls' on a manager whether that host holds the lease")
        : instance.TakeoverFailure(vip.Id) is { } reason ? new VipTakeoverFailure(explanation.Node, reason).ToString()
        : explanation.Unheld
            ? "no node holds this floating VIP; this node does not take it because: " +
                (explanation.Priority == 0 ? explanation.PriorityReason
                    : explanation is { Reason: JustStarted, Mode: FloatingVipMode.Fenced }
                        ? "the node has not yet received a lease from the managers"
                    : explanation.Reason)
        : null;

    private static VipExplanation OfFence(VipExplanation explanation, FencedVip fenced, TimeSpan now)
    {
        var fence = fenced.Node;
        var holds = fence.State == FenceState.Holder;
        var left = fence.Lease?.Record?.Holder is null ? null
            : holds ? fence.RenewedAt + fence.Config.Timing.Ttl - now
            : FenceRules.EligibleAt(fence) - now;
        return explanation with
        {
            Reason = fence.LastTransitionReason.Length > 0 ? fence.LastTransitionReason : JustStarted,
            SecondsInState = (now - (fence.LastTransitionAt == TimeSpan.Zero ? fence.StartedAt : fence.LastTransitionAt)).TotalSeconds,
            LeaseLeftMs = left is { } lease ? Math.Max(0, lease.TotalMilliseconds) : null,
            GateLeftMs = holds && fence.Deadline > now ? (fence.Deadline - now).TotalMilliseconds : null,
            Gate = fenced.GateName,
            // The holder knows its new lease before the snapshot shows it.
            Incarnation = holds ? fence.Version.Incarnation : explanation.Incarnation,
            Epoch = holds ? fence.Version.Epoch : explanation.Epoch,
        };
    }

    private static VipExplanation OfRouter(VipExplanation explanation, FloatingVipInstance instance, TimeSpan now)
    {
        var router = instance.Routers()[0];
        var master = instance.HeardMaster(now);
        return explanation with
        {
            Reason = router.LastTransitionReason.Length > 0 ? router.LastTransitionReason : JustStarted,
            SecondsInState = (now - (router.LastTransitionAt == TimeSpan.Zero ? instance.StartedAt : router.LastTransitionAt)).TotalSeconds,
            Holder = router.State == VrrpState.Active
                ? explanation.Node
                : explanation.Peers.FirstOrDefault(peer => peer.Address.Equals(master))?.Node ?? master?.ToString(),
            Gate = "none: plain VRRP has no protection against split brain",
        };
    }

    private static IEnumerable<VipPeer> Peers(Snapshot snapshot, FloatingVip vip, FloatingVipInstance instance, TimeSpan now)
    {
        var holder = snapshot.VipHolders.GetValueOrDefault(vip.LeaseSet);
        foreach (var (source, heard) in instance.Routers().Where(router => router.Config.VirtualRouterId == vip.Vrid
                && vip.HasFamily(router.Config.Family))
            .SelectMany(router => router.Heard).OrderBy(heard => heard.Key.ToString(), StringComparer.Ordinal))
        {
            yield return new VipPeer
            {
                Address = source,
                Node = NodeAt(snapshot, holder, source),
                Priority = heard.Advertisement.Priority,
                AdvertMs = heard.Advertisement.IntervalCs * 10,
                SecondsAgo = (now - heard.At).TotalSeconds,
            };
        }
    }

    private static string? NodeAt(Snapshot snapshot, VipHolder? holder, IPAddress source) =>
        snapshot.Nodes.Values.FirstOrDefault(node => node.AdvertisesFrom(source))?.Name
        ?? (holder?.NodeId is { } id && holder.Sources.Contains(source) ? snapshot.Nodes.GetValueOrDefault(id)?.Name : null);

    // What the configuration itself costs, said where an operator looks.
    private static IEnumerable<string> Standing(FloatingVip vip)
    {
        if (vip.Mode == FloatingVipMode.Vrrp)
        {
            yield return "plain VRRP mode: a network partition or a frozen node can leave two nodes holding the floating VIP (split brain)";
            yield break;
        }
        if (vip.StoreLoss == StoreLoss.Vrrp)
            yield return "while the managers are unreachable, the floating VIP falls back to plain VRRP, and two nodes may hold it";
        if (vip is { Profile: FenceProfile.Fast, StoreLoss: StoreLoss.Release })
            yield return "with --profile fast, if the managers' etcd leader fails, " +
                "the floating VIP is down until a new leader is elected";
    }
}
