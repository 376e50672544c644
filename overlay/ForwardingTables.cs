using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Overlay;

/// <summary>
/// The static tables of one network: the bridge's FDB, the VXLAN device's FDB and the bridge's neighbours, from
/// which ARP and ND for what lies behind the VXLAN port are answered. Nothing is learnt, so
/// these tables are all that can send a packet there.
/// </summary>
internal sealed class ForwardingTables
{
    private readonly int _bridge;
    private readonly int _vxlan;
    private readonly Dictionary<MacAddress, int> _ports = [];
    private readonly Dictionary<MacAddress, IPAddress> _vteps = [];
    private readonly Dictionary<IPAddress, MacAddress> _neighbours = [];
    private readonly HashSet<int> _leaving = [];
    private readonly HashSet<IPAddress> _flooded = [];

    /// <param name="bridge">Index of the bridge.</param>
    /// <param name="vxlan">Index of the VXLAN device.</param>
    internal ForwardingTables(int bridge, int vxlan)
    {
        _bridge = bridge;
        _vxlan = vxlan;
    }

    /// <summary>A MAC behind a port of this node.</summary>
    /// <param name="port">Index of the port.</param>
    internal void Local(MacAddress mac, int port) => _ports[mac] = port;

    /// <summary>The port of a container that has ended. Its entries are no damage: they go with it.</summary>
    internal void Leaving(int port) => _leaving.Add(port);

    internal void Remote(RemoteEndpoint remote)
    {
        // While an endpoint moves here, its old place may still be in the desired state: the port wins.
        if (!_ports.TryAdd(remote.Mac, _vxlan))
            return;
        _vteps[remote.Mac] = remote.Vtep;
        foreach (var address in remote.Addresses)
            _neighbours[address] = remote.Mac;
    }

    internal void Extra(ExtraNeighbour extra)
    {
        // Suppression answers for a neighbour whose MAC the FDB has behind the VXLAN port; without a VTEP frames end there.
        _ports.TryAdd(extra.Mac, _vxlan);
        if (extra.Vtep is { } vtep)
            _vteps.TryAdd(extra.Mac, vtep);
        _neighbours[extra.Address] = extra.Mac;
    }

    /// <summary>The VTEPs of the all-zero MAC, which each get a copy of a frame that has no entry.</summary>
    internal void Flood(IEnumerable<IPAddress> vteps) => _flooded.UnionWith(vteps);

    /// <summary>What to send so that the kernel's tables become these: first what is new, then what goes.</summary>
    /// <param name="fdb">All FDB entries of the namespace.</param>
    /// <param name="table">All neighbours of the bridge.</param>
    internal List<RouteRequest> Difference(IEnumerable<FdbEntry> fdb, IEnumerable<Neighbour> table)
    {
        List<RouteRequest> add = [], remove = [];
        var bridged = new HashSet<MacAddress>();
        var tunnelled = new HashSet<MacAddress>();
        var known = new HashSet<IPAddress>();
        var unflooded = _flooded.ToHashSet();
        foreach (var entry in fdb)
        {
            if (entry.Flags.HasFlag(NeighbourFlags.Self) && entry.Interface == _vxlan)
            {
                if (entry is { Vtep: { } flooded, Vni: null, Port: null } && entry.Mac == default && unflooded.Remove(flooded))
                    continue;
                if (_vteps.TryGetValue(entry.Mac, out var vtep) && vtep.Equals(entry.Vtep) && entry.Vni is null && entry.Port is null)
                    tunnelled.Add(entry.Mac);
                else if (!_vteps.ContainsKey(entry.Mac))
                    remove.Add(RouteFdb.Deleting(entry with { Flags = NeighbourFlags.Self }));
            }
            // Permanent: the addresses of the bridge's own devices.
            else if (entry.Bridge == _bridge && !entry.Flags.HasFlag(NeighbourFlags.Self) && !entry.State.HasFlag(NeighbourState.Permanent))
            {
                if (_ports.TryGetValue(entry.Mac, out var port) && port == entry.Interface && entry.State.HasFlag(NeighbourState.NoArp))
                    bridged.Add(entry.Mac);
                else if (!_ports.ContainsKey(entry.Mac) && !_leaving.Contains(entry.Interface))
                    remove.Add(RouteFdb.Deleting(
                        new FdbEntry { Interface = entry.Interface, Mac = entry.Mac, Vlan = entry.Vlan, Flags = NeighbourFlags.Master }));
            }
        }
        foreach (var neighbour in table)
        {
            if (neighbour.Interface != _bridge || !neighbour.State.HasFlag(NeighbourState.Permanent))
                continue;
            if (!_neighbours.TryGetValue(neighbour.Address, out var mac))
                remove.Add(RouteNeighbours.Deleting(neighbour));
            else if (neighbour.Mac == mac)
                known.Add(neighbour.Address);
        }
        foreach (var (mac, port) in _ports)
        {
            var vtep = _vteps.GetValueOrDefault(mac);
            var missing = (bridged.Contains(mac)
                ? 0
                : NeighbourFlags.Master) | (vtep is null || tunnelled.Contains(mac) ? 0 : NeighbourFlags.Self);
            if (missing != 0)
                add.Add(RouteFdb.Replacing(
                    new FdbEntry
                    {
                        Interface = port,
                        Mac = mac,
                        Vtep = missing.HasFlag(NeighbourFlags.Self) ? vtep : null,
                        Flags = missing,
                    }));
        }
        foreach (var (address, mac) in _neighbours)
        {
            if (!known.Contains(address))
                add.Add(RouteNeighbours.Replacing(new Neighbour(_bridge, address, mac)));
        }
        add.AddRange(unflooded.Select(vtep =>
            RouteFdb.Appending(new FdbEntry { Interface = _vxlan, Mac = default, Vtep = vtep, Flags = NeighbourFlags.Self })));
        return [.. add, .. remove];
    }
}
