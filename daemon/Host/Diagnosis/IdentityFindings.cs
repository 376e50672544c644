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
            yield return new Finding
            {
                Severity = "error",
                Check = "identity.copy",
                Object = membership.NodeName,
                Message = refusal.Message,
                Remedy = refusal.Remedy,
            };
        if (heartbeat.Rejection is { Code: ErrorCodes.NodeUnadmitted } unadmitted)
        {
            yield return new Finding
            {
                Severity = "error",
                Check = "identity.unadmitted",
                Object = membership.NodeName,
                Message = unadmitted.Message,
                Remedy = unadmitted.Remedy,
            };
        }
        else if (heartbeat.IsNodeRemoved)
        {
            yield return new Finding
            {
                Severity = "error",
                Check = "identity.removed",
                Object = membership.NodeName,
                Message = "this node was removed from the cluster, so the managers refuse it",
                Remedy = "run 'overlaynet leave --force' on this host, then 'overlaynet join' to add it again",
            };
        }
        if (session?.CopyAt is { } at)
        {
            yield return new Finding
            {
                Severity = "warning",
                Check = "identity.copied",
                Object = membership.NodeName,
                Message = $"another host, at {at}, uses a copy of this node's state directory and so has the same identity; " +
                    "the managers refuse that host, and this node is not affected",
                Remedy = "on the cloned host, run 'overlaynet leave' and then 'overlaynet join' to give it its own identity",
            };
        }
        if (session?.Problem is { } unmet)
        {
            yield return new Finding
            {
                Severity = "error",
                Check = "identity.place",
                Object = membership.NodeName,
                Message = "the change of node name or address was not applied, " +
                    $"so this node is still {membership.NodeName} at {membership.Address}: {unmet}",
                Remedy = "set node.name and node.address to values that no other node uses, and restart the daemon",
            };
        }
        if (local.Follower.Current.Nodes.GetValueOrDefault(membership.NodeId)?.Dc is { } dc && (options.GivenDc ?? dc) != dc)
        {
            yield return new Finding
            {
                Severity = "warning",
                Check = "identity.dc",
                Object = membership.NodeName,
                Message = $"the setting node.dc is {options.GivenDc}, but applies only at init and join; this node is in {dc}",
                Remedy = $"remove the setting, or run 'overlaynet cluster rename-dc --from {dc} {options.GivenDc}' on a manager",
            };
        }
        if (options.AdvertiseAddress is { } advertised && !advertised.Equals(membership.Address))
        {
            yield return new Finding
            {
                Severity = "warning",
                Check = "host.nat",
                Object = membership.NodeName,
                Message = $"the setting node.advertiseAddress is {advertised}, but this node still advertises {membership.Address}",
                Remedy = "use an address of the same IP version; demote a manager that runs etcd, and promote it once it has the address",
            };
        }
        if (!RouteAddresses.HostHas(membership.HostAddress))
        {
            yield return new Finding
            {
                Severity = "error",
                Check = "host.underlay",
                Object = membership.HostAddress.ToString(),
                Message = LostAddress.Message,
                Remedy = LostAddress.Remedy(membership.NodeName, membership.Role, local.Follower.Current.Managers.Count()),
            };
        }
    }

    /// <summary>A row of <c>status</c>; none where all is well.</summary>
    public IEnumerable<PartStatus> Part(long revision)
    {
        var findings = All().ToList();
        if (findings.Count == 0)
            yield break;
        var errors = findings.Where(finding => finding.Severity == "error").ToList();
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
