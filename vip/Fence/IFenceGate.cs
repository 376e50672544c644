using System.Net;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Vip.Fence;

/// <summary>The kernel's hand on a VIP set: what answers for it does so only before the deadline.</summary>
public interface IFenceGate : IDisposable
{
    /// <summary>Which gate, for status output.</summary>
    string Name { get; }

    /// <summary>
    /// Sets the absolute moment, on the boot-time clock, from which nothing passes; zero or less: shut now;
    /// <see cref="TimeSpan.MaxValue"/>: open (unfenced). The kernel keeps to it whatever becomes of this process.
    /// </summary>
    /// <exception cref="Kernel.KernelException">The kernel refused: the gate is where it was.</exception>
    void SetDeadline(TimeSpan bootTime);

    /// <summary>Keeps other addresses from here on, without a moment in which it is open or shut otherwise than its deadline
    /// says.</summary>
    /// <param name="config">Of the same name and interfaces.</param>
    /// <exception cref="Kernel.KernelException">The kernel refused: the gate keeps what it kept.</exception>
    void Keep(FenceGateConfig config);

    /// <summary>Takes the gate away: for a VIP set that is no longer fenced on this node.</summary>
    void Remove();
}

/// <summary>
/// Tells this virtual router's advertisements from those of another one with the same VRID: an address in them, and its place in the list.
/// </summary>
/// <param name="Place">Counted from 0.</param>
public readonly record struct GuardedAdvertisement(byte VirtualRouterId, IPAddress Address, int Place)
{
    /// <summary>The last address: the first one of IPv6 is link-local and may be made of the VRID alone.</summary>
    public static GuardedAdvertisement Of(VrrpConfig config) =>
        new(config.VirtualRouterId, config.Addresses[^1].Address, config.Addresses.Count - 1);
}

/// <summary>What a gate has to keep: whose traffic, and where announcements go out.</summary>
public sealed record FenceGateConfig
{
    /// <summary>Names kernel objects; letters, digits and dashes, at most 40.</summary>
    public required string Name { get; init; }
    /// <summary>Where the virtual routers run and announcements go out; everything else is kept on every interface.</summary>
    public required IReadOnlyList<string> Interfaces { get; init; }

    /// <summary>Macvlans that the addresses live on instead of <see cref="Interfaces"/>.</summary>
    public IReadOnlyList<string> Macvlans { get; init; } = [];
    public required IReadOnlyList<IPAddress> Addresses { get; init; }

    /// <summary>Advertisements that must not leave.</summary>
    public required IReadOnlyList<GuardedAdvertisement> Advertisements { get; init; }

    /// <summary>
    /// TCP ports that the host's ruleset translates to a service. After a flush the host itself would reset their connections until the
    /// rules are back; <see cref="BpfGate"/> drops those resets, so clients retransmit instead.
    /// </summary>
    public IReadOnlyList<IPEndPoint> ServicePorts { get; init; } = [];
}

/// <summary>Several gates as one: a packet passes only where all are open.</summary>
public sealed class CombinedGate(params IReadOnlyList<IFenceGate> gates) : IFenceGate
{
    public string Name => string.Join(" + ", gates.Select(g => g.Name));

    public void SetDeadline(TimeSpan bootTime)
    {
        foreach (var gate in gates)
            gate.SetDeadline(bootTime);
    }

    public void Keep(FenceGateConfig config)
    {
        foreach (var gate in gates)
            gate.Keep(config);
    }

    public void Remove()
    {
        foreach (var gate in gates)
            gate.Remove();
    }

    public void Dispose()
    {
        foreach (var gate in gates)
            gate.Dispose();
    }
}
