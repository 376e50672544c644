using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip.Ingress;

namespace OverlayNet.Vip.Vrrp;

/// <summary>What others may have changed at a virtual router's interface.</summary>
/// <param name="Primary">Where advertisements come from; null: the interface has no such address.</param>
/// <param name="Missing">Virtual addresses that another program has removed, or whose macvlan is down.</param>
/// <param name="Ahead">Virtual addresses that have become the primary address of a subnet in which the node has its own.</param>
public readonly record struct InterfaceView(
    IPAddress? Primary, IReadOnlyList<VirtualAddress> Missing, MacAddress? Mac, IReadOnlyList<VirtualAddress> Ahead);

/// <summary>
/// What one virtual router does to the interface it runs on: its packets, its addresses, its announcements. Made in the
/// calling thread's network namespace, where its sockets stay. Not thread-safe.
/// </summary>
public sealed class VrrpInterface : IDisposable
{
    // Kept with the addresses by Linux 5.18 and later (IFA_PROTO): ours, and RTPROT_KEEPALIVED of linux/rtnetlink.h.
    public const byte VirtualProtocol = VrrpPacket.ProtocolNumber;
    private const byte KeepalivedProtocol = 18;

    // A macvlan's route to the subnet is used only if its parent has none. Above NetworkManager's highest metrics, which are near 20000.
    private const uint MacvlanMetric = 65000;
    private readonly NetlinkSocket _route;
    private readonly RouteAddresses _addresses;
    private readonly AddressLifetimes _lifetimes;
    private readonly PacketSender _frames;
    private readonly VirtualMacSender? _virtualMac;
    private readonly Link _link;
    private readonly Link _addressLink;
    private readonly RouteLinks _links;
    private readonly AddressFamily _family;
    private IPAddress? _preferred;

    // What announcements give out. Reading it for each one would hold up advertisements while something else has the rtnl lock.
    private MacAddress? _mac;

    /// <exception cref="KernelException">No such interface, or the kernel refused a socket.</exception>
    public VrrpInterface(VrrpConfig config, string interfaceName, string? addressInterface = null)
    {
        (_family, _preferred) = (config.Family, config.PreferredSource);
        _route = NetlinkSocket.Open(NetlinkProtocol.Route);
        try
        {
            _addresses = new RouteAddresses(_route);
            _lifetimes = new AddressLifetimes();
            _links = new RouteLinks(_route);
            _link = _links.Require(interfaceName);
            _addressLink = addressInterface is null ? _link : _links.Require(addressInterface);
            Socket = new VrrpSocket(config, interfaceName, _link.Index);
            _frames = new PacketSender(_addressLink.Index);
            if (OnMacvlan && _addressLink.Mac is { } mac)
                _virtualMac = new VirtualMacSender(_link.Index, mac);
            // Also with a macvlan: the segment's own route is the interface's.
            Routing = new VirtualRouting(_route, _link.Index);
        }
        catch
        {
            Socket?.Dispose();
            _frames?.Dispose();
            _lifetimes?.Dispose();
            _route.Dispose();
            throw;
        }
    }

    public VrrpSocket Socket { get; } = null!;
    public VirtualRouting Routing { get; } = null!;
    public int Index => _link.Index;

    /// <inheritdoc cref="VrrpMember.Held"/>
    public HeldAddresses? Held { get; init; }

    /// <summary>
    /// The primary address: IPv4, the interface's first that is not virtual; IPv6, its link-local one (RFC 9568 §5.1.2.1).
    /// </summary>
    /// <param name="virtualAddresses">This router's; those of others are known by who made them.</param>
    /// <param name="current">Stays while the interface has it and lacks <see cref="VrrpConfig.PreferredSource"/>.</param>
    /// <returns>Null while the interface has none.</returns>
    public IPAddress? PrimaryAddress(IReadOnlyCollection<VirtualAddress> virtualAddresses, IPAddress? current = null) =>
        Primary(_addresses.Dump(), virtualAddresses, current);

    /// <summary>Whether this daemon or keepalived has added the address. Always false before Linux 5.18.</summary>
    public static bool IsVirtual(LinkAddress address) => address.Protocol is VirtualProtocol or KeepalivedProtocol;

    /// <summary>Takes another configuration of the same VRID and family.</summary>
    /// <exception cref="KernelException">The kernel refused the multicast group.</exception>
    public void Reconfigure(VrrpConfig config)
    {
        _preferred = config.PreferredSource;
        Socket.Reconfigure(config);
    }

    /// <summary>Looks at what others may have changed.</summary>
    public InterfaceView Look(IReadOnlyCollection<VirtualAddress> virtualAddresses, IPAddress current)
    {
        var there = _addresses.Dump();
        var link = _links.Get(_addressLink.Index);
        _mac = link?.Mac;
        var usable = OnMacvlan && link is { IsUp: false } ? [] : there.FindAll(a => a.Interface == _addressLink.Index);
        var restored = _lifetimes.TakeRestored();
        var primary = Primary(there, virtualAddresses, current);
        var demoted = _family != AddressFamily.InterNetwork ? null
            : usable.Find(a => a.Address.Equals(primary) && a.Flags.HasFlag(AddressFlags.Secondary));
        return new InterfaceView(
            primary,
            [.. virtualAddresses.Where(wanted => restored.Contains(wanted.Address)
                || !usable.Exists(a => a.Address.Equals(wanted.Address)))],
            link?.Mac,
            [.. virtualAddresses.Where(own => demoted?.PrefixLength == own.PrefixLength
                && new IPNetwork(demoted.Address, demoted.PrefixLength).Contains(own.Address)
                && usable.Exists(a => a.Address.Equals(own.Address) && !a.Flags.HasFlag(AddressFlags.Secondary)))]);
    }

