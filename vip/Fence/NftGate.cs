using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Vip.Fence;

/// <summary>
/// The gate in nftables, for hosts where <see cref="BpfGate"/> cannot be attached. On every interface it covers what this node itself
/// receives for, sends from or translates to and from the addresses; the kernel's ARP and neighbour discovery for them; advertisements
/// that carry them. What the node merely routes passes, and so does other people's VRRP. Its deadline is a time of day
/// (<c>meta time</c>): a step of the wall clock backwards holds it open for longer.
/// </summary>
/// <remarks>
/// An absolute deadline makes a late write harmless; a relative time-out would revive the VIP after SIGCONT. The rules stay when the
/// process ends, shut. A saved ruleset must load before any link exists, so there is no netdev chain and links are matched by name.
/// </remarks>
public sealed class NftGate : IFenceGate
{
    internal const string TablePrefix = "overlaynet-vip-";
    private const string Lease = "lease";
    private const int NoSuchEntry = 2;

    // Before destinations are translated, just after that, and after sources are.
    private const int BeforeConntrack = -350, AfterDestinations = NfPriority.DestinationNat + 10, AfterTranslation = 350;
    private const uint RtnLocal = 2, DestinationTranslated = 1 << 5;
    private const byte Icmp6 = 58, Vrrp = 112, NeighbourAdvertisement = 136, Original = 0, Reply = 1;
    // Offsets in an ARP packet over Ethernet and in a neighbour discovery message.
    private const int ArpSender = 14, NdTarget = 8;

    private readonly NfTables _nftables;
    private FenceGateConfig _config;
    private TimeSpan _deadline;
    private readonly NfTable _arp;
    private readonly NfTable _inet;
    private string? _built;

    /// <summary>Builds the gate in the calling thread's network namespace; one of that name is replaced in the same step.</summary>
    /// <param name="deadline">As <see cref="SetDeadline"/> takes it; by default the gate is shut.</param>
    /// <exception cref="KernelException">The kernel refused.</exception>
    public NftGate(FenceGateConfig config, TimeSpan deadline = default)
    {
        (_config, _deadline) = (config, deadline);
        (_arp, _inet) = (Table(NfFamily.Arp, config.Name), Table(NfFamily.Inet, config.Name));
        _nftables = NfTables.Open();
        try
        {
            Build(config, deadline);
        }
        catch
        {
            _nftables.Dispose();
            throw;
        }
    }

    public string Name => "nft meta time";

    private IEnumerable<string> Links => _config.Interfaces.Concat(_config.Macvlans).Distinct();

    public void SetDeadline(TimeSpan bootTime)
    {
        var batch = new NfTablesBatch();
        try
        {
            foreach (var table in (ReadOnlySpan<NfTable>)[_arp, _inet])
            {
                batch.FlushChain(table, Lease);
                if (bootTime != TimeSpan.MaxValue)
                    batch.AddRule(table, Lease, Expired(bootTime));
            }

            _nftables.Commit(ref batch);
            _deadline = bootTime;
        }
        catch (NetlinkException e) when (e.Errno == NoSuchEntry)
        {
            // The ruleset was flushed.
            Build(_config, bootTime);
        }
        finally
        {
            batch.Dispose();
        }
    }

    public void Keep(FenceGateConfig config) => Build(config, _deadline);

    /// <summary>Builds the gate again if somebody removed or changed its tables, or loaded a saved copy of them.</summary>
    /// <exception cref="KernelException">The kernel refused.</exception>
    public void Repair()
    {
        if (Fingerprint() is not { } found || found != _built)
            Build(_config, _deadline);
    }

    public void Remove() => Remove(_nftables, _config.Name);

    /// <summary>Takes away the gate that an earlier process left under a name; none is fine.</summary>
    public static void Remove(string name)
    {
        using var nftables = NfTables.Open();
        Remove(nftables, name);
    }

    public void Dispose() => _nftables.Dispose();

    private static void Remove(NfTables nftables, string name)
    {
        var batch = new NfTablesBatch();
        try
        {
            foreach (var info in nftables.Tables().Where(info => info.Table.Name == TablePrefix + name))
                batch.RemoveTable(info.Table);
            nftables.Commit(ref batch);
        }
        finally
        {
            batch.Dispose();
        }
    }

    private static NfTable Table(NfFamily family, string name) => new(family, TablePrefix + name);

