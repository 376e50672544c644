using OverlayNet.Kernel;
using OverlayNet.Kernel.Bpf;

namespace OverlayNet.Vip.Balancers.Ebpf;

/// <summary>
/// VIPs translated where a program calls connect(2), sendmsg(2) and their like, by BPF programs at the root of the
/// cgroup2 hierarchy: no packet is ever rewritten, the source address stays, and a connection costs what a direct one
/// does. Sockets are told apart by their network namespace's cookie, so networks may share addresses and several
/// daemons one kernel. Everything is pinned under <c>/sys/fs/bpf/overlaynet/NODE</c> and goes on without the daemon.
/// What has no socket of the ordinary kind (ping, raw sockets, namespaces within containers) is for the writer behind.
/// </summary>
public sealed class EbpfBalancer : IBalancer
{
    /// <summary>Each daemon's pins are in a directory of its own below.</summary>
    public const string PinRoot = BpfFileSystem.Root + "/overlaynet";

    private static readonly TimeSpan ProbeAgainAfter = TimeSpan.FromSeconds(60),
        AuditAfter = TimeSpan.FromSeconds(5), OrphanedAfter = TimeSpan.FromMinutes(10);

    private readonly string _directory;
    private readonly string? _wantedCgroup;
    private readonly TimeProvider _time;
    private readonly ContainerCookies _cookies = new();
    private readonly Dictionary<ulong, NetnsNetworks> _netns = [];

    // A path to each namespace, by cookie, as of the last ReadCookies.
    private readonly Dictionary<ulong, string> _paths = [];
    private BalancerAvailability? _availability;
    private long _probedAt, _auditedAt;
    private string _cgroup = "";
    private SocketServices? _tables;
    private SocketHooks _hooks = new();
    private bool _attached, _swept;

