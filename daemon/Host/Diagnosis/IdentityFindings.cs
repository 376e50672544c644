using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Daemon.Diagnosis;

/// <summary>Whether this machine is its node, and has the node's address: one list for <c>status</c> and <c>doctor</c>, so that they
/// agree.</summary>
internal sealed class IdentityFindings(NodeContext local, DaemonOptions options, OwnSession? session, Heartbeat heartbeat)
{
    public IEnumerable<Finding> All()
    {
        var membership = local.Membership;
        if (session?.Refusal is { } refusal)
            yield return DoctorChecks.IdentityCopy.Found(membership.NodeName, refusal.Message, null, refusal.Remedy);
        if (heartbeat.Rejection is { Code: ErrorCodes.NodeUnadmitted } unadmitted)
        {
            yield return DoctorChecks.IdentityUnadmitted.Found(membership.NodeName, unadmitted.Message, null,
                unadmitted.Remedy);
        }
        else if (heartbeat.IsNodeRemoved)
        {
            yield return DoctorChecks.IdentityRemoved.Found(membership.NodeName,
                "this node was removed from the cluster, so the managers refuse it", null,
                "run 'overlaynet leave --force' on this host, then 'overlaynet join' to add it again");
        }
        if (session?.CopyAt is { } at)
        {
            yield return DoctorChecks.IdentityCopied.Found(membership.NodeName,
                $"another host, at {at}, uses a copy of this node's state directory and so has the same identity; " +
                    "the managers refuse that host, and this node is not affected",
                null, "on the cloned host, run 'overlaynet leave' and then 'overlaynet join' to give it its own identity");
        }
        if (session?.Problem is { } unmet)
        {
            yield return DoctorChecks.IdentityPlace.Found(membership.NodeName,
                "the change of node name or address was not applied, " +
                    $"so this node is still {membership.NodeName} at {membership.Address}: {unmet}",
                null, "set node.name and node.address to values that no other node uses, and restart the daemon");
        }
        if (local.Follower.Current.Nodes.GetValueOrDefault(membership.NodeId)?.Dc is { } dc && (options.GivenDc ?? dc) != dc)
        {
            yield return DoctorChecks.IdentityDc.Found(membership.NodeName,
                $"the setting node.dc is {options.GivenDc}, but applies only at init and join; this node is in {dc}", null,
                $"remove the setting, or run 'overlaynet cluster rename-dc --from {dc} {options.GivenDc}' on a manager");
        }
        if (options.AdvertiseAddress is { } advertised && !advertised.Equals(membership.Address))
        {
            yield return DoctorChecks.HostNat.Found(membership.NodeName,
                $"the setting node.advertiseAddress is {advertised}, but this node still advertises {membership.Address}", null,
                "use an address of the same IP version; demote a manager that runs etcd, and promote it once it has the address");
        }
        if (!RouteAddresses.HostHas(membership.HostAddress))
        {
            yield return DoctorChecks.HostUnderlay.Found(membership.HostAddress.ToString(), LostAddress.Message, null,
                LostAddress.Remedy(membership.NodeName, membership.Role, local.Follower.Current.Managers.Count()))
                .Concerning(Subjects.Underlay);
        }
    }

    /// <summary>A row of <c>status</c>; none where all is well.</summary>
    public IEnumerable<PartStatus> Part(long revision)
    {
        var findings = All().ToList();
        if (findings.Count == 0)
            yield break;
        var errors = findings.Where(finding => finding.Severity == Severity.Error).ToList();
        yield return new PartStatus
        {
            Name = "identity",
            Revision = revision,
            Ok = errors.Count == 0,
            Detail = string.Join("; ", findings.Except(errors).Select(finding => finding.Message)),
            LastError = errors.Count == 0 ? null : string.Join("; ", errors.Select(finding => $"{finding.Message}; {finding.Remedy}")),
        };
    }
}
