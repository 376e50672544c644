using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Overlay;

/// <summary>
/// Tells damage to a network's FDB and neighbours from the kernel's echo of what we wrote. Notifications do not say reliably who made a
/// change, so they are judged by their content: one that agrees with the configuration needs no comparison.
/// </summary>
internal sealed class ExpectedEntries
{
    private readonly HashSet<MacAddress> _local;
    private readonly Dictionary<MacAddress, IPAddress?> _vteps = [];
    private readonly Dictionary<IPAddress, MacAddress> _neighbours = [];

    /// <param name="before">Its tables, which may be large, are taken over while only this node's endpoints change.</param>
    internal ExpectedEntries(OverlayNetwork network, ExpectedEntries? before = null)
    {
        Network = network;
        _local = [.. network.Endpoints.Select(endpoint => endpoint.Mac),
            .. new[] { network.Node, network.Ingress }.OfType<NodeEndpoint>().Select(own => own.Mac)];
        if (network.VipMac is { } vipMac)
            _local.Add(vipMac);
        if (ReferenceEquals(before?.Network.Remotes, network.Remotes)
            && ReferenceEquals(before.Network.ExtraNeighbours, network.ExtraNeighbours))
        {
            (_vteps, _neighbours) = (before._vteps, before._neighbours);
            return;
        }
        foreach (var remote in network.Remotes)
        {
            _vteps[remote.Mac] = remote.Vtep;
            foreach (var address in remote.Addresses)
                _neighbours[address] = remote.Mac;
        }
        foreach (var extra in network.ExtraNeighbours)
        {
            _vteps.TryAdd(extra.Mac, extra.Vtep);
            _neighbours[extra.Address] = extra.Mac;
        }
    }

    internal OverlayNetwork Network { get; }

    /// <param name="vxlan">Index of the VXLAN device.</param>
    internal bool Agrees(FdbEntry entry, bool removed, int vxlan)
    {
        // Of a link to another cluster: the periodic comparison looks after those.
        if (entry.Flags.HasFlag(NeighbourFlags.Self) && entry.Interface != vxlan)
            return true;
        if (entry.Flags.HasFlag(NeighbourFlags.Self) && entry.Mac == default)
            return removed != (Network.FloodedVteps?.Contains(entry.Vtep) == true);
        if (removed)
            return !_local.Contains(entry.Mac) && !_vteps.ContainsKey(entry.Mac);
        if (entry.Flags.HasFlag(NeighbourFlags.Self))
            return entry is { Vni: null, Port: null } && Equals(entry.Vtep, _vteps.GetValueOrDefault(entry.Mac));
        // The bridge makes a permanent entry for the address of each of its ports.
        if (entry.State.HasFlag(NeighbourState.Permanent))
            return !_local.Contains(entry.Mac) && !_vteps.ContainsKey(entry.Mac);
        return entry.State.HasFlag(NeighbourState.NoArp)
            && (entry.Interface == vxlan ? _vteps.ContainsKey(entry.Mac) : _local.Contains(entry.Mac));
    }

    /// <param name="neighbour">One of the bridge.</param>
    internal bool Agrees(Neighbour neighbour, bool removed)
    {
        var isStatic = !removed && neighbour.State.HasFlag(NeighbourState.Permanent);
        return _neighbours.TryGetValue(neighbour.Address, out var mac) ? isStatic && neighbour.Mac == mac : !isStatic;
    }
}
