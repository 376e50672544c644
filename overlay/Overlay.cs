using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Overlay;

/// <summary>
/// Makes the overlay networks of one node reflect a configuration. Everything there is is read back, compared, and
/// only what differs is changed; nothing is flushed, and what is ours but not desired goes by its ownership mark.
/// Calls must not overlap. Holds its networks' namespaces open, so that one whose name somebody deleted gets its name
/// back with everything in it.
/// </summary>
/// <param name="hostPath">The network namespace of the host, which the underlay belongs to; null: the process's own.</param>
/// <param name="sysctls">The record of the host's raised sysctls; null: one in memory.</param>
public sealed class Overlay(string? hostPath = null, TimeProvider? time = null, HostSysctls? sysctls = null) : IOverlay, IDisposable
{
    /// <summary>The bridge in a network's namespace: the device its gateways' addresses are on.</summary>
    public const string BridgeName = NetworkReconciler.BridgeName;

    /// <summary>The switches that turn forwarding on for all links.</summary>
    public static readonly IReadOnlyList<string> ForwardingSysctls = [HostForwarding.All4, HostForwarding.All6];

    /// <summary>The addresses of the links between the networks and their host.</summary>
    public static readonly IReadOnlyList<System.Net.IPNetwork> TransitRanges = [TransitAddresses.Range4, TransitAddresses.Range6];

    /// <summary>A node's table on the host. A change or repair of its rules replaces the whole table.</summary>
    public static Kernel.Netlink.NfTable HostTableOf(string nodeShortId) => HostTable.Name(nodeShortId);

    private readonly HostFirewall _firewall = new(sysctls ?? new HostSysctls());
    private readonly BackgroundCloser _closer = new();
    private readonly Dictionary<string, LingeringSocket> _nftSockets = [];
    private readonly Dictionary<string, NetworkNamespace> _held = [];
    private readonly AddressAnnouncer _announcer = new();

    // The networks of the last pass, to find the containers that have left one since.
    private IReadOnlyList<OverlayNetwork> _networks = [];

    // The tunnel as it was applied last, and its namespace among the held ones; null: there is none that can be used.
    private TunnelConfig? _tunnel;
    private NetworkNamespace? _tunnelNetns;
    private bool _hasApplied;

    /// <inheritdoc/>
    public OverlayReport Apply(OverlayConfig config) => Pass(config, dryRun: false);

    /// <inheritdoc/>
    public OverlayReport ApplyChange(OverlayConfig before, OverlayConfig after, OverlayScope? compare = null) =>
        before with { Networks = after.Networks, Tunnel = after.Tunnel, Cluster = after.Cluster, TunnelOnly = after.TunnelOnly } == after
            ? Change(before, after, compare ?? OverlayScope.Nothing)
            : Pass(after, dryRun: false);

    /// <inheritdoc/>
    public OverlayReport Plan(OverlayConfig config)
    {
        // By an instance of its own: doctor asks while an application may be using the namespaces that this one holds.
        using var observer = new Overlay(hostPath, time, sysctls);
        return observer.Pass(config, dryRun: true);
    }

    /// <summary>Deletes firewall rules that a saved ruleset has brought back, on a host that is not a member of a cluster.</summary>
    /// <exception cref="KernelException">The host's rules cannot be read.</exception>
    public OverlayReport RemoveStaleRules()
    {
        var report = new Reconciliation(dryRun: false);
        using var host = OpenHost();
        _firewall.RemoveStale(report, host);
        return report.Report;
    }

    /// <summary>Lets go of the namespaces; the networks go on.</summary>
    public void Dispose()
    {
        foreach (var netns in _held.Values)
            netns.Dispose();
        _held.Clear();
        _announcer.Dispose();
        _firewall.Dispose();
        _closer.Dispose();
    }

    private OverlayReport Pass(OverlayConfig config, bool dryRun)
    {
        var report = new Reconciliation(dryRun);
        using var host = OpenHost();
        RepairTunnel(config, host, report);
        var desired = Accepted(config, report);
        if (!dryRun && !_hasApplied)
            ReleaseDetached(config, report);
        RemoveStale(config, desired, report);
        ApplyHost(config, desired, host, report);
        Announce(desired, report);
        foreach (var network in desired)
            report.Try(network.Name, $"apply network {network.Name}", () => Compare(report, config, network, host));
        if (!dryRun)
            ReleaseContainers(desired);
        return report.Report;
    }

    private void ReleaseDetached(OverlayConfig config, Reconciliation report)
    {
        _hasApplied = true;
        var attached = config.Networks.SelectMany(network => network.Endpoints).ToList();
        foreach (var (name, mark) in OwnNamespaces(config, except: []))
            report.Try(mark.Network, "clean detached containers", () => DetachedContainers.Release(name, attached));
    }

