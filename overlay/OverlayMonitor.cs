using System.Collections.Concurrent;
using System.Globalization;
using System.Net.Sockets;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Overlay;

/// <summary>Something the monitor heard.</summary>
public abstract record OverlayEvent;

/// <summary>A container's namespace ended: its endpoint must be withdrawn. Said once for each endpoint.</summary>
public sealed record EndpointVanished(string Network, string EndpointId) : OverlayEvent;

/// <summary>A runtime has created the namespace of an endpoint that it is still setting up. May be reported more than once.</summary>
public sealed record NamespaceAppeared : OverlayEvent;

/// <summary>Something of ours changed (by hand, or by our own Apply), or changes were missed: apply again.</summary>
/// <param name="Network">Name of the network; null: the host, or unknown.</param>
public sealed record OverlayChanged(string? Network, ResyncDepth Depth = ResyncDepth.All) : OverlayEvent;

/// <summary>The host's firewall or routing rules, forwarding settings or bridges changed (also by our own Apply).</summary>
public sealed record HostChanged : OverlayEvent;

/// <summary>Another program's veth or address on the host has changed: a container may have joined or left a bridge.</summary>
public sealed record BridgePortsChanged : OverlayEvent;

/// <summary>
/// Hears within milliseconds when a container's namespace appears or ends and when links, addresses, routes, neighbours or FDB
/// entries of ours are changed. Sits in the networks' namespaces and the host's, never in a container's.
/// </summary>
public sealed class OverlayMonitor : IDisposable
{
    private readonly Action<OverlayEvent> _heard;
    private readonly Lock _gate = new();
    private readonly Dictionary<string, Listener> _networks = [];
    private readonly HashSet<string> _vanished = [];
    private readonly FileSystemWatcher _pins;
    private readonly NetlinkMonitor _host;
    private readonly ChangeListener _ruleset;
    private readonly ProcessWatch _processes;
    private readonly MountWatch _mounts;

    // Names of the host's links by index: a notification about an address has only the index.
    private readonly ConcurrentDictionary<int, string> _hostLinks = [];
    private HashSet<LocalEndpoint> _checked = [];
    private OverlayConfig? _config;
    private HashSet<int> _followed = [];
    private long _hostVersion;
    private bool _disposed;

    /// <param name="hostPath">The network namespace of the host; null: the process's own.</param>
    /// <param name="heard">
    /// Called on the monitor's threads, one call at a time; several changes may come as several events. It must hand
    /// over and return: <see cref="Watch"/> and <see cref="Dispose"/> wait for it.
    /// </param>
    /// <exception cref="KernelException">A socket could not be made.</exception>
    public OverlayMonitor(string? hostPath, Action<OverlayEvent> heard)
    {
        _heard = heard;
        FileOps.CreateDirectory(NamedNamespaces.Directory, FileOps.PublicDirectory);
        using (var netns = hostPath is null ? NetworkNamespace.OpenHost() : NetworkNamespace.Open(hostPath))
        {
            _host = new NetlinkMonitor(netns, (RouteGroups.All & ~RouteGroups.Neighbours) | RouteGroups.Forwarding | RouteGroups.Rules,
                OnHost, OnHostMissed);
            _ruleset = netns.Run(() => ChangeListener.OfNfTables(() => Raise(new HostChanged())));
        }
        _processes = new ProcessWatch(OnProcessEnded);
        _processes.Start();
        _mounts = new MountWatch(OnMountsChanged);
        _pins = new FileSystemWatcher(NamedNamespaces.Directory) { NotifyFilter = NotifyFilters.FileName };
        _pins.Deleted += (_, file) => Supervisor.Guard("namespace files", file.Name ?? "", () => OnUnpinned(file.Name ?? ""));
        _pins.Error += (_, _) => Supervisor.Guard("namespace files", "", () => Raise(new OverlayChanged(null)));
        _pins.EnableRaisingEvents = true;
    }

