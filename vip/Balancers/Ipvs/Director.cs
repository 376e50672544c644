using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Balancers.Ipvs;

/// <summary>The director of one network on this node, in the network's own namespace: settings, marks, the IPVS table, and the virtual
/// addresses.</summary>
internal sealed class Director
{
    private readonly DrainClock _drains = new();
    private IpvsPlan? _applied;

    // The last application came to its end without an error, so the kernel has _applied.
    private bool _inStep;
    private bool _hasRetired;

    internal bool Drains => _drains.Services.Any() || _hasRetired;

    /// <param name="compare">Read the whole table back, not only the services that change or drain.</param>
    internal void Reconcile(VipNetwork network, Findings findings, bool compare)
    {
        var plan = IpvsPlan.Of(network);
        using var netns = NamedNamespaces.OpenPinned(network.Netns);
        using var table = IpvsTable.TryOpen(netns) ?? throw new IOException("this kernel has no IPVS");
        var known = _inStep && !compare && findings.Write ? _applied : null;
        var planned = plan.Services;
        plan = plan.WithRetired(network,
            (known?.Services.Values.Select(old => old.Service) ?? table.Services().Select(there => there.Service))
            .Where(service => !planned.ContainsKey(service.Key))
            .Select(service => new DirectorService(service, table.Destinations(service.Key))));
        var errors = findings.ErrorCount;
        _inStep &= !findings.Write;
        if (known is not null && known.Addresses.SetEquals(plan.Addresses))
        {
            if (!DirectorTable.Elements(plan).SequenceEqual(DirectorTable.Elements(known)))
                Helpers(network, plan, netns, findings);
            Table(network, plan, known, table, findings);
        }
        else
        {
            WithAddresses(network, plan, known, netns, table, findings);
        }
        if (findings.Write)
            (_applied, _inStep, _hasRetired) = (plan, findings.ErrorCount == errors, plan.Services.Count > planned.Count);
    }

    private void WithAddresses(VipNetwork network, IpvsPlan plan, IpvsPlan? known, NetworkNamespace netns, IpvsTable table,
        Findings findings)
    {
        using var route = NetlinkSocket.Open(NetlinkProtocol.Route, netns);
        var addresses = VirtualAddresses.Read(route, network, plan.Addresses);
        Settings(network, netns, table, findings);
        // A virtual address is there only while the table behind it is: last to come, first to go.
        foreach (var address in addresses.Surplus)
            Change(findings, network, $"service VIP {address.Address} removed", () => addresses.Remove(address));
        Helpers(network, plan, netns, findings);
        Table(network, plan, known, table, findings);
        foreach (var address in addresses.Missing)
            Change(findings, network, $"service VIP {address} added", () => addresses.Add(address),
                _applied?.Addresses.Contains(address) == true);
        foreach (var address in findings.Write ? addresses.WaitForKernelRoutes() : [])
            findings.Failed(network, null, network.Netns, $"the kernel has not added the local route to service VIP {address} yet");
        Routes(network, addresses, findings);
    }

    /// <summary>Every service with its real servers.</summary>
    internal static Dictionary<IpvsServiceKey, DirectorService> Read(IpvsTable table)
    {
        var services = new Dictionary<IpvsServiceKey, DirectorService>();
        foreach (var (service, _) in table.Services())
            services[service.Key] = new DirectorService(service, table.Destinations(service.Key));
        return services;
    }

    private static void Change(Findings findings, VipNetwork network, string what, Action change, bool repaired = false)
    {
        if (findings.Write)
            change();
        findings.Changed(network, network.Netns, what, repaired);
    }

    private void Settings(VipNetwork network, NetworkNamespace netns, IpvsTable table, Findings findings)
    {
        if (network.Services.Count == 0 && _applied is not { Services.Count: > 0 })
            return;
        var different = netns.Run(() =>
        {
            var settings = DirectorSettings.Different();
            foreach (var (name, value) in findings.Write ? settings : [])
                Sysctl.Write(name, value);
            return settings;
        });
        foreach (var (name, value) in different)
            findings.Changed(network, network.Netns, $"sysctl {name} = {value}", _applied is { Services.Count: > 0 });
        if (table.Timeouts() != DirectorSettings.Timeouts)
        {
            var wanted = DirectorSettings.Timeouts;
            Change(findings, network, $"IPVS timeouts set to {wanted.Tcp} (tcp), {wanted.TcpFin} (tcp fin), {wanted.Udp} (udp)",
                () => table.SetTimeouts(wanted), _applied is { Services.Count: > 0 });
        }
    }

