using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Daemon.FloatingVips;

/// <summary>The sysctls that floating VIPs need on their own macvlans, and on the host's links.</summary>
internal static class VipSysctls
{
    private const string Owner = "floating-vips", AllArpFilter = "net/ipv4/conf/all/arp_filter";

    /// <param name="used">Names of the links that floating VIPs have addresses on.</param>
    public static void Apply(HostSysctls sysctls, List<Link> links, Func<Link, bool> isOurMacvlan, IReadOnlySet<string> used)
    {
        var (macvlans, others) = (links.FindAll(link => isOurMacvlan(link)), links.FindAll(link => !isOurMacvlan(link)));
        // A parent would give out its own MAC address for its macvlan's addresses, in ARP replies and in its own requests.
        var arp = others.IntersectBy(macvlans.Select(link => link.Parent), link => link.Index)
            .SelectMany(link => new[] { (IPv4(link.Name, "arp_ignore"), "1"), (IPv4(link.Name, "arp_announce"), "2") });
        // Without this, removing the first address of a subnet removes the others too, even the node's own.
        var promotion = others.Where(link => used.Contains(link.Name)).Select(link => (IPv4(link.Name, "promote_secondaries"), "1"));
        // No link can opt out of the setting of 'all', so it moves to each of the other links.
        var movesFilter = macvlans.Count > 0 && sysctls.WasOn(AllArpFilter);
        var filters = others.Select(link => link.Name).Append("default").Where(_ => movesFilter)
            .Select(name => (IPv4(name, "arp_filter"), "1"));
        sysctls.Plan(Owner, [.. arp, .. promotion, .. filters], movesFilter ? [AllArpFilter] : []).ForEach(sysctls.Apply);
        foreach (var (name, value) in macvlans.SelectMany(link => OfMacvlan(link.Name)))
        {
            if (Sysctl.Read(name) is { } present && present != value)
                Sysctl.Write(name, value);
        }
    }

    private static (string Name, string Value)[] OfMacvlan(string link) =>
    [
        // The return route is on the parent. The kernel takes the higher one of this and 'all', and 2 (loose) accepts what 1 would drop.
        (IPv4(link, "rp_filter"), "2"),
        (IPv4(link, "arp_filter"), "0"),
        // The virtual MAC address moves, so it must not be given out for the node's other addresses.
        (IPv4(link, "arp_ignore"), "1"),
        (IPv4(link, "promote_secondaries"), "1"),
        // No addresses or routes from router advertisements, and no link-local address of its own.
        ($"net/ipv6/conf/{link}/accept_ra", "0"),
        ($"net/ipv6/conf/{link}/addr_gen_mode", "1"),
    ];

    private static string IPv4(string link, string setting) => $"net/ipv4/conf/{link}/{setting}";
}
