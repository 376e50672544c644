using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Vip.Fence;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Daemon.Planners;

/// <summary>A macvlan that a floating VIP's addresses live on.</summary>
/// <param name="Mac">The virtual router's, 48 bits.</param>
public readonly record struct MacvlanPlan(string Name, string Parent, ulong Mac);

/// <summary>One set of floating VIPs as one node is to run it.</summary>
public sealed record FloatingVipPlan
{
    /// <summary>The lease's key.</summary>
    public required string Set { get; init; }

    /// <summary>Each with the interface that it has on this node.</summary>
    public required IReadOnlyList<FloatingVip> Vips { get; init; }

    /// <summary>Everything that makes an instance another one: while it is equal, the instance stays.</summary>
    public required string Fingerprint { get; init; }

    /// <summary>What an instance takes while it runs: settings, priority, unicast peers.</summary>
    public required string Settings { get; init; }

    /// <summary>This node's configured priority, 1-254.</summary>
    public required int Priority { get; init; }

    /// <summary>Ids of all nodes that take part, this one included.</summary>
    public required IReadOnlyList<string> Peers { get; init; }

    /// <summary>Virtual routers, one for each VIP and family, as <c>VrrpRunner</c> takes them.</summary>
    public required IReadOnlyList<VrrpMember> Members { get; init; }
    public required IReadOnlyList<MacvlanPlan> Macvlans { get; init; }
    public required FenceGateConfig Gate { get; init; }

    /// <summary>The addresses of those with <see cref="FloatingVip.NoAccept"/>.</summary>
    public IReadOnlyList<FilteredAddress> Filtered { get; init; } = [];

    /// <summary>Why this node must not hold it whatever is tracked; null: nothing.</summary>
    public string? Unfit { get; init; }

    /// <summary>It is being converted to fenced, and runs plain VRRP until its master has acquired the first lease.</summary>
    public bool Converting { get; init; }

    /// <summary>Another member that is ready and not drained has a higher configured priority.</summary>
    public bool IsOutranked { get; init; }

    /// <summary>The registry names this node as the holder.</summary>
    public bool HasLease { get; init; }

    public FloatingVip First => Vips[0];
    public bool Fenced => First.Mode == FloatingVipMode.Fenced;
}

/// <summary>From a snapshot to the floating VIPs of one node. Pure.</summary>
public static class FloatingVipPlanner
{
    private const int MaxGateName = 40;

    // RFC 9568 section 7.3: 00-00-5E-00-01-VRID, and 02 for IPv6.
    private const ulong VirtualMac4 = 0x00005e000100, VirtualMac6 = 0x00005e000200;

    /// <param name="earlier">Another snapshot. Its plans are reused for the sets whose inputs have not changed.</param>
    public static IReadOnlyList<FloatingVipPlan> Plan(Snapshot snapshot, string nodeId, Snapshot? earlier = null,
        IReadOnlyList<FloatingVipPlan>? earlierPlans = null)
    {
        if (!snapshot.Nodes.TryGetValue(nodeId, out var node))
            return [];
        if (earlier is null || earlierPlans is null or [] || !HaveSameNodes(snapshot, earlier))
            return [.. PlanSets(snapshot, node, snapshot.Vips.Values)];
        if (snapshot.Vips == earlier.Vips)
            return [.. earlierPlans.Select(Refreshed)];
        var changed = ChangedSets(snapshot, earlier).Concat(ChangedSets(earlier, snapshot)).ToHashSet();
        return
        [
            .. earlierPlans.Where(plan => !changed.Contains(plan.Set)).Select(Refreshed)
                .Concat(PlanSets(snapshot, node, changed.SelectMany(snapshot.VipsOfSet))).OrderBy(plan => plan.Set, StringComparer.Ordinal),
        ];

        static IEnumerable<string> ChangedSets(Snapshot one, Snapshot other) =>
            one.Vips.Values.Where(vip => !ReferenceEquals(vip, other.Vips.GetValueOrDefault(vip.Id))).Select(vip => vip.LeaseSet);

        // Only forwarded ports make a plan depend on services and networks.
        FloatingVipPlan Refreshed(FloatingVipPlan plan) =>
            snapshot.VipHolders.GetValueOrDefault(plan.Set) != earlier.VipHolders.GetValueOrDefault(plan.Set)
                ? PlanSet(snapshot, node, plan.Set)
                : plan.Vips.Any(vip => vip.Ports.Count > 0) ? plan with { Unfit = Unfit(snapshot, node, plan.Vips) } : plan;
    }