    // The kernel never reuses a handle, so a copy has other ones. The rule of the deadline gets a new one at every renewal.
    private string? Fingerprint()
    {
        var tables = _nftables.Tables().Where(info => info.Table == _arp || info.Table == _inet).ToList();
        if (tables.Count != 2)
            return null;
        return string.Join(' ', tables.Select(info =>
        {
            var rules = _nftables.Rules(info.Table).ToLookup(rule => rule.Chain == Lease, rule => rule.Handle);
            var deadlineInPlace = rules[true].Count() == (_deadline == TimeSpan.MaxValue ? 0 : 1);
            return $"{info.Handle}/{info.Flags}/{deadlineInPlace}/{string.Join(',', rules[false])}";
        }));
    }

    private void Build(FenceGateConfig config, TimeSpan deadline)
    {
        var before = (_config, _deadline);
        (_config, _deadline) = (config, deadline);
        var batch = new NfTablesBatch();
        try
        {
            Build(ref batch);
            _nftables.Commit(ref batch);
        }
        catch
        {
            (_config, _deadline) = before;
            throw;
        }
        finally
        {
            batch.Dispose();
        }
        _built = Fingerprint();
    }

    private void Build(ref NfTablesBatch batch)
    {
        // Earlier releases had this one too.
        if (OwnedTable.Exists(_nftables, Table(NfFamily.Netdev, _config.Name)))
            batch.RemoveTable(Table(NfFamily.Netdev, _config.Name));
        foreach (var table in (ReadOnlySpan<NfTable>)[_arp, _inet])
        {
            batch.RemoveTable(table);
            batch.AddTable(table, "fence of a floating VIP");
            // An empty chain is an open gate: the deadline comes in the same transaction.
            batch.AddChain(table, new NfChain(Lease));
            if (_deadline != TimeSpan.MaxValue)
                batch.AddRule(table, Lease, Expired(_deadline));
        }

        // The ARP family numbers its hooks 0 (in) and 1 (out), linux/netfilter_arp.h. What comes in is let in: it is how this node learns
        // where the address is.
        batch.AddChain(_arp, NfChain.Base("output", "filter", (NfHook)1, 0));
        batch.AddChain(_inet, NfChain.Base("prerouting", "filter", NfHook.PreRouting, BeforeConntrack));
        batch.AddChain(_inet, NfChain.Base("translated", "filter", NfHook.PreRouting, AfterDestinations));
        batch.AddChain(_inet, NfChain.Base("output", "filter", NfHook.Output, BeforeConntrack));
        batch.AddChain(_inet, NfChain.Base("postrouting", "filter", NfHook.PostRouting, AfterTranslation));

        foreach (var address in _config.Addresses)
        {
            if (address.AddressFamily == AddressFamily.InterNetwork)
                GuardArp(ref batch, address);
            else
                GuardNeighbourDiscovery(ref batch, address);
            // A link-local address is another one on every link, and is never routed.
            if (address.IsIPv6LinkLocal)
                GuardOnLinks(ref batch, address);
            else
                Guard(ref batch, address);
        }

        foreach (var guarded in _config.Advertisements)
            Jump(ref batch, _inet, "postrouting", Advertisement(guarded));
    }

    private void Guard(ref NfTablesBatch batch, IPAddress address)
    {
        var family = address.AddressFamily == AddressFamily.InterNetwork ? NfFamily.IPv4 : NfFamily.IPv6;
        var octets = address.GetAddressBytes();
        var host = NetworkPrefix.Only(address);
        Jump(ref batch, _inet, "prerouting", ToThisNode(Family(family).MatchDestination(host)));
        // Clients on this node itself; while the address is elsewhere they go there.
        Jump(ref batch, _inet, "output", ToThisNode(Family(family).MatchDestination(host)));
        Jump(ref batch, _inet, "output", Family(family).MatchSource(host));

        // A connection that was translated while this node was the owner goes on being translated when the address has gone.
        var (source, destination) = family == NfFamily.IPv4
            ? (NfCt.SourceIPv4, NfCt.DestinationIPv4)
            : (NfCt.SourceIPv6, NfCt.DestinationIPv6);
        Jump(ref batch, _inet, "translated", Family(family)
            .Ct(NfCt.Direction, 0).Compare(NfCompare.Equal, 0, [Original])
            .Ct(destination, 0, reply: false).Compare(NfCompare.Equal, 0, octets)
            .Ct(NfCt.Status, 0).Bitwise(0, 0, BitConverter.GetBytes(DestinationTranslated), [0, 0, 0, 0]).Compare(NfCompare.NotEqual, 0,
                [0, 0, 0, 0]));
        // What came with the address as its source is passed on for its owner; what has got it here is this node's.
        foreach (var direction in (ReadOnlySpan<byte>)[Original, Reply])
            Jump(ref batch, _inet, "postrouting", Family(family).MatchSource(host)
                .Ct(NfCt.Direction, 0).Compare(NfCompare.Equal, 0, [direction])
                .Ct(source, 0, reply: direction == Reply).Compare(NfCompare.NotEqual, 0, octets));
    }

