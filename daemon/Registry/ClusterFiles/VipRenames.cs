using System.Net;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Recognizes a floating VIP that has a new name in a cluster file by its addresses. Pure.</summary>
internal static class VipRenames
{
    /// <param name="added">Floating VIPs of the file whose names the cluster does not have.</param>
    /// <param name="dropped">Floating VIPs that the file owns and no longer names.</param>
    /// <returns>By their new names, the dropped ones that can be updated in place.</returns>
    public static Dictionary<string, FloatingVip> Find(IEnumerable<VipCreateRequest> added, List<FloatingVip> dropped)
    {
        var renames = new Dictionary<string, FloatingVip>();
        foreach (var wanted in added)
        {
            if (dropped.Find(vip => SharesAddress(vip, wanted) && !renames.ContainsValue(vip) && CanBecome(vip, wanted)) is { } found)
                renames.TryAdd(wanted.Name, found);
        }
        return renames;
    }

    public static bool SharesAddress(FloatingVip vip, VipCreateRequest wanted) =>
        Parse(vip.Addresses).Intersect(Parse(wanted.Addresses)).Any();

    private static bool CanBecome(FloatingVip vip, VipCreateRequest wanted)
    {
        try
        {
            Unchangeable.Check(vip, wanted);
        }
        catch (RegistryException)
        {
            return false;
        }
        return Parse(vip.Addresses).Select(address => address.AddressFamily).ToHashSet()
            .SetEquals(Parse(wanted.Addresses).Select(address => address.AddressFamily));
    }

    // A malformed address is reported when the floating VIP is planned.
    private static IEnumerable<IPAddress> Parse(IEnumerable<string>? addresses) =>
        (addresses ?? []).Select(text => IPAddress.TryParse(text.Split('/')[0], out var address) ? address : null).OfType<IPAddress>();
}
