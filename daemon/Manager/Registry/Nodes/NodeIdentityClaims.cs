using System.Net;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Keeps the names and addresses of nodes unique.</summary>
internal static class NodeIdentityClaims
{
    /// <summary>Whether a node says that it has another name or address. A manager's address is the store's matter, too.</summary>
    public static bool IsElsewhere(Node node, HeartbeatRequest heartbeat) => heartbeat.Session is not null
        && ((heartbeat.Name ?? node.Name) != node.Name
            || (node.Role == NodeRole.Worker && !(heartbeat.Address ?? node.Address).Equals(node.Address)));

    /// <returns>The node where it says it is, or where it was and why.</returns>
    public static (Node Node, string? Problem) Relocate(Draft draft, Node node, HeartbeatRequest heartbeat)
    {
        if (!IsElsewhere(node, heartbeat))
            return (node, null);
        var after = node with
        {
            Name = Names.Label("name", heartbeat.Name ?? node.Name),
            Address = node.Role == NodeRole.Worker ? heartbeat.Address ?? node.Address : node.Address,
        };
        try
        {
            NodeAddresses.CheckReachable(after.Address);
            CheckNodeName(draft.Snapshot, after);
            CheckNodeAddress(draft.Snapshot, after);
        }
        catch (RegistryException e)
        {
            // It lives all the same.
            return (node, $"{e.Error.Message}; {e.Error.Remedy}");
        }
        if (after.Name != node.Name)
            Rename(draft, node, after);
        if (!after.Address.Equals(node.Address))
            Move(draft, node, after);
        return (after, null);
    }

    public static void Rename(Draft draft, Node before, Node after)
    {
        CheckNodeName(draft.Snapshot, after);
        draft.Release(Keys.NodeName(before.Name));
        draft.Claim(Keys.NodeName(after.Name), after.Id);
        foreach (var service in draft.Snapshot.Services.Values.Where(service => service.Nodes?.Contains(before.Name) == true))
            draft.Put(service with { Nodes = [.. service.Nodes!.Except([before.Name]).Union([after.Name]).Order(StringComparer.Ordinal)] });
    }

    public static void Move(Draft draft, Node before, Node after)
    {
        CheckNodeAddress(draft.Snapshot, after);
        draft.Release(Keys.NodeAddress(before.Address));
        draft.Claim(Keys.NodeAddress(after.Address), after.Id);
    }

    public static void CheckNodeName(Snapshot snapshot, Node node)
    {
        if (snapshot.Named(Kinds.Node, node.Name).FirstOrDefault(n => n.Id != node.Id) is { } other)
            throw Refuse.Conflict("name-taken", "name", node.Name, $"node {other.Id} at {other.Address} already has this name",
                $"choose another name with --name, or remove the old node with 'overlaynet node rm --force {other.Name}'");
    }

    public static void CheckNodeAddress(Snapshot snapshot, Node node)
    {
        if (snapshot.Nodes.Values.FirstOrDefault(n => n.Address.Equals(node.Address) && n.Id != node.Id) is { } other)
            throw Refuse.Conflict("address-taken", "address", node.Address.ToString(), $"node '{other.Name}' already has this address",
                $"give this node's own address, or remove the old node with 'overlaynet node rm --force {other.Name}'");
    }
}