    private void GuardOnLinks(ref NfTablesBatch batch, IPAddress address)
    {
        var host = new IPNetwork(address, 128);
        Jump(ref batch, _inet, "output", ToThisNode(Family(NfFamily.IPv6).MatchDestination(host)));
        foreach (var link in Links)
        {
            Jump(ref batch, _inet, "prerouting", Family(NfFamily.IPv6).MatchInputInterface(link).MatchDestination(host));
            Jump(ref batch, _inet, "postrouting", Family(NfFamily.IPv6).MatchOutputInterface(link).MatchSource(host));
        }
    }

    private void GuardArp(ref NfTablesBatch batch, IPAddress address)
    {
        var octets = address.GetAddressBytes();
        Jump(ref batch, _arp, "output",
            new NfExpressions().Payload(NfPayloadBase.Network, ArpSender, 4, 0).Compare(NfCompare.Equal, 0, octets));
    }

    private void GuardNeighbourDiscovery(ref NfTablesBatch batch, IPAddress address)
    {
        var octets = address.GetAddressBytes();
        foreach (var family in address.IsIPv6LinkLocal
            ? Links.Select(link => Family(NfFamily.IPv6).MatchOutputInterface(link))
            : [Family(NfFamily.IPv6)])
            Jump(ref batch, _inet, "postrouting", family.MatchL4Protocol(Icmp6)
                .Payload(NfPayloadBase.Transport, 0, 1, 0).Compare(NfCompare.Equal, 0, [NeighbourAdvertisement])
                .Payload(NfPayloadBase.Transport, NdTarget, 16, 0).Compare(NfCompare.Equal, 0, octets));
    }

    private static NfExpressions Advertisement(GuardedAdvertisement guarded)
    {
        var octets = guarded.Address.GetAddressBytes();
        return Family(octets.Length == 4 ? NfFamily.IPv4 : NfFamily.IPv6).MatchL4Protocol(Vrrp)
            .Payload(NfPayloadBase.Transport, 1, 1, 0).Compare(NfCompare.Equal, 0, [guarded.VirtualRouterId])
            .Payload(NfPayloadBase.Transport, VrrpPacket.HeaderLength + guarded.Place * octets.Length, octets.Length, 0)
            .Compare(NfCompare.Equal, 0, octets);
    }

    private static void Jump(ref NfTablesBatch batch, NfTable table, string chain, NfExpressions match) =>
        batch.AddRule(table, chain, match.Verdict(NfVerdict.Jump(Lease)));

    private static NfExpressions Family(NfFamily family) => new NfExpressions().MatchFamily(family);

    private static NfExpressions ToThisNode(NfExpressions match) =>
        match.Fib(NfFibFlags.Destination, NfFibResult.AddressType, 0).Compare(NfCompare.Equal, 0, BitConverter.GetBytes(RtnLocal));

    // meta time is in host byte order; the comparison is of octets, so both sides are turned.
    private static NfExpressions Expired(TimeSpan bootTime)
    {
        // Not as the time 0, which nft prints in local time and cannot always read back.
        if (bootTime <= TimeSpan.Zero)
            return new NfExpressions().Verdict(NfVerdict.Drop);
        Span<byte> deadline = stackalloc byte[8];
        BinaryPrimitives.WriteInt64BigEndian(deadline, WallNanoseconds(bootTime));
        return new NfExpressions().Meta(NfMeta.TimeNanoseconds, 0).HostToNetwork(0, 0, 8, 8)
            .Compare(NfCompare.GreaterOrEqual, 0, deadline).Verdict(NfVerdict.Drop);
    }

    private static long WallNanoseconds(TimeSpan bootTime)
    {
        // The wall clock is read first: a pause between the readings makes the deadline earlier, never later.
        var wall = WallClock.Nanoseconds;
        return wall + (bootTime.Ticks * 100 - BootClock.Nanoseconds);
    }
}
