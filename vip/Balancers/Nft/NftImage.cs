using System.Net;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Balancers.Nft;

/// <summary>
/// What one table is to hold, for one network and family; shared by all namespaces that need it. Each change makes a new version and a
/// <see cref="NftDelta"/> from the one before, so that a namespace known to hold that one gets only what differs.
/// </summary>
internal sealed class NftImage(NfFamily family, int vni, Entrance? entrance = null)
{
    private readonly Dictionary<string, CompiledService> _services = [];
    private readonly Dictionary<ServiceClass, int> _classes = [];
    private IReadOnlyList<VipService> _last = [];
    private int _withOwnPorts;

    internal NftSchema Schema { get; } = new(family, vni, entrance);

    internal NfFamily Family { get; } = family;

    internal int Vni { get; } = vni;

    /// <summary>Grows with every change.</summary>
    internal long Version { get; private set; }

    /// <summary>From the version before to this one; null when that is everything.</summary>
    internal NftDelta? Delta { get; private set; }

    internal IReadOnlyDictionary<string, CompiledService> Services => _services;

    /// <summary>The node's own address, for the network's namespace.</summary>
    internal IPAddress? NodeAddress { get; private set; }

    internal IPNetwork? Subnet { get; private set; }

    private string _uplink = "";

    /// <summary>Addresses of the tasks on this node.</summary>
    internal IReadOnlyCollection<IPAddress> Local { get; private set; } = [];

    /// <summary>Brings the image to a desired state.</summary>
    /// <returns>What a person would call the changes.</returns>
    internal IReadOnlyList<string> Update(VipNetwork network)
    {
        var said = new List<string>();
        var delta = new NftDelta { Records = _services.Count > 0 };
        if (!ReplaceChanged(network.Services, delta, said))
            ReplaceAll(network.Services, delta, said);
        _last = network.Services;
        var node = Family == NfFamily.IPv4 ? network.NodeAddress4 : network.NodeAddress6;
        var subnet = Family == NfFamily.IPv4 ? network.Subnet4 : network.Subnet6;
        var local = network.Tasks.Select(task => Family == NfFamily.IPv4 ? task.Address4 : task.Address6).OfType<IPAddress>().ToHashSet();
        if (!Equals(node, NodeAddress) || !Equals(subnet, Subnet) || network.Uplink != _uplink)
        {
            (NodeAddress, Subnet, _uplink) = (node, subnet, network.Uplink);
            delta.Structure = true;
        }
        if (!local.SetEquals(Local))
        {
            foreach (var address in Local.Where(address => !local.Contains(address)))
                delta.LocalRemoved.Add(address);
            foreach (var address in local.Where(address => !Local.Contains(address)))
                delta.LocalAdded.Add(address);
            Local = local;
        }
        if (delta.IsEmpty)
            return [];
        if (Schema.HasOwnPorts != _withOwnPorts > 0)
            (Schema.HasOwnPorts, delta.Schema) = (_withOwnPorts > 0, true);
        delta.Settle();
        Delta = delta.Records ? delta : null;
        Version++;
        return said;
    }

    internal bool IsEmpty => _services.Count == 0;

    /// <summary>All chains with their rules, base chains last: their rules refer to maps whose verdicts refer to the others.</summary>
    internal IEnumerable<ChainSpec> Chains(bool networkNamespace)
    {
        foreach (var chain in Schema.ServerChains())
            yield return chain;
        foreach (var buckets in _classes.Keys.Where(service => service.TurnChain is not null).Select(service => service.Buckets).Distinct())
            yield return Schema.TurnChain(buckets);
        foreach (var service in _classes.Keys)
            yield return Schema.ClassChain(service);
        foreach (var chain in Schema.BaseChains(networkNamespace ? NodeAddress : null, Subnet, _uplink))
            yield return chain;
    }

    internal IEnumerable<ServiceClass> Classes => _classes.Keys;

    internal IEnumerable<KeyValuePair<NftKey, NftData>> Elements(NftMap map, bool networkNamespace)
    {
        if (map == NftMap.Local)
        {
            foreach (var address in networkNamespace ? Local : [])
                yield return new(NftKey.Address(NftMap.Local, address), default);
            yield break;
        }
        foreach (var service in _services.Values)
        {
            foreach (var element in service.Elements)
            {
                if (element.Key.Map == map)
                    yield return element;
            }
        }
    }

