using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip.Balancers;
using OverlayNet.Vip.Balancers.Nft;

namespace OverlayNet.Vip.Ingress;

/// <summary>
/// Published ports: the host leads what comes to its own addresses into the network, and there the balancer of VIPs chooses the server,
/// whichever writer serves the VIP itself. Not thread-safe.
/// </summary>
/// <param name="owner">Tells this node's tables from those of another daemon on the same host.</param>
/// <param name="hostNamespace">Path of the host's namespace; null: that of the process.</param>
public sealed class PublishedPorts(string owner, string? hostNamespace = null, TimeProvider? time = null) : IIngress
{
    private const string Name = "ingress";
    private static readonly NfFamily[] Families = [NfFamily.IPv4, NfFamily.IPv6];
    private readonly NftBalancer _balancer = new(time ?? TimeProvider.System, Name, NftSchema.PublishedPrefix);
    private readonly HashSet<int> _publishNothing = [];
    private readonly ContainerPorts _containers = new(owner);

    // By VNI, as of the last application: networks that have not changed are not planned or read again.
    private Dictionary<int, List<VipNetwork>> _ways = [];
    private ILookup<int, HostTable>? _tables;

    // The generation of the host's ruleset at the start of the last complete application; null: there was none.
    private uint? _generation;

    /// <summary>Ports that are ours on the host by now, by table and set: whoever comes later does not get them.</summary>
    private readonly Dictionary<(NfTable Table, string Set), HashSet<IngressTables.Port>> _granted = [];

    /// <summary>Makes the kernel publish exactly this; adopts what is there.</summary>
    public BalancerReport Apply(VipConfig config) => OnThread(config, write: true);

    /// <summary>What <see cref="Apply"/> would change; reads only.</summary>
    public BalancerReport Observe(VipConfig config) => OnThread(config, write: false);

    /// <summary>Flows from outside to each real server.</summary>
    public IReadOnlyList<RealServerStatistics> ReadStatistics(VipConfig config) =>
        [.. _balancer.ReadStatistics(config with { Networks = [.. config.Networks.Where(WaysIn.Any).SelectMany(WaysIn.Of)] })
            .Select(WaysIn.Owned)];

    public void Dispose() => _balancer.Dispose();

    /// <summary>One thread that may move between namespaces for the whole pass, instead of one for each look.</summary>
    private BalancerReport OnThread(VipConfig config, bool write)
    {
        BalancerReport report = null!;
        NetworkNamespace.RunOnThread(() => report = Run(config, write));
        return report;
    }

    private BalancerReport Run(VipConfig config, bool write)
    {
        // Most networks publish nothing and never did: they cost no look into their namespace after the first.
        var concerned = config.Networks
            .Where(network => !_publishNothing.Contains(network.Vni) || (!config.Settled.Contains(network.Vni) && WaysIn.Any(network)))
            .ToList();
        var waysByVni = concerned.ToDictionary(network => network.Vni, network =>
            config.Settled.Contains(network.Vni) && _ways.TryGetValue(network.Vni, out var known)
                ? known
                : [.. WaysIn.Of(network).Select(
                    way => way.PublishedProtocol == VipPort.Udp ? way with { Tasks = DefaultRoutes.UdpTasks(network) } : way)]);
        var ways = config with { Networks = [.. waysByVni.Values.SelectMany(networks => networks)] };
        var inside = write ? _balancer.Apply(ways) : _balancer.Observe(ways);
        var changes = inside.Changes.ToList();
        var errors = inside.Errors.ToList();
        var tables = new List<HostTable>();
        foreach (var network in concerned)
        {
            if (!WaysIn.Any(network))
            {
                if (write && !errors.Any(error => error.Network == network.Name))
                    _publishNothing.Add(network.Vni);
                continue;
            }
            _publishNothing.Remove(network.Vni);
            try
            {
                tables.AddRange(config.Settled.Contains(network.Vni) && _tables is not null ? _tables[network.Vni] : HostTables(network));
            }
            catch (KernelException e)
            {
                if (!errors.Any(error => error.Where == network.Netns))
                    errors.Add(new VipError(Name, network.Name, null, network.Netns, e.Message, e is not NetlinkException && e.Errno == 2));
            }
        }
        if (write)
            (_ways, _tables) = (waysByVni, tables.ToLookup(table => table.Network.Vni));
        try
        {
            Host(config, tables, write, changes, errors);
        }
        catch (KernelException e)
        {
            errors.Add(new VipError(Name, "all", null, "host", e.Message));
        }
        return new BalancerReport { Changes = changes, Errors = errors, NextDue = inside.NextDue };
    }

    /// <summary>What a network wants of the host for one family.</summary>
    private sealed record HostTable(VipNetwork Network, NfTable Table, IReadOnlyList<IngressTables.Port> Ports,
        IReadOnlyList<VipFront> Fronts, IPAddress Inside);