    private static void Helpers(VipNetwork network, IpvsPlan plan, NetworkNamespace netns, Findings findings)
    {
        using var nft = NfTables.Open(netns);
        var elements = DirectorTable.Elements(plan);
        if (elements.Count == 0)
        {
            if (OwnedTable.Exists(nft, DirectorTable.Layout.Table))
                Change(findings, network,
                    "nftables rules for IPVS removed", () => OwnedTable.Remove(nft, DirectorTable.Layout.Table));
            return;
        }
        var (added, deleted, _) = DirectorTable.Layout.Reconcile(nft, _ => elements, findings.Write);
        if (added.Count + deleted.Count > 0)
            findings.Changed(network, network.Netns,
                $"nftables set elements for IPVS services: {added.Count} added, {deleted.Count} removed");
    }

    /// <summary>Only the node's own traffic needs these: a failure is reported and stops nothing.</summary>
    private static void Routes(VipNetwork network, VirtualAddresses addresses, Findings findings)
    {
        foreach (var (what, deed) in addresses.RouteDifference())
        {
            try
            {
                Change(findings, network, what, deed);
            }
            catch (NetlinkException e)
            {
                findings.Failed(network, null, network.Netns, e.Message);
            }
        }
    }

    /// <summary>The part of a plan that differs from what was applied or drains, and the same part of the kernel's table.</summary>
    private (IpvsPlan, Dictionary<IpvsServiceKey, DirectorService>) Changing(IpvsPlan plan, IpvsPlan known, IpvsTable table)
    {
        HashSet<IpvsServiceKey> keys =
        [
            .. plan.Services.Where(pair => !known.Services.TryGetValue(pair.Key, out var was)
                || was.Service != pair.Value.Service || !was.Destinations.SequenceEqual(pair.Value.Destinations)).Select(pair => pair.Key),
            .. known.Services.Keys.Where(key => !plan.Services.ContainsKey(key)),
            .. _drains.Services,
        ];
        return (plan with { Services = keys.Where(plan.Services.ContainsKey).ToDictionary(key => key, key => plan.Services[key]) },
            keys.Where(known.Services.ContainsKey)
                .ToDictionary(key => key, key => new DirectorService(known.Services[key].Service, table.Destinations(key))));
    }

    /// <param name="known">What the kernel is trusted to have; null: it is read.</param>
    private void Table(VipNetwork network, IpvsPlan plan, IpvsPlan? known, IpvsTable table, Findings findings)
    {
        var clock = findings.Write ? _drains : _drains.Copy();
        var (wanted, there) = known is null ? (plan, Read(table)) : Changing(plan, known, table);
        var difference = IpvsDifference.Between(wanted, there, clock, findings.Now);
        findings.Due(difference.NextDue);
        var changes = difference.Changes;
        var results = findings.Write ? table.Batch([.. changes.Select(change => change.Change)]) : [];
        for (var i = 0; i < changes.Count; i++)
        {
            var (change, service) = changes[i];
            if (i < results.Count && !results[i].Ok)
                findings.Failed(network, service, network.Netns,
                    new NetlinkException(change.ToString(), results[i].Errno, results[i].Detail).Message);
            else
                findings.Changed(network, network.Netns, service is null ? change.ToString() : $"service {service}: {change}",
                    Repaired(change));
        }
    }

    /// <summary>We had put the same thing there before.</summary>
    private bool Repaired(IpvsChange change) => _applied is not null && change switch
    {
        { Command: IpvsCommand.NewService or IpvsCommand.SetService } =>
            _applied.Services.GetValueOrDefault(change.Key)?.Service == change.Service,
        { Command: IpvsCommand.NewDestination or IpvsCommand.SetDestination } =>
            _applied.Services.GetValueOrDefault(change.Key)?.Destinations.Any(planned => planned.Destination == change.Destination) == true,
        { Command: IpvsCommand.DeleteService } => !_applied.Services.ContainsKey(change.Key),
        _ => false,
    };
}
