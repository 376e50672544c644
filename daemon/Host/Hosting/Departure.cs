using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Hosting;

/// <summary>What speaks against a node's leaving, by what it knows itself.</summary>
internal static class Departure
{
    /// <summary>Its registry is the cluster's only one: there is nobody to take the node out of it.</summary>
    public static bool IsOnlyManager(Snapshot known, Membership self) =>
        RoleOf(known, self) == NodeRole.Manager && known.Nodes.Values.All(node => node.Id == self.NodeId || node.Role != NodeRole.Manager);

    /// <exception cref="RegistryException">409: other nodes depend on this one. What is attached here goes with the node.</exception>
    public static void Check(Snapshot known, Membership self)
    {
        if (IsOnlyManager(known, self) && known.Nodes.Values.Where(node => node.Id != self.NodeId).Select(node => node.Name)
            .Order(StringComparer.Ordinal).ToList() is { Count: > 0 } others)
            throw Refuse.Conflict("last-manager", "node", self.NodeName,
                $"this node is the only manager, and other nodes depend on it: {string.Join(", ", others)}",
                "promote another node first ('overlaynet node promote --wait NODE'), make the other nodes leave first, " +
                    "or use --force to destroy the cluster state");
    }

    private static NodeRole RoleOf(Snapshot known, Membership self) =>
        known.Nodes.TryGetValue(self.NodeId, out var node) ? node.Role : self.Role;
}
