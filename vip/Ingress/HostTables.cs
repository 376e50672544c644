using System.Collections.Immutable;
using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip.Balancers;

namespace OverlayNet.Vip.Ingress;

/// <summary>What a network publishes on the host in one address family.</summary>
/// <param name="Inside">The address at the network's end of the uplink.</param>
internal sealed record WantedTable(VipNetwork Network, IPAddress Inside, IReadOnlyList<HostForward> Forwards);

/// <summary>Keeps the host's tables for published ports, and its conntrack entries, as wanted. Not thread-safe.</summary>
internal sealed class HostTables(IngressHost host, HeldAddresses held, TimeProvider time)
{
    // Replies that were under way during a change have arrived by then.
    private static readonly TimeSpan SecondSweepAfter = TimeSpan.FromSeconds(2);
    private readonly PortGrants _grants = new(host.FirstHolders ?? new([], _ => { }, time));
    private readonly ContainerPorts _containers = new(host);
    private readonly Dictionary<NfTable, List<HostForward>> _written = [];

    // The generation of the host's ruleset at the start of the last complete application; null: there was none.
    private uint? _generation;

    // The host's addresses when its flows were last checked; null: the tables have changed since.
    private HashSet<IPAddress>? _sweptWith;
    private ImmutableHashSet<IPAddress> _sweptWithHeld = [];
    private DateTimeOffset? _secondSweepAt;

    // Of IngressHost.MasqueradeTable when the flows were last checked. The kernel never gives a handle to a second table.
    private ulong _masqueradeHandle;

    /// <summary>
    /// Call before the balancers change. The host's table decides who reaches a port of the uplink, and the balancer which service
    /// answers there; no transaction covers both. So where such a port passes to another service, the ports whose rules change are
    /// suspended until <see cref="Reconcile"/> finds the balancer written.
    /// </summary>
    /// <exception cref="KernelException">The kernel refused.</exception>
    internal void Suspend(IEnumerable<WantedTable> tables)
    {
        var due = tables.Where(table => !_written.TryGetValue(NameOf(table), out var old) || IsContested(old, table.Forwards)).ToList();
        if (due.Count == 0)
            return;
        using var netns = NetworkNamespace.Open(host.Netns);
        using var nft = NfTables.Open(netns);
        var (sockets, there) = (new HostSockets(netns, host.Reserved), nft.Tables().Select(info => info.Table).ToHashSet());
        foreach (var wanted in due.Where(table => there.Contains(NameOf(table))))
        {
            var (name, builder) = (NameOf(wanted), new IngressTables(host, sockets, wanted.Inside));
            var free = _grants.Free(Granted(nft, name), wanted.Forwards, sockets, wanted.Network.Name, []);
            // Where an earlier daemon's table and the next one have only plain ports, nobody can gain access to anything.
            if (!_written.ContainsKey(name) && IngressTables.ReadRules(nft, name).Count == 0 && !free.Exists(one => one.IsRestricted))
                continue;
            var table = builder.Build(wanted.Network.Vni,
                SuspendChanged(nft, sockets, wanted, free, (old, next) => old.HasSameRules(next)));
            if (held.Reconcile(nft, table, write: true))
                _sweptWith = null;
        }
    }

    /// <param name="unwritten">
    /// The namespaces whose balancer could not be written. It still has the old services, so ports that it does not serve yet stay
    /// suspended.
    /// </param>
    /// <param name="write">False: only report the differences.</param>
    /// <exception cref="KernelException">The kernel refused.</exception>
    internal void Reconcile(VipConfig config, List<WantedTable> tables, HashSet<string> unwritten, bool write, List<VipChange> changes,
        List<VipError> errors)
    {
        using var netns = NetworkNamespace.Open(host.Netns);
        using var nft = NfTables.Open(netns);
        var sockets = new HostSockets(netns, host.Reserved);
        // A table of the right name may be a saved copy, so after any transaction all of them are compared.
        var generation = nft.Generation();
        var handles = nft.Tables().ToDictionary(info => info.Table, info => info.Handle);
        var there = handles.Keys.ToHashSet();
        foreach (var wanted in tables.Where(table => !config.Settled.Contains(table.Network.Vni) || generation != _generation))
        {
            var name = NameOf(wanted);
            var free = _grants.Free(there.Contains(name) || _written.ContainsKey(name) ? Granted(nft, name) : [], wanted.Forwards, sockets,
                wanted.Network.Name, errors);
            if (unwritten.Contains(wanted.Network.Netns))
                free = SuspendChanged(nft, sockets, wanted, free, (old, next) => old.HasSameService(next));
            var table = new IngressTables(host, sockets, wanted.Inside).Build(wanted.Network.Vni, free);
            var differs = held.Reconcile(nft, table, write);
            if (differs)
                changes.Add(new VipChange(PublishedPorts.Name, wanted.Network.Name, "host", $"{name} written"));
            if (!write)
                continue;
            if (differs)
                _sweptWith = null;
            _written[name] = free;
        }
        var names = tables.Select(NameOf).ToHashSet();
        foreach (var table in there.Where(table => table.Name.StartsWith(IngressTables.HostPrefix(host.Owner), StringComparison.Ordinal))
            .Except(names))
        {
            var network = config.Networks.FirstOrDefault(one => IngressTables.HostTable(table.Family, host.Owner, one.Vni) == table);
            changes.Add(new VipChange(PublishedPorts.Name, network?.Name ?? "removed", "host", $"{table} removed"));
            if (write)
                OwnedTable.Remove(nft, table);
        }
        _containers.Reconcile(config, netns, nft, sockets, write, changes, errors);
        if (!write)
            return;
        foreach (var table in _written.Keys.Except(names).ToList())
        {
            _written.Remove(table);
            _sweptWith = null;
        }
        var masqueradeHandle = host.MasqueradeTable is { } masquerade ? handles.GetValueOrDefault(masquerade) : 0;
        if (masqueradeHandle != _masqueradeHandle)
            (_sweptWith, _masqueradeHandle) = (null, masqueradeHandle);
        SweepFlows(config, netns, sockets, changes);
        _generation = generation;
    }

