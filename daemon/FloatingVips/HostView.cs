using System.Net;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Daemon.FloatingVips;

/// <summary>What trackers look at: one reading of the host for all of them.</summary>
internal sealed class HostView(IReadOnlyList<Link> links, Lazy<IReadOnlyList<LinkAddress>> addresses, Lazy<IReadOnlySet<string>> processes,
    Lazy<IReadOnlySet<IPNetwork>> routes)
{
    private const uint MainTable = 254;

    public static HostView Read(NetlinkSocket socket) => new(
        new RouteLinks(socket).Dump(),
        new Lazy<IReadOnlyList<LinkAddress>>(() => new RouteAddresses(socket).Dump()),
        new Lazy<IReadOnlySet<string>>(Processes),
        new Lazy<IReadOnlySet<IPNetwork>>(() => new RouteRoutes(socket).Dump()
            .Where(route => route.Table == MainTable && route.Type == RouteType.Unicast && route.Protocol != VrrpInterface.VirtualProtocol)
            .Select(route => route.Destination).ToHashSet()));

    public IReadOnlyList<Link> Links => links;

    public IReadOnlyList<LinkAddress> Addresses => addresses.Value;

    public Link? Link(string name) => links.FirstOrDefault(link => link.Name == name);

    /// <summary>Up, and the other end of the cable is there.</summary>
    public bool InterfaceUp(string name) => Link(name) is { IsUp: true } link && (link.Flags & LinkFlags.LowerUp) != 0;

    /// <summary>What somebody may change at an interface, for comparison: its MAC address and its addresses.</summary>
    public string Describe(string name) => Link(name) is not { } link ? name
        : string.Join(
            ' ', [name, $"{link.Mac}", .. addresses.Value.Where(address => address.Interface == link.Index)
                .Select(address => $"{address.Address}").Order(StringComparer.Ordinal)]);

    public bool HasAddress(string name, IPAddress wanted) =>
        Link(name) is { } link && addresses.Value.Any(address => address.Interface == link.Index && address.Address.Equals(wanted));

    public bool ProcessRuns(string comm) => processes.Value.Contains(comm);

    public bool HasRoute(IPNetwork prefix) => routes.Value.Contains(prefix);

    private static HashSet<string> Processes()
    {
        var names = new HashSet<string>(StringComparer.Ordinal);
        foreach (var directory in Directory.EnumerateDirectories("/proc"))
        {
            if (!char.IsAsciiDigit(Path.GetFileName(directory.AsSpan())[0]))
                continue;
            try
            {
                names.Add(File.ReadAllText($"{directory}/comm").TrimEnd('\n'));
            }
            catch (IOException)
            {
                // It ended meanwhile.
            }
        }
        return names;
    }
}
