using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Fence;

/// <summary>A kind of place where a <see cref="BpfGate"/> runs. Each has its own program.</summary>
/// <param name="Direct">The VIP's interface, its macvlan, or the loopback: nothing to or from the VIP passes a shut gate. On other links,
/// what the node routes for the VIP's holder passes.</param>
/// <param name="Ethernet">Packets begin with an Ethernet header, unlike those of WireGuard or IPIP.</param>
internal readonly record struct GateHook(bool Direct, bool Ethernet, bool Egress)
{
    public static IReadOnlyList<GateHook> All { get; } =
        [.. Enumerable.Range(0, 8).Select(slot => new GateHook((slot & 4) != 0, (slot & 2) != 0, (slot & 1) != 0))];

    /// <summary>Index in the gate's program array. A successor adopts that array, so the numbers must not change.</summary>
    public uint Slot => (Direct ? 4u : 0) | (Ethernet ? 2u : 0) | (Egress ? 1u : 0);

    public static GateHook IngressOf(Link link, bool direct) => new(direct, Ethernet: link.Mac is not null, Egress: false);
}