    /// <param name="node">The node's short id: names the pins.</param>
    /// <param name="cgroup">The cgroup2 mount; null: look for it.</param>
    public EbpfBalancer(string node, TimeProvider? time = null, string? cgroup = null)
    {
        if (node.Length == 0 || !node.All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_'))
            throw new ArgumentException(
                $"'{node}' is not a valid name for a BPF pin directory; use only letters, digits, '-' and '_'", nameof(node));
        _directory = $"{PinRoot}/{node}";
        _time = time ?? TimeProvider.System;
        _wantedCgroup = cgroup;
    }

    public string Name => BalancerNames.Ebpf;

    /// <inheritdoc/>
    public BalancerAvailability Availability
    {
        get
        {
            if (_availability is { Usable: true } || (_availability is not null && _time.GetElapsedTime(_probedAt) < ProbeAgainAfter))
                return _availability;
            (var found, _availability) = SocketProbe.Look(_wantedCgroup);
            _probedAt = _time.GetTimestamp();
            _cgroup = found ?? "";
            return _availability;
        }
    }

    /// <inheritdoc/>
    public string? Refuses(VipService service) => PathSelection.CountsConnections(service.Scheduler)
        ? $"scheduler {service.Scheduler} needs per-backend connection counts, which only the ipvs balancer has"
        : null;

    /// <inheritdoc/>
    public BalancerReport Apply(VipConfig config)
    {
        if (!Availability.Usable)
            return BalancerReport.Nothing with { Errors = [Error("all", Availability.Reason!)] };
        var networks = config.Networks.Where(network => network.Services.Count > 0).ToArray();
        try
        {
            var report = IsIdle && networks.Length == 0 ? BalancerReport.Nothing : Apply(networks, config.Networks);
            if (IsIdle && config.Networks.Count == 0)
                Close();
            return report;
        }
        catch
        {
            // What was written is in the kernel; what was remembered of it may be wrong. The next call adopts afresh.
            Close();
            throw;
        }
    }

    /// <inheritdoc/>
    public BalancerReport Observe(VipConfig config)
    {
        var networks = config.Networks.Where(network => network.Services.Count > 0).ToArray();
        var changes = new List<VipChange>();
        if (_tables is null)
        {
            using var pinned = SocketMaps.Adopt(_directory);
            if (pinned is null)
            {
                changes.AddRange(
                    networks.SelectMany(
                        network => network.Services.Select(service => Change(network.Name, $"service {service.Name} added"))));
                return new BalancerReport { Changes = changes };
            }
            var adopted = new SocketServices(pinned, _time, _ => { });
            adopted.Apply(Served(adopted, config.Networks), write: false, changes);
            return new BalancerReport { Changes = changes };
        }
        _tables.Apply(Served(_tables, config.Networks), write: false, changes);
        var errors = new List<VipError>();
        var wanted = ReadCookies(networks, errors);
        if (Gone(wanted).Length + Changed(wanted).Length is var containers and > 0)
            changes.Add(Change("all", $"{containers} containers added to or removed from the BPF maps"));
        Audit(changes, write: false);
        return new BalancerReport { Changes = changes, Errors = errors, NextDue = NextDue };
    }

    /// <inheritdoc/>
    public IReadOnlyList<RealServerStatistics> ReadStatistics(VipConfig config) => _tables is null ? [] : [.. _tables.Statistics()];

    /// <summary>Closes what this process holds. The pins, and with them the VIPs, stay.</summary>
    public void Dispose() => Close();

    /// <summary>
    /// The last service has gone, and nothing is attached or pinned. Programs and maps stay loaded while the node has a network, because
    /// loading them again would delay the next service's first container by about 20 ms.
    /// </summary>
    private bool IsIdle => _tables is not null && !_attached;

    private DateTimeOffset? NextDue => _time.GetUtcNow() + _tables?.NextDue;

    private static VipNetwork[] Served(SocketServices tables, IReadOnlyList<VipNetwork> all) =>
        [.. all.Select(tables.WithHandedOver).Where(network => network.Services.Count > 0)];

    /// <param name="networks">Those with services.</param>
    /// <param name="all">Containers of the others may still have sockets to what was removed.</param>
    private BalancerReport Apply(VipNetwork[] networks, IReadOnlyList<VipNetwork> all)
    {
        var changes = new List<VipChange>();
        var errors = new List<VipError>();
        var isFirst = _tables is null;
        if (isFirst && !Open(networks, changes))
            return new BalancerReport { Changes = changes };
        // A container learns of a network after the network's services are there, and forgets it before they go.
        var wanted = ReadCookies(networks, errors);
        ForgetNetns(wanted, changes);
        _tables!.Apply(Served(_tables, all), write: true, changes);
        if (!_attached)
        {
            Install(_tables.Maps);
            _attached = true;
        }
        var changed = Changed(wanted);
        LearnNetns(changed, changes);
        CatchUp(isFirst ? [.. _paths.Values] : [.. changed.Select(entry => _paths[entry.Key])], changes);
        Reap(all, changes, errors);
        // Last, so that no change waits for it.
        if (_time.GetElapsedTime(_auditedAt) >= AuditAfter)
        {
            Audit(changes, write: true);
            _auditedAt = _time.GetTimestamp();
        }
        if (_tables.Empty)
        {
            Detach();
            changes.Add(Change("all", "BPF programs detached and their pins removed"));
        }
        return new BalancerReport { Changes = changes, Errors = errors, NextDue = NextDue };
    }

    /// <returns>False when there is nothing to do: nothing is wanted and nothing is there.</returns>
    private bool Open(VipNetwork[] networks, List<VipChange> changes)
    {
        if (!_swept)
        {
            var others = BpfFileSystem.List(PinRoot).Where(node => $"{PinRoot}/{node}" != _directory);
            foreach (var node in OrphanedPins.Sweep(others, _time.GetUtcNow() - OrphanedAfter))
                changes.Add(Change("all", $"stale BPF programs and maps of node {node} removed, because none of its containers exists"));
        }
        var maps = SocketMaps.Adopt(_directory);
        if (maps is null)
        {
            if (networks.Length == 0)
            {
                if (!_swept)
                    BpfFileSystem.RemoveDirectory(_directory);
                _swept = true;
                return false;
            }
            maps = SocketMaps.Create(SocketCapacity.Least.Holding(Estimate(networks)));
        }
        _swept = true;
        _netns.Clear();
        foreach (var (cookie, value) in maps.Netns.Entries<ulong, NetnsNetworks>())
            _netns[cookie] = value;
        _tables = new SocketServices(maps, _time, Install);
        _attached = false;
        _auditedAt = _time.GetTimestamp();
        return true;
    }

    private static SocketCapacity Estimate(VipNetwork[] networks)
    {
        int frontends = 0, services = 1, slots = 1, backends = 1;
        foreach (var service in networks.SelectMany(network => network.Services))
        {
            services++;
            frontends += service.Addresses.Count * (1 + service.BalancedPorts.Count);
            backends += service.RealServers.Count;
            slots += service.Addresses.Count * service.RealServers.Count;
        }
        return new SocketCapacity(frontends + frontends / 4, services + services / 4, backends + backends / 4, slots + slots / 4);
    }

    private void Install(SocketMaps maps)
    {
        BpfFileSystem.CreateDirectory(_directory);
        maps.Pin(_directory);
        _hooks.Install(maps, _cgroup, _directory);
    }

    private void Audit(List<VipChange> changes, bool write)
    {
        if (!_attached)
            return;
        var lost = _hooks.Lost();
        if (lost.Count > 0)
            changes.Add(Change("all", $"BPF programs reattached at {string.Join(", ", lost)}", repaired: true));
        var pins = BpfFileSystem.List(_directory).Count;
        if (pins < SocketMaps.Count + SocketHooks.Count)
            changes.Add(Change("all", $"{SocketMaps.Count + SocketHooks.Count - pins} missing pinned BPF objects recreated",
                repaired: true));
        if (write && (lost.Count > 0 || pins < SocketMaps.Count + SocketHooks.Count))
            Install(_tables!.Maps);
        if (_tables!.Audit(write) is var entries and > 0)
            changes.Add(Change("all", $"{entries} service VIP and port entries rewritten in the BPF maps", repaired: true));
        var found = _tables.Maps.Netns.Entries<ulong, NetnsNetworks>().ToDictionary();
        var containers = _netns.Count(entry => !found.TryGetValue(entry.Key, out var value) || !value.Equals(entry.Value)) +
            found.Keys.Count(cookie => !_netns.ContainsKey(cookie));
        if (containers == 0)
            return;
        changes.Add(Change("all", $"network entries of {containers} containers rewritten in the BPF maps", repaired: true));
        if (write)
        {
            _tables.Maps.Netns.RemoveAll<ulong>(found.Keys.Where(cookie => !_netns.ContainsKey(cookie)).ToArray());
            _tables.Maps.Netns.SetAll<ulong, NetnsNetworks>(_netns.Keys.ToArray(), _netns.Values.ToArray());
        }
    }

    private Dictionary<ulong, NetnsNetworks> ReadCookies(VipNetwork[] networks, List<VipError> errors)
    {
        var networksOf = new Dictionary<ulong, List<uint>>();
        _paths.Clear();
        foreach (var network in networks)
        {
            foreach (var task in network.Tasks)
            {
                try
                {
                    var cookie = _cookies.Get(task.NetnsPath);
                    _paths[cookie] = task.NetnsPath;
                    if (!networksOf.TryGetValue(cookie, out var list))
                        networksOf[cookie] = list = [];
                    list.Add((uint)network.Vni);
                }
                catch (KernelException e)
                {
                    errors.Add(Error(network.Name, e.Message, task.NetnsPath, gone: !NetworkNamespace.Exists(task.NetnsPath)));
                }
            }
        }
        _cookies.Sweep();
        return networksOf.ToDictionary(entry => entry.Key, entry => NetnsNetworks.From(entry.Value));
    }

    private void ForgetNetns(Dictionary<ulong, NetnsNetworks> wanted, List<VipChange> changes)
    {
        var gone = Gone(wanted);
        if (gone.Length == 0)
            return;
        _tables!.Maps.Netns.RemoveAll<ulong>(gone);
        foreach (var cookie in gone)
            _netns.Remove(cookie);
        changes.Add(Change("all", $"{gone.Length} containers removed from the BPF maps"));
    }

    private void LearnNetns(KeyValuePair<ulong, NetnsNetworks>[] changed, List<VipChange> changes)
    {
        if (changed.Length == 0)
            return;
        _tables!.Maps.Netns.SetAll<ulong, NetnsNetworks>(changed.Select(entry => entry.Key).ToArray(),
            changed.Select(entry => entry.Value).ToArray());
        foreach (var (cookie, value) in changed)
            _netns[cookie] = value;
        changes.Add(Change("all", $"{changed.Length} containers added to the BPF maps"));
    }

    /// <summary>A container that was disconnected from a network may still have sockets to backends that have gone since.</summary>
    private void CatchUp(string[] paths, List<VipChange> changes)
    {
        var (moved, destroyed) = new SocketReaper(_tables!.Maps, paths, (_, _) => true).MoveDatagrams(_tables.Agrees);
        if (moved + destroyed > 0)
            changes.Add(Change("all", $"{moved} sockets of returning containers moved to other backends, and {destroyed} closed"));
    }

    private ulong[] Gone(Dictionary<ulong, NetnsNetworks> wanted) => [.. _netns.Keys.Where(cookie => !wanted.ContainsKey(cookie))];

    private KeyValuePair<ulong, NetnsNetworks>[] Changed(Dictionary<ulong, NetnsNetworks> wanted) =>
        [.. wanted.Where(entry => !_netns.TryGetValue(entry.Key, out var have) || !have.Equals(entry.Value))];

    /// <summary>
    /// Connected datagram sockets move as soon as their VIP and port no longer lead to their peer, because nothing would tell their owners
    /// that nobody listens. Streams end at the drain deadline.
    /// </summary>
    private void Reap(IReadOnlyList<VipNetwork> networks, List<VipChange> changes, List<VipError> errors)
    {
        Say(_tables!.Waiting.Reconnect(networks), "connected to their first backends");
        var overdue = _tables.Overdue();
        List<Departed> suspects = [.. _tables.TakeSuspects(), .. overdue];
        if (suspects.Count > 0)
        {
            var reaper = Reaper([.. suspects]);
            var (moved, destroyed) = reaper.MoveDatagrams(_tables.Agrees);
            Say(moved, "moved to other backends");
            Say(destroyed, "closed because they could not be moved to other backends");
            Fail(reaper);
            if (reaper.Errors.Count > 0)
                _tables.Suspect(suspects);
        }
        if (overdue.Count > 0)
        {
            var reaper = Reaper([.. overdue]);
            Say(reaper.Destroy(), "closed because their backends finished draining");
            Fail(reaper);
            if (reaper.Errors.Count == 0)
                overdue.ForEach(_tables.Cut);
        }
        var due = _tables.Due();
        var doomed = due.Where(real => _tables.Live(real.Backend) > 0).ToArray();
        if (doomed.Length > 0)
        {
            var reaper = Reaper(doomed);
            Say(reaper.Destroy(), "closed because their backends were removed");
            Fail(reaper);
        }
        due.ForEach(_tables.Forget);

        (uint, uint) Binding(Departed real) => (real.Backend, _tables.Generation(real.Backend));

        SocketReaper Reaper(Departed[] reals)
        {
            var bindings = reals.Select(Binding).ToHashSet();
            string[] paths =
            [
                .. networks.Where(network => reals.Any(real => real.NetworkId is null || real.NetworkId == network.Id))
                    .SelectMany(network => network.Tasks).Select(task => task.NetnsPath).Distinct(),
            ];
            return new SocketReaper(_tables.Maps, paths, (backend, generation) => bindings.Contains((backend, generation)));
        }

        void Say(int sockets, string what)
        {
            if (sockets > 0)
                changes.Add(Change("all", $"{sockets} sockets {what}"));
        }

        void Fail(SocketReaper reaper) =>
            errors.AddRange(reaper.Errors.Select(
                failure => Error("all", failure.Error.Message, failure.Path, gone: !NetworkNamespace.Exists(failure.Path))));
    }

    private void Detach()
    {
        _hooks.Remove();
        _attached = false;
        BpfFileSystem.RemoveDirectory(_directory);
    }

    private void Close()
    {
        _tables?.Maps.Dispose();
        _tables = null;
        _hooks.Dispose();
        _hooks = new SocketHooks();
        _attached = false;
        _netns.Clear();
    }

    private static VipChange Change(string network, string what, bool repaired = false) =>
        new(BalancerNames.Ebpf, network, "sockets", what, repaired);

    private static VipError Error(string network, string message, string where = "this node", bool gone = false) =>
        new(BalancerNames.Ebpf, network, null, where, message, gone);
}
