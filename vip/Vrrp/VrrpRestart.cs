using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Vrrp;

/// <summary>When a new process continues as the Active Router in plain VRRP, where no lease says whether it still may.</summary>
public static class VrrpRestart
{
    // A renewal that is this late still costs no address.
    private static readonly TimeSpan Grace = TimeSpan.FromSeconds(5);

    /// <summary>
    /// How long the process may be away: the Active_Down_Interval of the slowest Backup, in the whole seconds that the kernel counts.
    /// Zero: the Backups are faster than any restart.
    /// </summary>
    public static TimeSpan MaxDowntime(VrrpConfig config) => TimeSpan.FromSeconds(
        Math.Floor(VrrpTimers.ActiveDownInterval(config.Version, priority: 0, config.AdvertisementIntervalCs).TotalSeconds));

    /// <summary>What the addresses get with each advertisement; null for the owner, whose addresses are its own.</summary>
    public static TimeSpan? AddressLifetime(VrrpConfig config) => config.IsOwner ? null : MaxDowntime(config) + Grace;

    /// <summary>Whether the link has all of the router's addresses, renewed less than <see cref="MaxDowntime"/> ago.</summary>
    /// <param name="onLink">What this daemon has added to the link.</param>
    public static bool CanResume(VrrpConfig config, IEnumerable<LinkAddress> onLink) => config.Owned.All(owned => onLink.Any(
        address => new VirtualAddress(address.Address, address.PrefixLength) == owned && address.ValidLifetime > Grace));
}
