using System.Net;
using System.Text.RegularExpressions;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Overlay.Iptables;

namespace OverlayNet.Overlay;

/// <summary>
/// Owns what a node changes in its host's firewall and sysctls: forwarding, our nftables table, the accept rules in iptables and raised
/// limits. Everything follows from the configuration and the kernel's state, so a configuration without a cluster restores the host.
/// </summary>
internal sealed partial class HostFirewall(HostSysctls sysctls) : IDisposable
{
    internal const string Scope = "host";
    private const string SysctlOwner = "overlay";
    private static readonly NfFamily[] Families = [NfFamily.IPv4, NfFamily.IPv6];

    // Reading them takes long on a host with thousands of rules.
    private (uint Generation, List<(NfFamily Family, FilterTable Table)> Tables)? _iptables;
    private readonly RuleClaim _claim = new();
    private bool _started;
    private List<(string Network, IPAddress Source, IPNetwork Destination)> _exits = [];

    /// <summary>Deletes the rules of nodes that are not on this host, for a daemon that is not a member of a cluster.</summary>
    internal void RemoveStale(Reconciliation report, NetworkNamespace host) => host.Run(() =>
    {
        using var route = NetlinkSocket.Open(NetlinkProtocol.Route);
        using var nft = NfTables.Open();
        var links = ReadLinks(route);
        RemoveStaleTables(report, nft, owner => !IsPresent(owner, links));
        ApplyIptables(report, host, nft, ReadLegacy(host), [], owner => !IsPresent(owner, links));
    });

    /// <param name="config">With the networks that this node can build.</param>
    internal void Apply(Reconciliation report, OverlayConfig config, NetworkNamespace host) => host.Run(() =>
    {
        using var route = NetlinkSocket.Open(NetlinkProtocol.Route);
        using var nft = NfTables.Open();
        var (links, legacy, own) = (ReadLinks(route), ReadLegacy(host), config.NodeShortId);
        var egress = config.Networks.Where(network => network.HasTransit).ToList();
        var active = config.Cluster is not null || config.Networks.Count > 0;
        if (!report.DryRun)
        {
            _claim.Hold(own);
            // Later, an old table can only have come from a saved ruleset.
            if (!_started)
                NoteEarlierRelease(nft, own, links);
            _started = true;
        }
        var forwarding = new HostForwarding(links, new RouteNetconf(route).Forwarding(), Sysctl.Read,
            NeedOf(HostForwarding.All4, egress.Exists(network => network.Subnet4 is not null)),
            NeedOf(HostForwarding.All6, config.HostUsesIPv6 && egress.Exists(network => network.Subnet6 is not null)));
        Write(report, forwarding.Disable);
        var dockerBridges = ReadIptables(nft).Tables.Concat(legacy).SelectMany(filter => filter.Table.DockerBridges());
        // Several daemons on one host share the routes, which the last one removes.
        var hasTransits = egress.Count > 0 || links.Owners.Any(owner => owner != own);
        var rules = new HostRules(route, hasTransits, egress.Where(network => network.HostAccess)
            .SelectMany(network => new[] { network.Subnet4, network.Subnet6 }).OfType<IPNetwork>());
        report.Send(Scope, route, rules.Difference());
        var replies = new ReplyRoutes(route, hasTransits, rules);
        if (!report.DryRun)
            report.Send(Scope, route, replies.Difference());
        if (!active)
            report.Remove(Scope, nft, HostTable.Name(own));
        // Without the table, forwarding would be on for everybody.
        else if (ApplyTable(report, nft,
            FixedEgress.AddToHost(replies.AddTo(new HostTable(config, links, forwarding, dockerBridges).Build()), config, replies.MarkOf)))
        {
            Write(report, forwarding.Enable);
            ForgetStaleEgress(report, config, links);
        }
        RemoveStaleTables(report, nft, owner => owner != own && !IsPresent(owner, links));
        var transit = TransitReconciler.OutsidePrefix + own;
        ApplyIptables(report, host, nft, legacy,
            egress.Count == 0 ? [] : [new AcceptRule(own, transit, Inbound: false), new AcceptRule(own, transit, Inbound: true)],
            owner => owner == own || !IsPresent(owner, links));
        // After the table: conntrack's settings exist only once a rule uses it.
        List<(string, string)> minimums =
        [
            .. config.Networks.Count > 0 ? NamespaceSysctls.NeighbourLimits : [],
            .. egress.Count > 0 ? NamespaceSysctls.HalfClosed.Concat(replies.Sysctls()) : [],
        ];
        foreach (var change in sysctls.Plan(SysctlOwner, minimums.Distinct().ToList()))
            report.Repair(Scope, $"{(change.Restores ? "restore" : "set")} {change.Name} = {change.Value}", () => sysctls.Apply(change));

        HostForwarding.Need NeedOf(string sysctl, bool wanted) =>
            new(wanted, links.Owners.Any(owner => owner != own), sysctls.IsInherited(sysctl) && config.RestrictsInheritedForwarding);
    });

    public void Dispose() => _claim.Dispose();

