using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Tools.Files;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Import.Keepalived;

/// <summary>The hosts' instances of one virtual router, which together become a floating VIP.</summary>
internal sealed class VirtualRouter(HostInstance first, Imported into)
{
    private readonly List<HostInstance> _hosts = [first];
    private readonly HashSet<string> _nodes = [first.Node];
    private readonly List<string> _ports = [];
    private (string Service, string Network)? _front;

    public HostInstance First => first;

    public IReadOnlyList<HostInstance> Hosts => _hosts;

    public string? Group { get; private set; } = first.Group;

    /// <summary>With the excluded ones, on which a floating VIP's ports are open too.</summary>
    public HashSet<IPAddress> Addresses => field ??= [.. AllAddresses.Select(AddressOf)];

    private IEnumerable<string> AllAddresses => first.Addresses.Concat(first.Excluded);

    private List<string> Priorities => _hosts.ConvertAll(host => $"{host.Node}={Text.Number(host.Priority)}");

    // Only the host with the highest priority normally has a master to preempt.
    private HostInstance Preferred => _hosts.MaxBy(host => host.Priority)!;

    /// <returns>False: it has an instance on that host already.</returns>
    public bool TryJoin(HostInstance other)
    {
        if (!_nodes.Add(other.Node))
            return false;
        _hosts.Add(other);
        Group ??= other.Group;
        return true;
    }

    /// <summary>Makes a service answer on a port of the addresses. The first service is the floating VIP's own.</summary>
    public void Forward(string service, string network, string port)
    {
        _front ??= (service, network);
        _ports.Add(service == _front.Value.Service ? port : $"{port}@{service}");
    }

    /// <param name="leader">The first member of its sync group, whose priorities and preemption all members share; else itself.</param>
    public IEnumerable<Setting?> Settings(VirtualRouter leader, string? group)
    {
        NoteDifferences(leader);
        var tracks = PerNode(host => host.Tracks, (track, node) => track with { Node = node });
        var scripts = PerNode(host => host.Scripts, (script, node) => script with { Node = node });
        var user = tracks.Where(track => track.RunsProgram()).Select(track => track.User).Concat(scripts.Select(script => script.User))
            .Distinct().ToList() is [{ } common] && CommandSyntax.IsUserName(common) ? common : null;
        return
        [
            Imported.Several("addresses", first.Addresses),
            Imported.Several("excluded-addresses", first.Excluded),
            new("vrid", first.Vrid),
            new("interface", first.Interface),
            Imported.Several("node-interfaces",
                _hosts.Where(host => host.Interface != first.Interface).Select(host => $"{host.Node}={host.Interface}")),
            new("mode", "vrrp"),
            Imported.Several("priorities", leader.Priorities),
            Imported.Switch("equal-priorities", leader._hosts.DistinctBy(host => host.Priority).Count() < leader._hosts.Count),
            .. first.Protocol,
            Imported.Switch("no-accept", _hosts.Exists(host => host.DropsPackets)),
            .. leader.Preferred.Preemption,
            Imported.Switch("unicast", _hosts.Exists(host => host.Peers.Count > 0)),
            Imported.One("sync-group", group),
            Imported.One("script-user", user),
            Imported.Several("tracks", tracks.Select(track => (user is null ? track : track with { User = null }).Spec())),
            Imported.Several("notify-scripts", scripts.Select(script => (user is null ? script : script with { User = null }).Spec())),
            .. first.Routes,
            Imported.Several("partners", Partners().Select(partner => partner.ToString())),
            Imported.One("service", _front?.Service),
            Imported.One("network", _front?.Network),
            Imported.Several("ports", _ports),
        ];
    }

    /// <summary>What every host has, and the rest marked with its node.</summary>
    private List<T> PerNode<T>(Func<HostInstance, List<T>> itemsOf, Func<T, string, T> onNode) where T : notnull
    {
        var hosts = _hosts.SelectMany(host => itemsOf(host).Distinct()).CountBy(item => item).ToDictionary();
        return [.. _hosts.SelectMany(itemsOf, (host, item) => hosts[item] == _hosts.Count ? item : onNode(item, host.Node)).Distinct()];
    }

    /// <summary>The unicast peers whose files were not read. The others become nodes, which know each other.</summary>
    private IEnumerable<IPAddress> Partners()
    {
        var peers = _hosts.SelectMany(host => host.Peers).Distinct().ToList();
        // Without unicast_src_ip, a host's address is the one that only the others list.
        return peers.Except(_hosts.Select(host => host.Source ?? (peers.Except(host.Peers).ToList() is [var own] ? own : null))
            .OfType<IPAddress>());
    }

    private void NoteDifferences(VirtualRouter leader)
    {
        var preferred = leader.Preferred;
        foreach (var host in _hosts)
        {
            if (!AllAddresses.ToHashSet().SetEquals(host.Addresses.Concat(host.Excluded)))
                into.Note(host.Place, $"instance '{host.Name}' has different addresses than in {first.Place.File}",
                    "the addresses from the first file are used");
            NoteDifference(host, first, instance => [.. instance.Protocol, .. instance.Routes]);
            NoteDifference(host, preferred, instance => instance.Preemption);
            if (host.Group is null && Group is not null)
                into.Note(host.Place, $"instance '{host.Name}' is in sync group '{Group}' only on other hosts",
                    "the sync group applies to all nodes");
        }
        if (!Priorities.ToHashSet().SetEquals(leader.Priorities))
            into.Note(first.Place, $"instance '{first.Name}' has other priorities than '{leader.First.Name}' in the same sync group",
                $"the members of a sync group share their priorities, so {string.Join(", ", leader.Priorities)} is used");
    }

    private void NoteDifference(HostInstance host, HostInstance used, Func<HostInstance, List<Setting?>> settingsOf)
    {
        var (own, chosen) = (settingsOf(host).OfType<Setting>().ToList(), settingsOf(used).OfType<Setting>().ToList());
        foreach (var key in own.Concat(chosen).Select(setting => setting.Key).Distinct()
            .Where(key => own.Find(setting => setting.Key == key)?.Text != chosen.Find(setting => setting.Key == key)?.Text))
            into.Note(host.Place, $"'{key}' of instance '{host.Name}' on {host.Node} differs from that of '{used.Name}' on {used.Node}",
                $"all nodes share this setting, so the one at {used.Place} is used");
    }

    public static IPAddress AddressOf(string text) => IPAddress.Parse(text.Split('/')[0]);
}
