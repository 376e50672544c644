namespace OverlayNet.Overlay;

/// <summary>The kernel's limit on the ports of a network's bridge.</summary>
public static class BridgePorts
{
    /// <summary>A bridge has 1,023 ports (BR_MAX_PORTS less port 0). Four are kept for VXLAN and the node's own links.</summary>
    public const int MaxContainers = 1023 - 4;

    public const string Remedy = "start the container on another node, or on another network";

    public static readonly string Full =
        $"this node already has {MaxContainers} containers on the network, which is the port limit of a Linux bridge";
}