    /// <summary>All addresses that a virtual one must not be among; a link-local one is another one on every link.</summary>
    public IEnumerable<IPAddress> AllAddresses() => _addresses.Dump()
        .Where(a => !a.Address.IsIPv6LinkLocal || a.Interface == _link.Index || a.Interface == _addressLink.Index).Select(a => a.Address);

    /// <summary>Adds the addresses or refreshes their lifetime. IPv6 ones are usable at once, without duplicate detection.</summary>
    /// <param name="lifetime">The kernel removes them after this (whole seconds, rounded up); null: never.</param>
    /// <exception cref="NetlinkException">The kernel refused.</exception>
    public void Add(IReadOnlyCollection<VirtualAddress> addresses, TimeSpan? lifetime)
    {
        Held?.Add(addresses.Select(address => address.Address));
        if (OnMacvlan)
            _links.Set(_addressLink.Index, new LinkChange { Up = true });
        _lifetimes.Add(addresses.Select(Configured), lifetime);
    }

    /// <summary>Extends the lifetime of the addresses that were added. Waits for the kernel only if they have expired.</summary>
    /// <exception cref="NetlinkException">The kernel refused.</exception>
    public void Renew(IReadOnlyCollection<VirtualAddress> addresses, TimeSpan lifetime)
    {
        if (_lifetimes.HaveExpired)
            Add(addresses, lifetime);
        else
            _lifetimes.BeginRenewal(lifetime);
    }

    /// <summary>Removes the addresses; those that are not there are fine.</summary>
    /// <param name="all">Nothing of the virtual router stays here.</param>
    /// <exception cref="NetlinkException">Any other refusal.</exception>
    public void Remove(IReadOnlyCollection<VirtualAddress> addresses, bool all = true)
    {
        _mac = null;
        try
        {
            _lifetimes.Remove([.. addresses.Select(Configured)]);
        }
        finally
        {
            // Also if the interface has gone.
            Held?.Remove(addresses.Select(address => address.Address));
        }

        // Up, a backup would take in, and possibly forward, what is sent to the virtual MAC address.
        if (OnMacvlan && all)
            _links.Set(_addressLink.Index, new LinkChange { Up = false });
    }

    /// <inheritdoc cref="VrrpSocket.TrySend"/>
    /// <param name="fromVirtualMac">Ignored without a macvlan. Such frames bypass netfilter.</param>
    public bool TryAdvertise(VrrpAdvertisement advertisement, bool fromVirtualMac) =>
        Socket.TrySend(advertisement, fromVirtualMac ? _virtualMac : null);

    /// <summary>Announces each address.</summary>
    public void Announce(IEnumerable<VirtualAddress> addresses, int count)
    {
        // A bond or a bridge takes another MAC address with its ports: Look follows that, and Remove forgets it.
        if ((_mac ??= _links.Get(_addressLink.Index)?.Mac) is not { } mac)
            return;
        foreach (var address in addresses)
        {
            // RFC 9568 §6.4.1 sets the Router flag. Without it, hosts would drop a default route through the address.
            var frame = LinkAnnouncement.For(address.Address, mac, router: true);
            for (var i = 0; i < count; i++)
                _ = _frames.TrySend(frame);
        }
    }

    public void Dispose()
    {
        Socket.Dispose();
        _frames.Dispose();
        _virtualMac?.Dispose();
        _lifetimes.Dispose();
        _route.Dispose();
    }

    private IPAddress? Primary(List<LinkAddress> there, IReadOnlyCollection<VirtualAddress> virtualAddresses, IPAddress? current) => there
        .Where(a => a.Interface == _link.Index && a.Address.AddressFamily == _family && (a.Flags & AddressFlags.Tentative) == 0)
        .Where(a => _family == AddressFamily.InterNetwork || a.Address.IsIPv6LinkLocal || a.Address.Equals(_preferred))
        .Where(a => !IsVirtual(a) && !virtualAddresses.Any(v => v.Address.Equals(a.Address)))
        .OrderByDescending(a => a.Address.Equals(_preferred)).ThenByDescending(a => a.Address.Equals(current))
        .ThenBy(a => _family == AddressFamily.InterNetwork && (a.Flags & AddressFlags.Secondary) != 0)
        .Select(a => a.Address).FirstOrDefault();

    private static bool Ip6(VirtualAddress address) => address.Address.AddressFamily == AddressFamily.InterNetworkV6;

    private bool OnMacvlan => _addressLink.Index != _link.Index;

    private LinkAddress Configured(VirtualAddress address) => new()
    {
        Interface = _addressLink.Index,
        Address = address.Address,
        PrefixLength = address.PrefixLength,
        RouteMetric = OnMacvlan ? MacvlanMetric : 0,
        Flags = Ip6(address) ? AddressFlags.NoDad : AddressFlags.None,
        Protocol = VirtualProtocol,
    };
}