    /// <summary>Grows whenever a link, address, route or routing rule of the host may have changed, whoever owns it.</summary>
    public long HostVersion => Interlocked.Read(ref _hostVersion);

    /// <summary>
    /// Follows a configuration: call it before Apply (so that what Apply takes away is not reported) and after (so
    /// that new namespaces are listened to). Endpoints that are gone already are reported from here.
    /// </summary>
    public void Watch(OverlayConfig desired)
    {
        List<NetlinkMonitor> stop = [];
        List<(string Network, LocalEndpoint Endpoint)> unheard = [];
        lock (_gate)
        {
            if (_disposed)
                return;
            _config = desired;
            _vanished.IntersectWith(desired.Networks.SelectMany(network => network.Endpoints).Select(endpoint => endpoint.Id));
            var wanted = desired.Networks.ToDictionary(network => network.Netns);
            foreach (var (name, listener) in _networks.Where(pair => !wanted.ContainsKey(pair.Key)).ToList())
            {
                _networks.Remove(name);
                stop.Add(listener.Monitor);
            }
            foreach (var (name, network) in wanted)
            {
                var wasHeard = _networks.TryGetValue(name, out var listener);
                if ((listener ?? Listen(network)) is { } listening)
                    (_networks[name], listening.Network) = (listening, network);
                unheard.AddRange(network.Endpoints.Where(endpoint => !wasHeard || !_checked.Contains(endpoint))
                    .Select(endpoint => (network.Name, endpoint)));
            }
            _checked = [.. desired.Networks.SelectMany(network => network.Endpoints)];
        }
        // Outside the lock: the thread that ends here may be waiting for it.
        foreach (var monitor in stop)
            monitor.Dispose();
        FollowProcesses();
        // Whatever ended before the sockets were there was not heard.
        foreach (var (network, endpoint) in unheard)
            Check(network, endpoint);
    }

    public void Dispose()
    {
        List<NetlinkMonitor> stop;
        lock (_gate)
        {
            if (_disposed)
                return;
            _disposed = true;
            stop = [.. _networks.Values.Select(listener => listener.Monitor), _host];
            _networks.Clear();
        }
        _pins.Dispose();
        _processes.Dispose();
        _mounts.Dispose();
        _ruleset.Dispose();
        foreach (var monitor in stop)
            monitor.Dispose();
    }

    private Listener? Listen(OverlayNetwork network)
    {
        try
        {
            using var netns = NamedNamespaces.OpenPinned(network.Netns);
            return new Listener(network, netns, OnNetwork, OnMissed);
        }
        catch (KernelException)
        {
            // Not made yet: Apply makes it, and the next Watch listens.
            return null;
        }
    }

    private void OnNetwork(Listener network, RouteNotification notification)
    {
        switch (notification)
        {
            case { Removed: true, Subject: Link link }:
                var endpoint = network.Network.Endpoints.FirstOrDefault(endpoint => endpoint.HostInterface == link.Name);
                if (endpoint is null || !Check(network.Name, endpoint))
                    Raise(new OverlayChanged(network.Name, DepthOf(link, isRemoved: true)));
                break;
            // Resolution of what the node itself talks to comes and goes all the time on its link; the bridge's entries are ours.
            case { Subject: Neighbour neighbour }
                when neighbour.Interface != network.Bridge || network.Expected.Agrees(neighbour, notification.Removed):
            case { Subject: FdbEntry entry } when network.Expected.Agrees(entry, notification.Removed, network.Vxlan):
                break;
            case { Subject: Link link }:
                Raise(new OverlayChanged(network.Name, DepthOf(link, isRemoved: false)));
                break;
            default:
                var isEntry = notification.Subject is Neighbour or FdbEntry;
                Raise(new OverlayChanged(network.Name, isEntry ? ResyncDepth.All : ResyncDepth.Routes));
                break;
        }
    }

