using System.Net;
using OverlayNet.Daemon.Planners;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip.Fence;
using OverlayNet.Vip.Ingress;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Daemon.FloatingVips;

/// <summary>
/// What floating VIPs leave on the host: addresses, routes, macvlans, sysctls and gates. Records them in the journal before they are
/// added, and removes them afterwards.
/// </summary>
internal sealed partial class VipFootprint(
    VipJournal journal, HostSysctls sysctls, HeldAddresses held, GateDispatcher dispatcher, ILogger logger)
{
    private const string MacvlanMark = "overlaynet:vip:";

    /// <summary>Whether addresses keep <see cref="VrrpInterface.VirtualProtocol"/>.</summary>
    public static bool KernelKeepsMarks { get; } = Environment.OSVersion.Version >= new Version(5, 18);

    /// <summary>Records what a plan will add.</summary>
    /// <exception cref="AddressConflictException">One of its addresses is the node's own, or another program's.</exception>
    public void Record(FloatingVipPlan plan, NetlinkSocket socket)
    {
        RefuseOwnAddresses(plan, socket);
        lock (journal)
            journal.Write(Entry(plan, journal.Find(plan.Set)));
    }

    /// <summary>
    /// What the <see cref="AcceptFilter"/> must cover: an address from before it is added until after it is removed, but never one that
    /// the host has from somebody else.
    /// </summary>
    public List<FilteredAddress> Filtered(IReadOnlyList<FloatingVipPlan> plans, IReadOnlyList<FilteredAddress> current, HostView host) =>
    [
        .. plans.SelectMany(plan => plan.Filtered).Where(one => OnHost(one, host).All(IsOurs)),
        .. current.Where(one => !plans.Any(plan => plan.Gate.Addresses.Contains(one.Address)) && OnHost(one, host).Any(IsOurs)),
    ];

    private static IEnumerable<LinkAddress> OnHost(FilteredAddress filtered, HostView host) => host.Addresses.Where(
        address => address.Address.Equals(filtered.Address)
            && (!address.Address.IsIPv6LinkLocal || address.Interface == host.Link(filtered.Interface)?.Index));

    private bool IsOurs(LinkAddress address) => journal.Entries.Any(entry => entry.Owns(address));

    /// <summary>An address that the VIP no longer has may become the node's own.</summary>
    public void ForgetAddresses(FloatingVipPlan plan, HostView host)
    {
        lock (journal)
        {
            var (now, wanted) = (journal.Find(plan.Set), Entry(plan, null).Addresses);
            if (now is not null && now.Addresses.Sum(link => link.Value.Count) != wanted.Sum(link => link.Value.Count)
                && now.Addresses.All(
                    link => link.Value.Except(wanted.GetValueOrDefault(link.Key, []))
                        .All(text => !host.HasAddress(link.Key, VirtualAddress.Parse(text).Address))))
                journal.Write(now with { Addresses = wanted });
        }
    }

    // An address that is there and that no earlier life of ours put there is the node's own: it must stay as it is.
    private void RefuseOwnAddresses(FloatingVipPlan plan, NetlinkSocket socket)
    {
        // A link-local one is another one on every link.
        var links = new RouteLinks(socket);
        var ours = plan.Gate.Interfaces.Select(name => links.Get(name)?.Index).ToHashSet();
        var there = new RouteAddresses(socket).Dump().Where(address => !address.Address.IsIPv6LinkLocal || ours.Contains(address.Interface))
            .Where(address => plan.Gate.Addresses.Contains(address.Address) && !IsOurs(address));
        if (there.FirstOrDefault()?.Address is { } own)
            throw new AddressConflictException($"addresses: {own} is this node's own address; choose an unused address on the subnet" +
                (plan.Fenced ? "" : ". If keepalived holds it, this node takes part once keepalived has released it"));
    }

    /// <summary>Another program's interface with the virtual MAC address, which takes the advertisements for itself; null: none.</summary>
    public static string? ForeignMacvlan(FloatingVipPlan plan, HostView host) => host.Links.FirstOrDefault(
        link => link.Kind == "macvlan" && !IsOurMacvlan(link) && plan.Members.Any(
            member => link.Mac == new MacAddress(FloatingVipPlanner.VirtualMac(member.Config.Family, member.Config.VirtualRouterId))
                && link.Parent == host.Link(member.Interface)?.Index && link.Name != member.AddressInterface))?.Name;

    /// <summary>The addresses of a set that has ended belong to another program now, and must never be removed.</summary>
    public void Disown(string set)
    {
        lock (journal)
        {
            if (journal.Find(set) is { } entry)
                journal.Write(entry with { Addresses = new Dictionary<string, IReadOnlyList<string>>() });
        }
    }

    private static JournalEntry Entry(FloatingVipPlan plan, JournalEntry? before)
    {
        var addresses = plan.Members.GroupBy(member => member.AddressInterface ?? member.Interface)
            .ToDictionary(group => group.Key,
                group => (IReadOnlyList<string>)[.. group.SelectMany(member => member.Config.Owned).Select(address => address.ToString())]);
        foreach (var (link, list) in before?.Addresses ?? new Dictionary<string, IReadOnlyList<string>>())
            addresses[link] = [.. addresses.GetValueOrDefault(link, []).Union(list)];
        return new JournalEntry
        {
            Set = plan.Set,
            Gate = plan.Gate.Name,
            Addresses = addresses,
            Marked = KernelKeepsMarks,
            Macvlans = [.. plan.Macvlans.Select(macvlan => macvlan.Name).Union(before?.Macvlans ?? [])],
        };
    }

    public void MakeMacvlans(FloatingVipPlan plan, NetlinkSocket socket)
    {
        var links = new RouteLinks(socket);
        foreach (var macvlan in plan.Macvlans)
        {
            if (links.Get(macvlan.Name) is null)
            {
                var parent = links.Require(macvlan.Parent);
                links.Add(new MacvlanSpec { Name = macvlan.Name, Parent = parent.Index, Mac = new MacAddress(macvlan.Mac) });
            }
            links.Set(macvlan.Name, new LinkChange { Alias = MacvlanMark + plan.Set });
        }
        ApplySysctls(socket);
    }

    /// <summary>Also as a repair: udev and 'sysctl --system' rewrite the settings of links that they have not made.</summary>
    /// <param name="removed">A set that the journal still lists, but that needs nothing any more.</param>
    public void ApplySysctls(NetlinkSocket socket, string? removed = null) =>
        VipSysctls.Apply(sysctls, new RouteLinks(socket).Dump(), IsOurMacvlan,
            journal.Entries.Where(entry => entry.Set != removed).SelectMany(entry => entry.Addresses.Keys).ToHashSet());

    /// <summary>The ports of the addresses that an earlier process has left stay open until <see cref="RemoveStale"/>.</summary>
    public void AdoptAddresses()
    {
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route);
        held.Add(new RouteAddresses(socket).Dump().Where(IsOurs).Select(address => address.Address));
    }

    /// <summary>Removes the addresses, routes and macvlans of an earlier process, but for sets that resume. Its gates stay.</summary>
    /// <param name="plans">From the cached snapshot.</param>
    public InheritedVips RemoveStale(IReadOnlyList<FloatingVipPlan> plans)
    {
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route);
        var inherited = new InheritedVips(plans, new RouteLinks(socket).Dump(), new RouteAddresses(socket).Dump(), IsOurs);
        RemoveAllBut(inherited.Plain, socket);
        return inherited;
    }

    /// <summary>Removes the addresses, routes and macvlans that none of these sets has.</summary>
    public void RemoveAllBut(IReadOnlyList<FloatingVipPlan> kept, NetlinkSocket socket)
    {
        var keptAddresses = kept.SelectMany(plan => plan.Gate.Addresses).ToHashSet();
        foreach (var entry in journal.Entries)
            RemoveAddresses(entry, socket, keptAddresses);
        // On a full disk the journal may lack them.
        var (addresses, links) = (new RouteAddresses(socket), new RouteLinks(socket));
        var unlisted = addresses.Dump()
            .FindAll(address => address.Protocol == VrrpInterface.VirtualProtocol && !keptAddresses.Contains(address.Address));
        unlisted.ForEach(address => addresses.DeleteIfThere(address));
        if (journal.Entries.Count == 0 && unlisted.Count == 0)
            return;
        VirtualRouting.RemoveAll(socket, [.. kept.SelectMany(plan => plan.Members).Select(member => member.Config)]);
        // They may have another parent by now, or the mode that an earlier release gave them.
        foreach (var name in links.Dump().Where(IsOurMacvlan).Select(link => link.Name).Except(kept.SelectMany(plan => plan.Gate.Macvlans)))
            links.Delete(name);
    }

    public void Clean(JournalEntry entry)
    {
        try
        {
            using var socket = NetlinkSocket.Open(NetlinkProtocol.Route);
            RemoveAddresses(entry, socket);
            var links = new RouteLinks(socket);
            foreach (var macvlan in entry.Macvlans)
                links.Delete(macvlan);
            ApplySysctls(socket, entry.Set);
            // Only now, without addresses, may the gate go.
            KernelGate.Remove(entry.Gate, dispatcher);
            lock (journal)
                journal.Forget(entry.Set);
        }
        catch (KernelException e)
        {
            Log.NotCleaned(logger, entry.Set, e.Message);
        }
    }

    public void RemoveAddresses(JournalEntry entry, NetlinkSocket socket, IReadOnlySet<IPAddress>? kept = null)
    {
        var (links, addresses) = (new RouteLinks(socket), new RouteAddresses(socket));
        foreach (var name in entry.Addresses.Keys)
        {
            if (links.Get(name) is not { } link)
                continue;
            foreach (var address in addresses.Dump().Where(own => own.Interface == link.Index && entry.Owns(own) && Goes(own.Address)))
                addresses.DeleteIfThere(address);
        }
        held.Remove(entry.Addresses.Values.SelectMany(list => list).Select(text => VirtualAddress.Parse(text).Address).Where(Goes));

        bool Goes(IPAddress address) => kept?.Contains(address) != true;
    }

    private static bool IsOurMacvlan(Link link) => link.Alias?.StartsWith(MacvlanMark, StringComparison.Ordinal) == true;

    private static partial class Log
    {
        [LoggerMessage(5, LogLevel.Error,
            "floating VIP {Set}: cannot remove leftover addresses, routes or filters from the kernel: {Reason}")]
        public static partial void NotCleaned(ILogger logger, string set, string reason);
    }
}
