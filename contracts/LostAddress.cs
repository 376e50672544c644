namespace OverlayNet.Contracts;

/// <summary>What the daemon and <c>doctor</c> say when the host no longer has the node's address.</summary>
public static class LostAddress
{
    public const string Message =
        "no interface of this host has the node's underlay address, so VXLAN traffic from other nodes cannot arrive";

    /// <param name="managers">How many the cluster has.</param>
    public static string Remedy(string name, NodeRole role, int managers) => role == NodeRole.Worker || managers == 1
        ? "add the address to an interface again, or set node.address to an address of this host and restart the daemon"
        : $"add the address to an interface again; to move this manager to another, use 'overlaynet node demote {name}' " +
            "on another manager, and 'node promote' once 'node ls' shows the new address";
}