    /// <summary>A link that goes down loses its IPv4 routes without a notification. A container's port has none.</summary>
    private static ResyncDepth DepthOf(Link link, bool isRemoved) =>
        (link.IsUp && !isRemoved) || link.Name.StartsWith(EndpointReconciler.PortPrefix, StringComparison.Ordinal)
            ? ResyncDepth.Links
            : ResyncDepth.Routes;

    private void OnHostMissed()
    {
        Interlocked.Increment(ref _hostVersion);
        Raise(new OverlayChanged(null));
    }

    private void OnHost(RouteNotification notification)
    {
        Interlocked.Increment(ref _hostVersion);
        string? name;
        switch (notification.Subject)
        {
            case Link link when link.Name.StartsWith(TransitReconciler.OutsidePrefix, StringComparison.Ordinal):
                name = _hostLinks[link.Index] = link.Name;
                if (notification.Removed)
                    _hostLinks.TryRemove(link.Index, out _);
                break;
            case LinkAddress { Address: var address } entry
                when TransitAddresses.Range4.Contains(address) || TransitAddresses.Range6.Contains(address):
                name = _hostLinks.GetValueOrDefault(entry.Interface);
                break;
            // Every new link is announced with its forwarding setting. On a router that is 1, and nothing follows from it.
            case LinkForwarding { Interface: LinkForwarding.All } or LinkForwarding { Family: AddressFamily.InterNetwork, Value: not 1 }:
            case Link { Kind: "bridge" } or RoutingRule:
            // Reply routes go with an uplink's address, and are due again when its default route is back.
            case Route { Destination.PrefixLength: 0 }:
            // A network manager that configures the loopback interface removes addresses that it does not know.
            case LinkAddress gone when notification.Removed && _config?.ResolverAddresses.Contains(gone.Address) == true:
                Raise(new HostChanged());
                return;
            case Route { Gateway: { } gateway, Destination.BaseAddress: var target }
                when notification.Removed && (TransitAddresses.Range4.Contains(gateway) || TransitAddresses.Range6.Contains(gateway)):
                // The host's routes to a network belong to its transit link.
                foreach (var network in _config?.Networks ?? [])
                {
                    if (network.Subnet4?.Contains(target) == true || network.Subnet6?.Contains(target) == true)
                        Raise(new OverlayChanged(network.Name, ResyncDepth.Links));
                }
                return;
            case Link { Kind: "veth" } or LinkAddress:
                Raise(new BridgePortsChanged());
                return;
            default:
                return;
        }
        if (name is null)
            Raise(new OverlayChanged(null));
        else if (_config is { } config
            && config.Networks.FirstOrDefault(one => name.StartsWith(TransitReconciler.OutsideName(config, one), StringComparison.Ordinal))
                is { } own)
            Raise(new OverlayChanged(own.Name, ResyncDepth.Routes));
    }

    private void OnMissed(string network)
    {
        foreach (var (name, endpoint) in Endpoints())
        {
            if (name == network)
                Check(name, endpoint);
        }
        Raise(new OverlayChanged(network));
    }

    /// <summary>
    /// An endpoint whose namespace is known as <c>/proc/PID/ns/net</c> ends with that process; the kernel takes its links away only some
    /// time later, and not at all while somebody else holds the namespace.
    /// </summary>
    private void FollowProcesses()
    {
        lock (_gate)
        {
            if (_disposed)
                return;
            var wanted = Endpoints().Select(pair => ProcessOf(pair.Endpoint.Netns)).OfType<int>().ToHashSet();
            foreach (var process in _followed.Except(wanted))
                _processes.Forget(process);
            // Also those that have ended: the number may be another process's by now.
            foreach (var process in wanted)
                _processes.Watch(process);
            _followed = wanted;
        }
    }