    private IEnumerable<HostTable> HostTables(VipNetwork network)
    {
        using var netns = NamedNamespaces.OpenPinned(network.Netns);
        var uplink = UplinkAddresses(netns, network.Uplink);
        foreach (var family in Families)
        {
            var (ports, fronts) = (IngressTables.PortsOf(network, family), IngressTables.FrontsOf(network, family));
            if (ports.Count + fronts.Count > 0 && uplink.FirstOrDefault(address => IngressTables.FamilyOf(address) == family) is { } inside)
                yield return new HostTable(network, IngressTables.HostTable(family, owner, network.Vni), ports, fronts, inside);
        }
    }

    private void Host(VipConfig config, List<HostTable> tables, bool write, List<VipChange> changes, List<VipError> errors)
    {
        using var netns = NetworkNamespace.Open(hostNamespace ?? "/proc/self/ns/net");
        using var nft = NfTables.Open(netns);
        // A table of the right name may be a saved copy, so after any transaction all of them are compared.
        var generation = nft.Generation();
        var there = nft.Tables().Select(info => info.Table).ToHashSet();
        foreach (var wanted in tables.Where(table => !config.Settled.Contains(table.Network.Vni) || generation != _generation))
        {
            var ours = Granted(nft, there, wanted.Table, IngressTables.Ports);
            var ports = Free(netns, wanted, ours, beyondLoopback: true, errors);
            // A process that listens on a loopback address only keeps that, and the port is published all the same.
            var loopback = Free(netns, wanted with { Ports = ports }, Granted(nft, there, wanted.Table, IngressTables.LoopbackPorts),
                beyondLoopback: false, errors: null);
            var table = IngressTables.Host(wanted.Table, ports, loopback, wanted.Inside, wanted.Fronts);
            var differed = Mend(nft, table, wanted.Network.Name, write, changes);
            if (!write)
                continue;
            _granted[(wanted.Table, IngressTables.Ports)] = [.. ports];
            _granted[(wanted.Table, IngressTables.LoopbackPorts)] = [.. loopback];
            // While the table was missing or stale, flows to any of its ports may have begun untranslated.
            if (differed)
                StaleFlows.Forget(netns, wanted.Inside,
                    [.. ports.Where(port => port.Protocol == VipPort.Udp).Select(port => port.Published)],
                    [.. wanted.Fronts.Where(front => front.Protocol == VipPort.Udp).Select(front => (front.Address, front.Port))]);
        }
        var prefix = IngressTables.HostPrefix(owner);
        there.ExceptWith(tables.Select(wanted => wanted.Table));
        foreach (var table in there.Where(table => table.Name.StartsWith(prefix, StringComparison.Ordinal)))
        {
            var network = config.Networks.FirstOrDefault(network => IngressTables.HostTable(table.Family, owner, network.Vni) == table);
            changes.Add(new VipChange(Name, network?.Name ?? "removed", "host", $"{table} removed"));
            if (!write)
                continue;
            OwnedTable.Remove(nft, table);
            _granted.Remove((table, IngressTables.Ports));
            _granted.Remove((table, IngressTables.LoopbackPorts));
        }
        _containers.Reconcile(config, netns, nft, write, changes, errors);
        if (write)
            _generation = generation;
    }

    private HashSet<IngressTables.Port> Granted(NfTables nft, HashSet<NfTable> there, NfTable table, string set) =>
        _granted.GetValueOrDefault((table, set)) ?? (there.Contains(table) ? [.. IngressTables.In(nft, table, set)] : []);

    /// <summary>
    /// The ports that are ours already and those nobody holds. A port that a process of this host listens on stays that process's: taking
    /// its connections away would be worse than not publishing, and is said. It is looked at again with every pass.
    /// </summary>
    private static List<IngressTables.Port> Free(NetworkNamespace netns, HostTable wanted, HashSet<IngressTables.Port> ours,
        bool beyondLoopback, List<VipError>? errors)
    {
        var free = new List<IngressTables.Port>();
        foreach (var port in wanted.Ports)
        {
            if (!ours.Contains(port) && netns.Run(() => PortHolder.Find(port.Protocol, port.Published, beyondLoopback)) is { } holder)
            {
                var service = wanted.Network.Services.FirstOrDefault(
                    service => service.Ports.Any(own => own.Protocol == port.Protocol && own.Published == port.Published));
                var text = $"{holder}, so the port is not published on this node; stop that process or publish another port";
                if (errors?.Any(error => error.Message == text) == false)
                    errors.Add(new VipError(Name, wanted.Network.Name, service?.Name, "host", text));
                continue;
            }
            free.Add(port);
        }
        return free;
    }

    /// <returns>Whether the kernel's table differed.</returns>
    private static bool Mend(NfTables nft, OwnedTable table, string network, bool write, List<VipChange> changes)
    {
        if (table.IsIn(nft))
            return false;
        changes.Add(new VipChange(Name, network, "host", $"{table.Table} written"));
        if (write)
            table.Replace(nft);
        return true;
    }

    internal static List<IPAddress> UplinkAddresses(NetworkNamespace netns, string uplink)
    {
        using var route = NetlinkSocket.Open(NetlinkProtocol.Route, netns);
        var link = new RouteLinks(route).Get(uplink);
        return link is null ? [] : [.. new RouteAddresses(route).Dump()
            .Where(address => address.Interface == link.Index && !address.Address.IsIPv6LinkLocal).Select(address => address.Address)];
    }
}