    /// <summary>
    /// The addresses that a node reports as the sources of its advertisements. An interface without an address keeps its last one, so that
    /// unicast peers hear it when it returns, even if no manager is reachable then.
    /// </summary>
    public static List<VrrpSource> Sources(
        IReadOnlyList<FloatingVipPlan> plans, IReadOnlyList<VrrpSource> running, IReadOnlyList<VrrpSource> reported)
    {
        var idle = plans.SelectMany(plan => plan.Members).Select(member => (member.Interface, member.Config.Family))
            .Except(running.Select(source => (source.Interface, source.Address.AddressFamily))).ToHashSet();
        return
        [
            .. running.Union(reported.Where(source => idle.Contains((source.Interface, source.Address.AddressFamily))))
                .OrderBy(source => $"{source.Interface} {source.Address}", StringComparer.Ordinal),
        ];
    }

    /// <summary>The lease's times of a profile.</summary>
    public static FenceTiming TimingOf(FenceProfile profile) =>
        (profile == FenceProfile.Fast ? FenceTiming.Fast : FenceTiming.Default) with
        {
            LongestTtl = FloatingVipRules.LongestTtl,
            MaxHold = FloatingVipRules.MaxHold,
        };

    /// <summary>The name of a set's gate and of everything else that a node makes for it.</summary>
    public static string GateName(string nodeId, string set)
    {
        var name = $"{ObjectNames.ShortId(nodeId)}-{set}";
        if (name.Length <= MaxGateName)
            return name;
        var hash = Convert.ToHexStringLower(
            System.Security.Cryptography.SHA256.HashData(System.Text.Encoding.UTF8.GetBytes(set)).AsSpan(0, 6));
        return $"{name[..(MaxGateName - 13)]}-{hash}";
    }

    private static IEnumerable<FloatingVipPlan> PlanSets(Snapshot snapshot, Node node, IEnumerable<FloatingVip> vips) =>
        vips.Where(vip => vip.PriorityOf(node) > 0).Select(vip => vip.LeaseSet).Distinct().Order(StringComparer.Ordinal)
            .Select(set => PlanSet(snapshot, node, set));

    // A node's reports change with every floating VIP that starts or moves, and no plan depends on them.
    private static bool HaveSameNodes(Snapshot one, Snapshot other)
    {
        return one.Nodes == other.Nodes || (one.Nodes.Count == other.Nodes.Count && one.Nodes.Values.All(node =>
            other.Nodes.TryGetValue(node.Id, out var before) && (ReferenceEquals(node, before) || TextOf(node) == TextOf(before))));

        static string TextOf(Node node) => JsonSerializer.Serialize(node with { VipReports = null }, OverlayNetJson.Default.Node);
    }

