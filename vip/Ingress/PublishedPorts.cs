using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip.Balancers;
using OverlayNet.Vip.Balancers.Nft;

namespace OverlayNet.Vip.Ingress;

/// <summary>
/// Serves what comes into the networks by their uplinks: published ports, which the host forwards there, and the host's own connections
/// to service VIPs. An nft balancer of its own chooses the backend, whichever balancer serves the containers. Not thread-safe.
/// </summary>
public sealed class PublishedPorts(IngressHost host, HeldAddresses held, TimeProvider time) : IIngress
{
    internal const string Name = "ingress";
    private readonly NftBalancer _balancer = new(Name, NftSchema.PublishedPrefix);
    private readonly FlowReconciler _flows = new(Name, time);
    private readonly HostTables _host = new(host, held, time);

    // VNIs of networks whose namespace is known to have no tables of this kind. Most are opened only once.
    private readonly HashSet<int> _unused = [];

    // By VNI, as of the last application: networks that have not changed are not planned or read again.
    private Dictionary<int, Plan> _plans = [];

    // By VNI: what the kernel is known to have; null: no table.
    private readonly Dictionary<int, ClientAddressTable?> _clientAddresses = [];

    /// <summary>Makes the kernel publish exactly this; adopts what is there.</summary>
    public BalancerReport Apply(VipConfig config) => Run(config, write: true);

    /// <summary>What <see cref="Apply"/> would change; reads only.</summary>
    public BalancerReport Observe(VipConfig config) => Run(config, write: false);

    /// <summary>Flows from outside and from the host to each backend.</summary>
    public IReadOnlyList<RealServerStatistics> ReadStatistics(VipConfig config)
    {
        var views =
            from network in config.Networks
            let wanted = network.Services.Select(service => service.Id).ToHashSet()
            from view in _plans.GetValueOrDefault(network.Vni)?.Views ?? []
            select view with { Services = [.. view.Services.Where(service => wanted.Contains(IngressViews.OwnerOf(service.Id)))] };
        return [.. _balancer.ReadStatistics(config with { Networks = [.. views.Where(view => view.Services.Count > 0)] })
            .Select(IngressViews.Owned)];
    }

    public void Dispose() => _balancer.Dispose();

    internal static List<IPAddress> UplinkAddresses(NetworkNamespace netns, string uplink)
    {
        using var route = NetlinkSocket.Open(NetlinkProtocol.Route, netns);
        var link = new RouteLinks(route).Get(uplink);
        return link is null ? [] : [.. new RouteAddresses(route).Dump()
            .Where(address => address.Interface == link.Index && !address.Address.IsIPv6LinkLocal).Select(address => address.Address)];
    }

    private BalancerReport Run(VipConfig config, bool write)
    {
        var (changes, errors) = (new List<VipChange>(), new List<VipError>());
        var plans = config.Networks
            .Where(network => !_unused.Contains(network.Vni) || (!config.Settled.Contains(network.Vni) && IsUsed(network)))
            .ToDictionary(network => network.Vni, network =>
                config.Settled.Contains(network.Vni) && _plans.TryGetValue(network.Vni, out var known) ? known : PlanOf(network, errors));
        var views = config with { Networks = [.. plans.Values.SelectMany(plan => plan.Views)] };
        var changed = plans.Where(plan => !config.Settled.Contains(plan.Key)).SelectMany(plan => plan.Value.Tables);
        if (write)
            OnHost(() => _host.Suspend(changed), errors);
        // Before the ports open, so that their first connections keep their addresses too.
        foreach (var network in config.Networks.Where(network => plans.ContainsKey(network.Vni) && !config.Settled.Contains(network.Vni)))
            ReconcileClientAddresses(network, plans[network.Vni].ClientAddresses, config.Compares(network), write, changes, errors);
        var report = write ? _balancer.Apply(views) : _balancer.Observe(views);
        errors.RemoveAll(error => error.Service is null && report.Errors.Any(other => other.Where == error.Where));
        var unwritten = report.Errors.Select(error => error.Where).ToHashSet();
        OnHost(() => _host.Reconcile(config, [.. plans.Values.SelectMany(plan => plan.Tables)], unwritten, write, changes, errors), errors);
        report = report.Then(new BalancerReport { Changes = changes, Errors = errors });
        if (!write)
            return report;
        // Last: until the host's entries are gone, they keep making new ones here. Flows to VIPs are checked with the containers'.
        report = report.Then(
            _flows.Apply(views with { Networks = [.. views.Networks.Where(view => view.Entrance != Entrance.Host)] }, report));
        _plans = plans;
        foreach (var vni in _clientAddresses.Keys.Except(plans.Keys).ToList())
            _clientAddresses.Remove(vni);
        foreach (var (vni, plan) in plans)
        {
            _ = !plan.IsUsed && report.NextDue is null && report.Errors.All(error => error.Network != plan.Views[0].Name)
                ? _unused.Add(vni)
                : _unused.Remove(vni);
        }
        return report;
    }