    /// <summary>The process a namespace's path speaks of.</summary>
    /// <returns>Null: the path is none below /proc.</returns>
    private static int? ProcessOf(string netns) =>
        netns.Split('/', StringSplitOptions.RemoveEmptyEntries) is ["proc", var pid, ..]
            && int.TryParse(pid, NumberStyles.None, CultureInfo.InvariantCulture, out var number) ? number : null;

    private void OnProcessEnded(int process)
    {
        foreach (var (network, endpoint) in Endpoints())
        {
            if (ProcessOf(endpoint.Netns) == process)
                Check(network, endpoint);
        }
    }

    private void OnMountsChanged()
    {
        if (Endpoints().Exists(pair => pair.Endpoint.HandOver is not null && Exists(pair.Endpoint)))
            Raise(new NamespaceAppeared());
    }

    private void OnUnpinned(string name)
    {
        var path = NamedNamespaces.PathOf(name);
        foreach (var (network, endpoint) in Endpoints())
        {
            if (endpoint.Netns == path || endpoint.Netns == "/var" + path)
                Check(network, endpoint);
        }
        if (_config?.Networks.FirstOrDefault(network => network.Netns == name) is { } own)
            Raise(new OverlayChanged(own.Name));
    }

    /// <summary>Reports an endpoint whose namespace cannot be opened any more.</summary>
    /// <returns>False when it can: then only its link went.</returns>
    private bool Check(string network, LocalEndpoint endpoint)
    {
        // Still to come: what is lost meanwhile is made again.
        if (endpoint.HandOver is not null || Exists(endpoint))
            return false;
        bool first;
        lock (_gate)
            first = _vanished.Add(endpoint.Id);
        if (first)
            Raise(new EndpointVanished(network, endpoint.Id));
        return true;
    }

    private static bool Exists(LocalEndpoint endpoint)
    {
        try
        {
            NamespaceIdentity.Open(endpoint.Netns, endpoint.NetnsIdentity).Dispose();
            return true;
        }
        catch (KernelException)
        {
            return false;
        }
    }

    private List<(string Network, LocalEndpoint Endpoint)> Endpoints() =>
        [.. _config?.Networks.SelectMany(network => network.Endpoints.Select(endpoint => (network.Name, endpoint))) ?? []];

    private void Raise(OverlayEvent what)
    {
        lock (_heard)
        {
            if (!_disposed)
                _heard(what);
        }
    }

    /// <summary>The ear in one network's namespace.</summary>
    private sealed class Listener
    {
        private volatile int _bridge, _vxlan;
        private ExpectedEntries? _expected;

        internal Listener(OverlayNetwork network, NetworkNamespace netns, Action<Listener, RouteNotification> changed,
            Action<string> missed)
        {
            Network = network;
            using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, netns);
            Monitor = new NetlinkMonitor(netns, RouteGroups.All, notification =>
            {
                if (notification is { Removed: false, Subject: Link { Name: NetworkReconciler.BridgeName } link })
                    _bridge = link.Index;
                if (notification is { Removed: false, Subject: Link { Name: NetworkReconciler.VxlanName } device })
                    _vxlan = device.Index;
                changed(this, notification);
            }, () => missed(Name));
            if (new RouteLinks(socket).Get(NetworkReconciler.BridgeName) is { } present)
                _bridge = present.Index;
            if (new RouteLinks(socket).Get(NetworkReconciler.VxlanName) is { } vxlan)
                _vxlan = vxlan.Index;
        }

        internal OverlayNetwork Network { get; set; }

        internal string Name => Network.Name;

        /// <summary>Made when a notification needs it, on the listener's thread.</summary>
        internal ExpectedEntries Expected =>
            ReferenceEquals(_expected?.Network, Network) ? _expected : _expected = new ExpectedEntries(Network, _expected);

        /// <summary>Index of the VXLAN device; 0 while there is none.</summary>
        internal int Vxlan => _vxlan;

        internal NetlinkMonitor Monitor { get; }

        /// <summary>Index of the bridge; 0 while there is none.</summary>
        internal int Bridge => _bridge;
    }
}