    /// <summary>The usual case among thousands of services: the same ones in the same order, nearly all of them unchanged.</summary>
    /// <returns>False when services came, went or changed places; nothing is done then.</returns>
    private bool ReplaceChanged(IReadOnlyList<VipService> next, NftDelta delta, List<string> said)
    {
        if (next.Count != _last.Count)
            return false;
        var changed = new List<int>();
        for (var i = 0; i < next.Count; i++)
        {
            if (ReferenceEquals(next[i], _last[i]))
                continue;
            if (next[i].Id != _last[i].Id)
                return false;
            if (!CompiledService.Same(next[i], _last[i]))
                changed.Add(i);
        }
        foreach (var i in changed)
            Replace(next[i].Id, _services.GetValueOrDefault(next[i].Id), CompiledService.Compile(next[i], Family), delta, said);
        return true;
    }

    private void ReplaceAll(IReadOnlyList<VipService> next, NftDelta delta, List<string> said)
    {
        var seen = new HashSet<string>(next.Count);
        foreach (var service in next)
        {
            seen.Add(service.Id);
            _services.TryGetValue(service.Id, out var before);
            if (before is null || !CompiledService.Same(before.Source, service))
                Replace(service.Id, before, CompiledService.Compile(service, Family), delta, said);
        }
        foreach (var id in _services.Keys.Where(id => !seen.Contains(id)).ToList())
            Replace(id, _services[id], null, delta, said);
    }

    private void Replace(string id, CompiledService? before, CompiledService? after, NftDelta delta, List<string> said)
    {
        _withOwnPorts += (after?.HasOwnPorts == true ? 1 : 0) - (before?.HasOwnPorts == true ? 1 : 0);
        if (before is null && after is null)
            return;
        if (before is not null)
        {
            foreach (var (key, data) in before.Elements)
                delta.Remove(key, data);
            Count(before.Class, -1, delta);
        }
        if (after is not null)
        {
            if (delta.Records)
            {
                foreach (var (key, data) in after.Elements)
                    delta.Add(key, data);
            }
            Count(after.Class, 1, delta);
            _services[id] = after;
        }
        else
        {
            _services.Remove(id);
        }
        Describe(before, after, said);
    }

    private void Count(ServiceClass service, int by, NftDelta delta)
    {
        var count = _classes.GetValueOrDefault(service) + by;
        var turn = service.TurnChain;
        var turnsBefore = turn is not null && TurnUsed(service.Buckets);
        if (count == 0)
            _classes.Remove(service);
        else
            _classes[service] = count;
        if (count == 0)
            delta.RemoveClass(service);
        else if (count == 1 && by == 1)
            delta.AddClass(service);
        if (turn is null || turnsBefore == TurnUsed(service.Buckets))
            return;
        if (turnsBefore)
            delta.RemoveTurn(service.Buckets);
        else
            delta.AddTurn(service.Buckets);
    }

    private bool TurnUsed(int buckets) => _classes.Keys.Any(service => service.Buckets == buckets && service.TurnChain is not null);

    private static void Describe(CompiledService? before, CompiledService? after, List<string> said)
    {
        if (before is null)
        {
            said.Add($"service {after!.Source.Name}: {after.Vip} added with {after.Servers.Length} backends " +
                $"(traffic is split into {after.BucketServers.Length} equal shares)");
            return;
        }
        if (after is null)
        {
            said.Add($"service {before.Source.Name}: {before.Vip} removed");
            return;
        }
        foreach (var server in after.Servers.Except(before.Servers))
            said.Add($"service {after.Source.Name}: backend {server} added");
        foreach (var server in before.Servers.Except(after.Servers))
        {
            var draining = after.Source.RealServers.Any(real => server.Equals(real.Address4) || server.Equals(real.Address6));
            said.Add($"service {after.Source.Name}: backend {server} {(draining ? "drains" : "removed")}");
        }
        if (after.Servers.Length == before.Servers.Length && !after.Servers.Except(before.Servers).Any())
            said.Add($"service {after.Source.Name}: load-balancing rules changed");
    }
}
