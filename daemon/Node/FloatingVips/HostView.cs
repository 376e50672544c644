using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Daemon.FloatingVips;

/// <summary>What trackers look at: one reading of the host for all of them.</summary>
internal sealed class HostView(IReadOnlyList<Link> links, Lazy<IReadOnlyList<LinkAddress>> addresses, Lazy<IReadOnlySet<IPNetwork>> routes)
{
    private const int NoDevice = 19;

    private readonly ILookup<string, Link> _byName = links.ToLookup(link => link.Name);

    private readonly Lazy<ILookup<string, int>> _pidsByName =
        new(() => ProcessTable.All("comm").ToLookup(process => process.Content.TrimEnd('\n'), process => process.Pid));

    // Each word ends in NUL. Zombies and kernel threads have none.
    private readonly Lazy<List<string>> _commandLines = new(() => [.. ProcessTable.All("cmdline").Select(process => process.Content)]);

    public static HostView Read(NetlinkSocket socket) => new(
        new RouteLinks(socket).Dump(),
        new Lazy<IReadOnlyList<LinkAddress>>(() => new RouteAddresses(socket).Dump()),
        new Lazy<IReadOnlySet<IPNetwork>>(() => new RouteRoutes(socket).Dump()
            .Where(route => route.Table == Kernel.Netlink.Route.MainTable && route.Type == RouteType.Unicast
                && route.Protocol != VrrpInterface.VirtualProtocol)
            .Select(route => route.Destination).ToHashSet()));

    public IReadOnlyList<Link> Links => links;

    public IReadOnlyList<LinkAddress> Addresses => addresses.Value;

    private ILookup<int, string> FixedAddresses => field ??= Addresses.Where(address => address.Protocol != VrrpInterface.VirtualProtocol)
        .Select(address => (address.Interface, Text: $"{address.Address}")).OrderBy(one => one.Text, StringComparer.Ordinal)
        .ToLookup(one => one.Interface, one => one.Text);

    private HashSet<(int, IPAddress)> Present => field ??= [.. Addresses.Select(address => (address.Interface, address.Address))];

    public Link? Link(string name) => _byName[name].FirstOrDefault();

    /// <exception cref="KernelException">There is none.</exception>
    public Link Require(string name) =>
        Link(name) ?? throw new KernelException($"interface {name}", NoDevice, "there is no such interface");

    /// <summary>Up, and the other end of the cable is there.</summary>
    public bool InterfaceUp(string name) => Link(name) is { IsUp: true } link && (link.Flags & LinkFlags.LowerUp) != 0;

    /// <summary>What somebody may change at an interface, for comparison: its MAC address, its state and its addresses.</summary>
    /// <param name="own">The floating VIPs that count. The others come and go without concerning these.</param>
    public string Describe(string name, IEnumerable<IPAddress> own) => Link(name) is not { } link ? name
        : string.Join(' ', [name, $"{link.Mac} {link.IsUp}", .. FixedAddresses[link.Index], .. own.Where(one => HasAddress(name, one))]);

    public bool HasAddress(string name, IPAddress wanted) => Link(name) is { } link && Present.Contains((link.Index, wanted));

    /// <summary>The running processes with that name. Zombies do not count.</summary>
    public int CountProcesses(string comm) => _pidsByName.Value[comm].Count(pid => ProcessTable.StartTime(pid) is not null);

    /// <summary>The running processes with that program and those arguments.</summary>
    public int CountCommandLines(IReadOnlyList<string> words, VipArgumentMatch match)
    {
        var wanted = string.Join('\0', words) + (match == VipArgumentMatch.Initial && words.Count > 1 ? "" : "\0");
        return _commandLines.Value.Count(
            line => match == VipArgumentMatch.Exact ? line == wanted : line.StartsWith(wanted, StringComparison.Ordinal));
    }

    public bool HasRoute(IPNetwork prefix) => routes.Value.Contains(prefix);
}
