namespace OverlayNet.TestHarness;

/// <summary>Something that real hosts have and bare namespaces lack. <c>tools/lib/host-profiles.sh</c> has the details.</summary>
public sealed record HostProfile(string Name)
{
    /// <summary>A second interface, eth1 (203.0.113.N), with the default route.</summary>
    public static HostProfile PublicNic { get; } = new("public-nic");

    /// <summary>An nftables firewall that drops input and forwarding, except for the cluster's ports.</summary>
    public static HostProfile DefaultDrop { get; } = new("default-drop");

    /// <summary>A running dockerd, with its bridge and its iptables rules.</summary>
    public static HostProfile Docker { get; } = new("docker");

    /// <summary>IPv6 disabled by sysctl.</summary>
    public static HostProfile NoIpv6 { get; } = new("no-ipv6");

    /// <summary>Strict reverse path and ARP filters, and the other sysctls of hardening guides.</summary>
    public static HostProfile Hardened { get; } = new("hardened");
}
