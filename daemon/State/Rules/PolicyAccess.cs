using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Which changes of a policy the registry accepts, and which nodes may have a network that has one. Pure.</summary>
internal static class PolicyAccess
{
    public static PolicyParties PartiesOf(this Snapshot snapshot, Network network) => new(network, snapshot.EndpointsOf(network),
        [.. snapshot.OrderedServicesOf(network).Select(service => snapshot.BackendsOf(service))],
        new(snapshot.Nodes.Values, snapshot.Vips.Values, snapshot.Networks.Values));

    /// <summary>The network enforces a policy, and the node could not. It gets neither containers there nor published ports.</summary>
    public static bool Excludes(Network network, Node? node) =>
        network.EnforcesPolicy && node?.Features.Contains(NetworkPolicy.Feature) != true;

    /// <param name="change">Gives the new policy.</param>
    /// <exception cref="RegistryException">400: a rule or mode is invalid. 409: a node could not follow it.</exception>
    public static Network Change(Snapshot snapshot, Network network, Func<NetworkPolicy?> change)
    {
        var after = network with { Policy = Checked(change) };
        // Loosening it is allowed whatever the nodes can do.
        if (after.Policy is not null && (network.Policy is null || after.Policy.Strictest() > network.Policy.Strictest()))
        {
            // A node without a version has only just joined, and is excluded until it has reported its features.
            foreach (var node in snapshot.Nodes.Values.Where(node => node.Version.Length > 0)
                .OrderBy(node => node.Name, StringComparer.Ordinal))
                Require(node, "policy", null);
        }
        return after;
    }

    /// <exception cref="RegistryException">400: a rule or mode is invalid.</exception>
    public static T Checked<T>(Func<T> read)
    {
        try
        {
            return read();
        }
        catch (PolicyException e)
        {
            throw Refuse.Invalid("invalid-policy", e.Field, e.Value, e.Message, e.Remedy);
        }
    }

    /// <exception cref="RegistryException">409: the node cannot apply a policy.</exception>
    public static void Require(Node node, string field, string? value)
    {
        if (node.Features.Contains(NetworkPolicy.Feature))
            return;
        if (EarlierReleases.IsRunBy(node))
            throw Refuse.Conflict("node-too-old", field, value, $"node '{node.Name}' runs an earlier release, which has no network policy",
                "upgrade that node first");
        if (!node.Witness)
            throw Refuse.Conflict("policy-unsupported", field, value, $"node '{node.Name}' cannot enforce a network policy",
                "see 'overlaynet status' there for what its kernel lacks");
    }

    /// <summary>Only an operator loosens an enforced policy, never a restore or rollback.</summary>
    /// <param name="known">The network as a node, or the registry before a restore, has it.</param>
    public static bool Outlasts(Network known, Network stored) =>
        known.EnforcesPolicy && !NetworkPolicy.AreSame(known.Policy, stored.Policy)
        && known.Policy!.ChangedAtUnixMs > (stored.Policy?.ChangedAtUnixMs ?? 0);
}