    /// <summary>Only at the start and after a change, because a busy host has many flows.</summary>
    private void ForgetStaleEgress(Reconciliation report, OverlayConfig config, HostLinks links)
    {
        var exits = (from network in config.Networks
                     from exit in network.Exits
                     from source in exit.Addresses
                     from destination in exit.Destinations
                     select (network.Name, source, destination)).ToList();
        if (!report.DryRun && (!exits.Except(_exits).Any() || report.Try(Scope, "forget flows from an earlier egress address", Forget)))
            _exits = exits;

        void Forget()
        {
            using var conntrack = Conntrack.Open();
            conntrack.Delete(FixedEgress.StaleFlows(config, conntrack.List(), address => links.Having(address)?.Name));
        }
    }

    private static HostLinks ReadLinks(NetlinkSocket route) => new(new RouteLinks(route).Dump(), new RouteAddresses(route).Dump());

    /// <summary>A release that turns forwarding on for all traffic ran here last, as after a downgrade.</summary>
    private void NoteEarlierRelease(NfTables nft, string own, HostLinks links)
    {
        if (!links.Owners.Contains(own)
            || !nft.Tables(NfFamily.Inet).Exists(info => info.Table == HostTable.Name(own) && info.Comment is null))
            return;
        foreach (var name in Overlay.ForwardingSysctls)
            sysctls.Inherit(name);
    }

    /// <summary>Links come and go, and following them is not a repair: it is not reported.</summary>
    private static void Write(Reconciliation report, List<(string Name, string Value)> settings)
    {
        foreach (var (name, value) in report.DryRun ? [] : settings)
        {
            try
            {
                Sysctl.Write(name, value);
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                // Unless the link has just gone.
                if (Sysctl.Read(name) is not null)
                    report.Fail(Scope, $"set {name} = {value}", e.Message);
            }
        }
    }

    /// <returns>Whether the kernel has the table now.</returns>
    private static bool ApplyTable(Reconciliation report, NfTables nft, OwnedTable table)
    {
        if (table.Read(nft) is not { } there)
            return report.Repair(Scope, $"set {table.Table}", () => table.Replace(nft));
        there.SymmetricExceptWith(table.Elements);
        var what = $"update the sets of {table.Table}";
        return there.Count == 0 || (there.Any(element => element.Set == HostTable.Members)
            ? report.Repair(Scope, what, Update)
            : report.DryRun || report.Try(Scope, what, Update));

        void Update() => table.Reconcile(nft, _ => table.Elements, write: true);
    }

    private void ApplyIptables(Reconciliation report, NetworkNamespace host, NfTables nft,
        List<(NfFamily Family, FilterTable Table)> legacy,
        AcceptRule[] wanted, Func<string, bool> isRemovable)
    {
        foreach (var family in Families)
        {
            // Whoever changed the ruleset in between has also asked for another pass.
            var (generation, tables) = ReadIptables(nft);
            if (tables.Find(filter => filter.Family == family).Table is { } table
                && RulePlacement.Plan(table, wanted, isRemovable) is { IsEmpty: false } change)
                report.Repair(Scope, Describe(change, family, "nft"), () => NftFilterTable.TryWrite(nft, family, change, generation));
        }
        foreach (var (family, table) in legacy)
        {
            if (RulePlacement.Plan(table, wanted, isRemovable) is { IsEmpty: false } change)
                report.Repair(Scope, Describe(change, family, "legacy"),
                    () => LegacyFilterTable.Write(host, family == NfFamily.IPv6, table, change));
        }
    }

    private static string Describe(FilterChange change, NfFamily family, string variant) =>
        (change.Inserted is [var (chain, _, _), ..]
            ? $"insert OverlayNet's accept rules before the end of chain {chain}"
            : "delete stale accept rules") +
        $" in {(family == NfFamily.IPv6 ? "ip6tables" : "iptables")}-{variant}";

    private (uint Generation, List<(NfFamily Family, FilterTable Table)> Tables) ReadIptables(NfTables nft)
    {
        var generation = nft.Generation();
        if (_iptables?.Generation != generation)
            _iptables = (generation, Existing(family => NftFilterTable.Read(nft, family)));
        return _iptables.Value;
    }

    private static List<(NfFamily Family, FilterTable Table)> ReadLegacy(NetworkNamespace host) =>
        Existing(family => LegacyFilterTable.Read(host, family == NfFamily.IPv6));

    private static List<(NfFamily Family, FilterTable Table)> Existing(Func<NfFamily, FilterTable?> read) =>
        [.. from family in Families let table = read(family) where table is not null select (family, table)];

    /// <summary>A saved ruleset may bring back the table of a node that this host was before. It would drop our VXLAN.</summary>
    private static void RemoveStaleTables(Reconciliation report, NfTables nft, Func<string, bool> isStale)
    {
        foreach (var info in nft.Tables())
        {
            if (NodeTable().Match(info.Table.Name) is { Success: true } name && isStale(name.Groups["node"].Value))
                report.Repair(Scope, $"delete stale {info.Table}", () => OwnedTable.Remove(nft, info.Table));
        }
    }

    private static bool IsPresent(string node, HostLinks links) => links.Owners.Contains(node) || RuleClaim.IsHeld(node);

    [GeneratedRegex("^overlaynet-(?<node>[0-9a-f]{6})$")]
    private static partial Regex NodeTable();
}