    private static FloatingVipPlan PlanSet(Snapshot snapshot, Node node, string set)
    {
        var stored = FloatingVipRules.OfSet(snapshot, set);
        var converting = stored.Any(vip => vip.Converted) && !snapshot.VipHolders.ContainsKey(set);
        List<FloatingVip> vips =
            [.. stored.Select(vip => vip.On(node) with { Mode = converting ? FloatingVipMode.Vrrp : vip.Mode })];
        var peers = FloatingVipRules.Members(snapshot, vips[0]);
        var others = peers.Where(peer => peer.Id != node.Id).ToList();
        var priority = vips[0].PriorityOf(node);
        var macvlans = vips.Where(vip => vip.Macvlan).SelectMany(Macvlans).ToList();
        var members = stored.SelectMany(vip => MembersOf(vip, node, others, priority)).ToList();
        return new FloatingVipPlan
        {
            Set = set,
            Vips = vips,
            Priority = priority,
            Peers = [.. peers.Select(peer => peer.Id)],
            Members = members,
            Macvlans = macvlans,
            Gate = new FenceGateConfig
            {
                Name = GateName(node.Id, set),
                Interfaces = [.. vips.Select(vip => vip.Interface).Distinct()],
                Addresses = [.. members.SelectMany(member => member.Config.Owned).Select(address => address.Address).Distinct()],
                Macvlans = [.. macvlans.Select(macvlan => macvlan.Name)],
                Advertisements = [.. members.Select(member => GuardedAdvertisement.Of(member.Config))],
            },
            Filtered =
            [
                .. stored.Where(vip => vip.NoAccept).SelectMany(vip => MembersOf(vip, node, others, priority))
                    .SelectMany(member => member.Config.Owned,
                        (member, owned) => new FilteredAddress(owned.Address, member.AddressInterface ?? member.Interface)),
            ],
            Unfit = Unfit(snapshot, node, vips),
            Converting = converting,
            IsOutranked = others.Exists(other => other is { State: NodeState.Ready, Availability: not NodeAvailability.Drain }
                && vips[0].PriorityOf(other) > priority),
            HasLease = snapshot.VipHolders.GetValueOrDefault(set)?.NodeId == node.Id,
            Fingerprint = string.Join('\n', vips.Select(vip => JsonSerializer.Serialize(Fixed(vip), OverlayNetJson.Default.FloatingVip))),
            Settings = string.Join('\n',
            [
                .. vips.Select(vip => JsonSerializer.Serialize(vip, OverlayNetJson.Default.FloatingVip)),
                priority.ToString(CultureInfo.InvariantCulture),
                .. members.Select(member =>
                    $"{member.Config.UsesVirtualMac} {member.Config.PreferredSource} {string.Join(' ', member.Config.UnicastPeers)}"),
                .. vips[0].StoreLoss == StoreLoss.HoldAll ? peers.Select(peer => peer.Id) : [],
            ]),
        };
    }

    // Without what can change under a lease, or under a plain virtual router.
    private static FloatingVip Fixed(FloatingVip vip) => new()
    {
        Id = vip.Id,
        Name = "",
        // An address may change, the families are virtual routers each.
        Addresses = [.. vip.Addresses.Select(text => VirtualAddress.Parse(text).Address.AddressFamily.ToString()).Distinct()
            .Order(StringComparer.Ordinal)],
        Vrid = vip.Vrid,
        Interface = vip.Interface,
        Mode = vip.Mode,
        Profile = vip.Profile,
        StoreLoss = vip.StoreLoss,
        SyncGroup = vip.SyncGroup,
        Macvlan = vip.Macvlan,
        Unread = vip.Unread,
    };

    private static string? Unfit(Snapshot snapshot, Node node, IReadOnlyList<FloatingVip> vips)
    {
        if (node.Availability == NodeAvailability.Drain)
            return "the node is drained";
        if (vips.Select(vip => NodeAddressClashes.At(snapshot, vip)).FirstOrDefault(owner => owner is not null) is { } owner)
            return $"a floating address is also the address of node {owner.Name}";
        foreach (var vip in vips.Where(vip => vip.Ports.Count > 0))
        {
            // The services that are left keep the address.
            var services = vip.ServiceIds().Select(snapshot.Services.GetValueOrDefault).OfType<Service>().ToList();
            if (services.Count == 0)
                return $"the service behind floating VIP {vip.Name} no longer exists";
            if (services.Find(one => !LocalNetworks.IsOn(snapshot, node.Id, snapshot.Networks[one.NetworkId])) is { } service)
                return $"network {snapshot.Networks[service.NetworkId].Name} of service {service.Name} is not on this " +
                    $"node; attach a container to that network on this node";
        }
        return null;
    }