    private void Announce(List<OverlayNetwork> networks, Reconciliation report)
    {
        foreach (var network in report.DryRun ? [] : networks)
            report.Try(network.Name, "announce new addresses", () => _announcer.Announce(network, _held.GetValueOrDefault(network.Netns)));
    }

    private void Compare(Reconciliation report, OverlayConfig config, OverlayNetwork network, NetworkNamespace host)
    {
        if (OpenNetns(network.Netns, network.Name, report) is { } netns)
            new NetworkReconciler(report, config, network, host, netns, _tunnelNetns, NftOf(network)).Run();
    }

    private LingeringSocket NftOf(OverlayNetwork network) =>
        _nftSockets.GetValueOrDefault(network.Netns) ?? (_nftSockets[network.Netns] = new LingeringSocket(_closer));

    private OverlayReport Change(OverlayConfig before, OverlayConfig after, OverlayScope compare)
    {
        var report = new Reconciliation(dryRun: false);
        using var host = OpenHost();
        var old = before.Networks.ToDictionary(network => network.Netns);
        if (compare.Host || before.Tunnel != after.Tunnel
            || after.Networks.Any(network => network.Encrypted && network.Mtu != old.GetValueOrDefault(network.Netns)?.Mtu))
            RepairTunnel(after, host, report);
        var desired = Accepted(after, report);
        // All of a network but its endpoints may concern the host, too.
        if (compare.Host || old.Count != desired.Count || before.Tunnel?.Netns != after.Tunnel?.Netns || before.Cluster != after.Cluster
            || before.TunnelOnly != after.TunnelOnly
            || !desired.All(network => old.TryGetValue(network.Netns, out var was) && NetworkChange.IsOfEndpoints(was, network)))
        {
            RemoveStale(after, desired, report);
            ApplyHost(after, desired, host, report);
        }
        Announce(desired, report);
        foreach (var network in desired)
        {
            report.Try(network.Name, $"apply network {network.Name}", () =>
            {
                var depth = compare.DepthOf(network.Name);
                if (depth == ResyncDepth.All || !old.TryGetValue(network.Netns, out var was)
                    || !TryChange(report, after, was, network, host, depth))
                    Compare(report, after, network, host);
                else if (before.TunnelOnly != after.TunnelOnly)
                    NetworkFirewall.Apply(report, after, network, _held[network.Netns]);
            });
        }
        ReleaseContainers(desired);
        return report.Report;
    }

    /// <summary>Routing rules do not go with a link, so they are removed from the containers that have left a network.</summary>
    private void ReleaseContainers(List<OverlayNetwork> desired)
    {
        var changed = _networks.Except<OverlayNetwork>(desired, ReferenceEqualityComparer.Instance).SelectMany(old => old.Endpoints);
        var staying = desired.Except<OverlayNetwork>(_networks, ReferenceEqualityComparer.Instance).SelectMany(now => now.Endpoints);
        foreach (var left in changed.ExceptBy(staying.Select(endpoint => endpoint.Id), endpoint => endpoint.Id))
        {
            try
            {
                using var container = NamespaceIdentity.Open(left.Netns, left.NetnsIdentity);
                ContainerEgress.Release(container);
            }
            catch (KernelException)
            {
                // The container has ended.
            }
        }
        _networks = desired;
    }

    /// <returns>False when the network has to be compared entirely.</returns>
    private bool TryChange(Reconciliation report, OverlayConfig config, OverlayNetwork was, OverlayNetwork network, NetworkNamespace host,
        ResyncDepth depth)
    {
        if (!_held.TryGetValue(network.Netns, out var netns))
            return false;
        if (!ReferenceEquals(was, network))
        {
            if (NetworkChange.Between(was, network) is not { } change)
                return false;
            if (was.Policy != network.Policy
                && !NftOf(network).Use(netns, kernel => PolicyFilter.TryChange(was.Policy, network.Policy, kernel)))
                return false;
            if (was.Egress != network.Egress
                && !new NetworkReconciler(report, config, network, host, netns, _tunnelNetns, NftOf(network)).ChangeEgress())
                return false;
            if (config.FiltersAddresses && !change.IsEmpty
                && !NftOf(network).Use(netns, kernel => AddressFilter.TryChange(config, network, change, kernel)))
                return false;
            if (!change.Write(report, network, netns))
                return false;
            if (config.FiltersAddresses && change.Left.Count > 0)
                NftOf(network).Use(netns, kernel => AddressFilter.RemovePorts(change.Left, kernel));
            if (!was.PeerLinks.SequenceEqual(network.PeerLinks))
                new PeerLinkReconciler(report, network, netns, _tunnelNetns).Run();
            if (change.Left.Count > 0 && network.HostAccess)
                TransitReconciler.ForgetContainers(report, config, network, host, change.Left);
            if (change.Arrived.Count > 0
                && !new NetworkReconciler(report, config, network, host, netns, _tunnelNetns, NftOf(network)).Attach(change.Arrived))
                return false;
        }
        if (depth == ResyncDepth.None)
            return true;
        var found = report.Count;
        new NetworkReconciler(report, config, network, host, netns, _tunnelNetns, NftOf(network)).Run(depth);
        return report.Count == found;
    }