    private static bool IsContested(List<HostForward> old, IReadOnlyList<HostForward> wanted)
    {
        var next = wanted.ToLookup(forward => forward.Ports);
        return old.Exists(forward => !next[forward.Ports].Any(forward.HasSameRules) && wanted.Any(forward.Contests));
    }

    /// <summary>The wanted ports, all suspended except those that are open already.</summary>
    /// <param name="continues">Whether an open port, as it was written, may become the wanted one.</param>
    private List<HostForward> SuspendChanged(NfTables nft, HostSockets sockets, WantedTable wanted, List<HostForward> free,
        Func<HostForward, HostForward, bool> continues)
    {
        var name = NameOf(wanted);
        if (_written.TryGetValue(name, out var written))
        {
            var open = written.Where(old => !old.IsSuspended).ToLookup(old => old.Ports);
            return free.ConvertAll(next => next with { IsSuspended = !open[next.Ports].Any(old => continues(old, next)) });
        }
        // An earlier daemon's table does not name its services, so after any change only its plain ports stay open.
        // Releases up to 0.3 wrote the same ports without the set of held addresses, and for every link.
        var builder = new IngressTables(host, sockets, wanted.Inside);
        if (new[] { free, free.ConvertAll(next => next with { NeedsHeldAddress = false, IsBoundToLink = false }) }
            .Any(forwards => HeldAddresses.HasRules(nft, builder.Build(wanted.Network.Vni, forwards))))
            return free;
        var plain = OwnedTable.Exists(nft, name) ? IngressTables.ReadSets(nft, name).ToHashSet() : [];
        return free.ConvertAll(next => next with { IsSuspended = !(IngressTables.IsInSet(next) && plain.Contains(next.Ports)) });
    }

    /// <summary>What a table publishes so far. One that this process has not written is an earlier daemon's.</summary>
    private List<PortRange> Granted(NfTables nft, NfTable name) =>
        _written.GetValueOrDefault(name)?.ConvertAll(forward => forward.Ports) ?? IngressTables.Read(nft, name);

    /// <summary>An address that arrives, such as a floating VIP, turns flows that left the host into flows to a published port.</summary>
    private void SweepFlows(VipConfig config, NetworkNamespace netns, HostSockets sockets, List<VipChange> changes)
    {
        var (forwards, heldNow) = (_written.Values.SelectMany(table => table), held.Current);
        var (hasUdp, now) = (forwards.Any(forward => forward.Ports.Protocol == VipPort.Udp), time.GetUtcNow());
        var isChanged = _sweptWith is null || (hasUdp && !(_sweptWith.SetEquals(sockets.Addresses) && _sweptWithHeld == heldNow));
        if (!isChanged && !(_secondSweepAt <= now))
            return;
        _secondSweepAt = isChanged && hasUdp ? now + SecondSweepAfter : null;
        var active = forwards.Where(forward => !forward.NeedsHeldAddress || heldNow.Contains(forward.Ports.On!.Value.BaseAddress));
        if (HostFlows.Sweep(netns, host, config, active, sockets.Addresses) is > 0 and var deleted)
            changes.Add(new VipChange(PublishedPorts.Name, "all", "host", $"{deleted} stale conntrack entries deleted"));
        (_sweptWith, _sweptWithHeld) = (sockets.Addresses, heldNow);
    }

    private NfTable NameOf(WantedTable table) =>
        IngressTables.HostTable(IngressTables.FamilyOf(table.Inside), host.Owner, table.Network.Vni);
}