    /// <param name="wanted">Null: the network needs no such table.</param>
    /// <param name="isCompared">False: the kernel is trusted to have what was last written.</param>
    private void ReconcileClientAddresses(VipNetwork network, ClientAddressTable? wanted, bool isCompared, bool write,
        List<VipChange> changes, List<VipError> errors)
    {
        if (!isCompared && _clientAddresses.TryGetValue(network.Vni, out var written) && (wanted?.IsSameAs(written) ?? written is null))
            return;
        _clientAddresses.Remove(network.Vni);
        try
        {
            using var netns = NamedNamespaces.OpenPinned(network.Netns);
            using var nft = NfTables.Open(netns);
            if (wanted is null ? OwnedTable.Exists(nft, ClientAddressTable.Name) : !wanted.Table.IsIn(nft))
            {
                changes.Add(
                    new(Name, network.Name, network.Netns, $"{ClientAddressTable.Name} {(wanted is null ? "removed" : "written")}"));
                if (!write)
                    return;
                if (wanted is null)
                    OwnedTable.Remove(nft, ClientAddressTable.Name);
                else
                    wanted.Table.Replace(nft);
            }
            if (write && wanted?.DeleteMisroutedFlows(netns) is > 0 and var deleted)
                changes.Add(new(Name, network.Name, network.Netns, $"{deleted} stale conntrack entries deleted"));
            _clientAddresses[network.Vni] = wanted;
        }
        catch (KernelException e)
        {
            errors.Add(new VipError(Name, network.Name, null, network.Netns, e.Message, VipError.IsGone(e)));
        }
    }

    private static void OnHost(Action step, List<VipError> errors)
    {
        try
        {
            step();
        }
        catch (KernelException e)
        {
            errors.Add(new VipError(Name, "all", null, "host", e.Message));
        }
    }

    private static bool IsUsed(VipNetwork network) =>
        network.HostServices.Count > 0 || Publications.Any(network) || KeepsClientAddresses(network);

    private static bool KeepsClientAddresses(VipNetwork network) => network.Services.Any(service => service.KeepsClientAddress);

    private Plan PlanOf(VipNetwork network, List<VipError> errors)
    {
        var publications = Publications.Of(network);
        errors.AddRange(publications.Where(one => one.Inside == 0).Select(one => new VipError(Name, network.Name, one.Service.Name, "host",
            $"{new PortRange(one.Port.Protocol, one.Port.On, one.Port.Published, one.Port.Count)} is not published, because the " +
            "network's other published ports leave no room for it; make a range smaller, or move a service to another network")));
        var uplink = ReadUplink(network, errors);
        var udpTasks = DefaultRoutes.UdpTasks(network, publications);
        return new Plan(IsUsed(network),
        [
            .. IngressViews.Of(network, publications, uplink)
                .Select(view => view.Entrance!.Protocol == VipPort.Udp ? view with { Tasks = udpTasks } : view),
        ],
        [
            .. uplink.DistinctBy(inside => inside.AddressFamily)
                .Select(inside => new WantedTable(network, inside, [.. publications.SelectMany(one => HostForward.Of(one, inside))]))
                .Where(table => table.Forwards.Count > 0),
        ],
        KeepsClientAddresses(network) ? new(network, publications, uplink, host.TransitRanges, DefaultRoutes.Misrouted(network)) : null);
    }

    private static List<IPAddress> ReadUplink(VipNetwork network, List<VipError> errors)
    {
        try
        {
            using var netns = NamedNamespaces.OpenPinned(network.Netns);
            return UplinkAddresses(netns, network.Uplink);
        }
        catch (KernelException e)
        {
            errors.Add(new VipError(Name, network.Name, null, network.Netns, e.Message, VipError.IsGone(e)));
            return [];
        }
    }

    private sealed record Plan(bool IsUsed, List<VipNetwork> Views, List<WantedTable> Tables, ClientAddressTable? ClientAddresses);
}