    private NetworkNamespace OpenHost() => hostPath is null ? NetworkNamespace.OpenHost() : NetworkNamespace.Open(hostPath);

    /// <summary>A namespace of ours, by its name, by what is held of it, or a new one.</summary>
    private NetworkNamespace? OpenNetns(string name, string scope, Reconciliation report)
    {
        if (!NamedNamespaces.Exists(name))
        {
            var repaired = _held.TryGetValue(name, out var nameless)
                ? report.Repair(scope, $"restore the name of network namespace {name}", () => NamedNamespaces.Pin(name, nameless))
                : report.Repair(scope, $"create network namespace {name}", () => NamedNamespaces.Create(name));
            if (!repaired)
                return null;
        }
        Release(name);
        return _held[name] = NamedNamespaces.OpenPinned(name);
    }

    private void Release(string name)
    {
        if (_held.Remove(name, out var netns))
            netns.Dispose();
    }

    private void RepairTunnel(OverlayConfig config, NetworkNamespace host, Reconciliation report)
    {
        _tunnelNetns = null;
        if (config.Tunnel is not { } tunnel)
            return;
        report.Try(TunnelReconciler.Scope, "set up the WireGuard tunnel", () =>
        {
            // A device that fails takes no network down: its namespace lets nothing out.
            _tunnelNetns = OpenNetns(tunnel.Netns, TunnelReconciler.Scope, report);
            if (_tunnelNetns is not null
                && !new TunnelReconciler(report, config, _tunnel, host, _tunnelNetns, (time ?? TimeProvider.System).GetUtcNow()).Run())
                _tunnelNetns = null;
        });
        _tunnel = tunnel;
    }

    private List<OverlayNetwork> Accepted(OverlayConfig config, Reconciliation report)
    {
        List<OverlayNetwork> accepted = [];
        foreach (var network in config.Networks)
        {
            if (network.Encrypted && _tunnelNetns is null)
                report.Fail(network.Name, $"apply network {network.Name}",
                    "this node has no WireGuard tunnel, and an --encrypted network never sends unencrypted traffic; " +
                        "check 'overlaynet status'");
            else
                accepted.Add(network);
        }
        return accepted;
    }

    /// <summary>Networks of this node that are not desired any more. A namespace that cannot be looked into is left alone.</summary>
    private void RemoveStale(OverlayConfig config, List<OverlayNetwork> desired, Reconciliation report)
    {
        var wanted = desired.Select(network => network.Netns).Append(config.Tunnel?.Netns).ToHashSet();
        foreach (var (name, mark) in OwnNamespaces(config, except: wanted))
            report.Repair(mark.Network, $"delete network namespace {name}, which OverlayNet no longer needs", () => Remove(name));
    }

    /// <param name="except">These are not opened to read their marks.</param>
    private static IEnumerable<(string Name, OwnershipMark Mark)> OwnNamespaces(OverlayConfig config, HashSet<string?> except)
    {
        var prefix = $"on-{config.NodeShortId}-";
        foreach (var name in NamedNamespaces.List().Where(
            name => name.StartsWith(prefix, StringComparison.Ordinal) && !except.Contains(name)))
        {
            if (MarkOf(name) is { } mark && mark.Cluster == config.ClusterId && mark.Node == config.NodeId)
                yield return (name, mark);
        }
    }

    private static OwnershipMark? MarkOf(string name)
    {
        try
        {
            using var netns = NamedNamespaces.OpenPinned(name);
            using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, netns);
            return OwnershipMark.Parse(new RouteLinks(socket).Get("lo")?.Alias);
        }
        catch (KernelException)
        {
            return null;
        }
    }

    private void Remove(string name)
    {
        Release(name);
        _announcer.Forget(name);
        _nftSockets.Remove(name);
        using (var netns = NamedNamespaces.OpenPinned(name))
        using (var socket = NetlinkSocket.Open(NetlinkProtocol.Route, netns))
        {
            // At once rather than when the kernel gets round to the namespace: the VNI is free again when this returns.
            var links = new RouteLinks(socket);
            foreach (var link in links.Dump().Where(link => link.Kind is "veth" or "vxlan" or "bridge" || TunnelDevices.IsWireGuard(link)))
                RouteLinks.Deleting(link.Index).TrySend(socket);
        }
        NamedNamespaces.Delete(name);
    }

    private void ApplyHost(OverlayConfig config, List<OverlayNetwork> desired, NetworkNamespace host, Reconciliation report) =>
        report.Try(HostFirewall.Scope, "set the host's firewall",
            () => _firewall.Apply(report, config with { Networks = desired }, host));
}
