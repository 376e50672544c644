using System.Net;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Recognizes a floating VIP that has a new name in a cluster file by its addresses. Pure.</summary>
/// <param name="dropped">Floating VIPs that the file owns and no longer names.</param>
internal sealed class VipRenames(List<FloatingVip> dropped)
{
    private readonly ILookup<IPAddress, FloatingVip> _byAddress =
        dropped.SelectMany(vip => Parse(vip.Addresses), (vip, address) => (vip, address)).ToLookup(one => one.address, one => one.vip);

    /// <param name="added">Floating VIPs of the file whose names the cluster does not have.</param>
    /// <returns>By their new names, the dropped ones that can be updated in place.</returns>
    public Dictionary<string, FloatingVip> Find(IEnumerable<VipCreateRequest> added)
    {
        var (renames, used) = (new Dictionary<string, FloatingVip>(), new HashSet<string>());
        foreach (var wanted in added)
        {
            if (SharingAddress(wanted).FirstOrDefault(vip => !used.Contains(vip.Id) && CanBecome(vip, wanted)) is { } found
                && renames.TryAdd(wanted.Name, found))
                used.Add(found.Id);
        }
        return renames;
    }

    public IEnumerable<FloatingVip> SharingAddress(VipCreateRequest wanted) =>
        Parse(wanted.Addresses).SelectMany(address => _byAddress[address]).OrderBy(vip => vip.Name, StringComparer.Ordinal);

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