    private static IEnumerable<VrrpMember> MembersOf(FloatingVip vip, Node self, List<Node> others, int priority)
    {
        // Earlier releases report no source addresses, and their masters do not hear advertisements from the virtual MAC address.
        var allUpgraded = others.Append(self).All(node => node.Features.Contains(NewCapabilities.VipMigrationFeature));
        // They need no virtual router of their family, and neither do routes: the VIP's routers move together.
        IReadOnlyList<VirtualAddress> excluded = [.. vip.Excluded.Select(VirtualAddress.Parse)];
        IReadOnlyList<VirtualRoute> routes = [.. vip.Routes.Select(VirtualRoute.Parse)];
        IReadOnlyList<VirtualRule> rules = [.. vip.Rules.Select(VirtualRule.Parse)];
        foreach (var family in vip.Addresses.Select(VirtualAddress.Parse).GroupBy(address => address.Address.AddressFamily)
            .OrderBy(group => group.Key))
        {
            List<VirtualAddress> addresses = [.. family];
            // The first address of an IPv6 virtual router is link-local (RFC 9568 section 5.2.9): made of its MAC address when none is
            // given.
            if (family.Key == AddressFamily.InterNetworkV6 && !vip.NoLinkLocal)
            {
                if (addresses.FindIndex(address => address.Address.IsIPv6LinkLocal) is var at and >= 0)
                    (addresses[0], addresses[at]) = (addresses[at], addresses[0]);
                else
                    addresses.Insert(
                        0, new VirtualAddress(
                            IPAddress.Parse(string.Create(CultureInfo.InvariantCulture, $"fe80::200:5eff:fe00:{0x200 + vip.Vrid:x}")), 64));
            }

            var unicast = UnicastPeers(vip, family.Key, self, others, allUpgraded);
            yield return new VrrpMember(vip.InterfaceOn(self), new VrrpConfig
            {
                VirtualRouterId = (byte)vip.Vrid,
                Version = (VrrpVersion)vip.Version,
                Priority = (byte)priority,
                AdvertisementIntervalCs = vip.AdvertMs / 10,
                Addresses = addresses,
                Excluded = excluded,
                Routes = routes,
                Rules = rules,
                Preempt = vip.Preempt,
                PreemptDelay = TimeSpan.FromMilliseconds(vip.PreemptDelayMs),
                UnicastPeers = unicast,
                // Peers that have no report of this node's source address assume its node address.
                PreferredSource = unicast.Count > 0 ? self.HostAddress : null,
                UsesVirtualMac = vip.Macvlan && allUpgraded,
                AllowsEqualPriority = vip.EqualPriorities,
                Password = vip.AuthPass,
                Checksum = vip.MessageChecksum ? VrrpChecksumCoverage.MessageOnly : VrrpChecksumCoverage.PseudoHeader,
                StartupDelay = TimeSpan.FromMilliseconds(vip.StartupDelayMs),
                Announcements = new() { RefreshInterval = TimeSpan.FromMilliseconds(vip.AnnounceMs) },
            }, vip.Macvlan ? MacvlanName(vip, family.Key) : null);
            (excluded, routes, rules) = ([], [], []);
        }
    }

    /// <returns>Empty: multicast.</returns>
    private static List<IPAddress> UnicastPeers(FloatingVip vip, AddressFamily family, Node self, List<Node> others, bool allUpgraded)
    {
        if (!vip.Unicast)
            return [];
        var partners = vip.Partners.Where(address => address.AddressFamily == family).ToList();
        // Partners without an address in this family are reached by multicast, unless the node addresses make it unicast anyway.
        var usesSources = allUpgraded && (partners.Count > 0 || vip.Partners.Count == 0);
        List<IPAddress> peers = [.. others.SelectMany(AddressesOf).Concat(partners).Distinct()];
        // keepalived's peer lists often name every host, and a node must not advertise to itself.
        return peers.Except(AddressesOf(self)).ToList() is { Count: > 0 } remote ? remote : peers;

        IEnumerable<IPAddress> AddressesOf(Node node) => (usesSources ? node.VrrpSources ?? [] : [])
            .Where(source => source.Interface == vip.InterfaceOn(node) && source.Address.AddressFamily == family)
            .Select(source => source.Address).DefaultIfEmpty(node.HostAddress).Where(address => address.AddressFamily == family);
    }

    private static IEnumerable<MacvlanPlan> Macvlans(FloatingVip vip) => vip.Addresses.Select(VirtualAddress.Parse)
        .Select(address => address.Address.AddressFamily).Distinct()
        .Select(family => new MacvlanPlan(MacvlanName(vip, family), vip.Interface,
            VirtualMac(family, vip.Vrid)));

    /// <summary>A virtual router's MAC address, 48 bits.</summary>
    public static ulong VirtualMac(AddressFamily family, int vrid) =>
        (family == AddressFamily.InterNetwork ? VirtualMac4 : VirtualMac6) + (ulong)vrid;

    // 15 octets fit a link name; the VIP's id tells two interfaces' equal VRIDs apart.
    private static string MacvlanName(FloatingVip vip, AddressFamily family) =>
        string.Create(CultureInfo.InvariantCulture,
            $"vrrp{(family == AddressFamily.InterNetwork ? 4 : 6)}-{vip.Vrid}-{vip.Id[..Math.Min(4, vip.Id.Length)]}");
}
