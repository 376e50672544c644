using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip.Balancers;

namespace OverlayNet.Vip.Ingress;

/// <summary>What a network publishes on the host in one address family.</summary>
/// <param name="Inside">The address at the network's end of the uplink.</param>
internal sealed record WantedTable(VipNetwork Network, IPAddress Inside, IReadOnlyList<HostForward> Forwards);

/// <summary>Keeps the host's tables for published ports, and its conntrack entries, as wanted. Not thread-safe.</summary>
internal sealed class HostTables(IngressHost host)
{
    private readonly PortGrants _grants = new();
    private readonly ContainerPorts _containers = new(host.Owner);
    private readonly Dictionary<NfTable, List<HostForward>> _written = [];

    // The generation of the host's ruleset at the start of the last complete application; null: there was none.
    private uint? _generation;

    // The host's addresses when its flows were last checked; null: the tables have changed since.
    private HashSet<IPAddress>? _sweptWith;

    /// <param name="write">False: only report the differences.</param>
    /// <exception cref="KernelException">The kernel refused.</exception>
    internal void Reconcile(VipConfig config, List<WantedTable> tables, bool write, List<VipChange> changes, List<VipError> errors)
    {
        using var netns = NetworkNamespace.Open(host.Netns);
        using var nft = NfTables.Open(netns);
        var sockets = new HostSockets(netns, host.Reserved);
        // A table of the right name may be a saved copy, so after any transaction all of them are compared.
        var generation = nft.Generation();
        var there = nft.Tables().Select(info => info.Table).ToHashSet();
        foreach (var wanted in tables.Where(table => !config.Settled.Contains(table.Network.Vni) || generation != _generation))
        {
            var name = NameOf(wanted);
            // A table that this process has not written is an earlier daemon's.
            var granted = _written.GetValueOrDefault(name)?.ConvertAll(forward => forward.Ports)
                ?? (there.Contains(name) ? IngressTables.Read(nft, name) : []);
            var free = _grants.Free(granted, wanted.Forwards, sockets, wanted.Network.Name, errors);
            var table = new IngressTables(host, wanted.Inside).Build(wanted.Network.Vni, free);
            var differs = !table.IsIn(nft);
            if (differs)
                changes.Add(new VipChange(PublishedPorts.Name, wanted.Network.Name, "host", $"{name} written"));
            if (!write)
                continue;
            if (differs)
            {
                _sweptWith = null;
                table.Replace(nft);
            }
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
        _containers.Reconcile(config, netns, nft, write, changes, errors);
        if (!write)
            return;
        foreach (var table in _written.Keys.Except(names).ToList())
        {
            _written.Remove(table);
            _sweptWith = null;
        }
        SweepFlows(config, netns, sockets, changes);
        _generation = generation;
    }

    /// <summary>An address that arrives, such as a floating VIP, turns flows that left the host into flows to a published port.</summary>
    private void SweepFlows(VipConfig config, NetworkNamespace netns, HostSockets sockets, List<VipChange> changes)
    {
        var forwards = _written.Values.SelectMany(table => table);
        if (_sweptWith is not null
            && (!forwards.Any(forward => forward.Ports.Protocol == VipPort.Udp) || _sweptWith.SetEquals(sockets.Addresses)))
            return;
        if (HostFlows.Sweep(netns, host, config, forwards, sockets.Addresses) is > 0 and var deleted)
            changes.Add(new VipChange(PublishedPorts.Name, "all", "host", $"{deleted} stale conntrack entries deleted"));
        _sweptWith = sockets.Addresses;
    }

    private NfTable NameOf(WantedTable table) =>
        IngressTables.HostTable(IngressTables.FamilyOf(table.Inside), host.Owner, table.Network.Vni);
}
