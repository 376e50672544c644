using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Import.Keepalived;

/// <summary>keepalived's configuration of one or several hosts: instances become floating VIPs, virtual servers services with
/// backends.</summary>
internal sealed class KeepalivedImport(Imported into)
{
    private readonly List<VirtualRouter> _routers = [];
    private readonly List<HostFile> _hosts = [];

    // The positions in _routers, by VRID with an address and by VRID with the instance's name and interface.
    private readonly Dictionary<(string Vrid, object Key), List<int>> _candidates = [];

    /// <param name="node">The host that the file is of: its priorities are that node's, and conditional lines are compared with its
    /// name.</param>
    public void Read(string node, string file, string text, List<Problem> problems)
    {
        var lines = new KeepalivedText(node, into);
        lines.Read(file, text);
        var tree = Statement.Tree(lines.Lines, problems);
        var host = new HostFile(node, tree);
        _hosts.Add(host);
        var known = _routers.Count;
        foreach (var instance in tree.All("vrrp_instance").Select(block => HostInstance.Read(block, host, into)).OfType<HostInstance>())
        {
            var candidates = KeysOf(instance, instance.Addresses.Select(VirtualRouter.AddressOf))
                .SelectMany(key => _candidates.GetValueOrDefault(key, [])).Order().ToList();
            into.Input.Budget.Repeat(instance.Place, candidates.Count);
            if (!candidates.Exists(index => _routers[index].TryJoin(instance)))
                _routers.Add(new VirtualRouter(instance, into));
        }
        for (var index = known; index < _routers.Count; index++)
        {
            foreach (var key in KeysOf(_routers[index].First, _routers[index].Addresses))
                (_candidates.GetValueOrDefault(key) ?? (_candidates[key] = [])).Add(index);
        }
    }

    /// <summary>After the last file.</summary>
    /// <param name="network">The network of services; null: one is made for them.</param>
    /// <param name="firewalls">Those of the hosts' firewalls that are known.</param>
    public void Finish(string? network, params IReadOnlyList<HostFirewall> firewalls)
    {
        // Of several hosts the virtual servers are the same: each is its director in turn.
        var servers = new VirtualServers(into, network);
        foreach (var host in _hosts)
            servers.Read(host.Tree);
        var byAddress = _routers.SelectMany(router => router.Addresses, (router, address) => (router, address))
            .ToLookup(one => one.address, one => one.router);
        servers.Finish(byAddress, new ClientAccess(into, _hosts.ConvertAll(host => host.Node), firewalls, byAddress));
        AddVips();
        _hosts.ForEach(host => Unsupported.Report(host.Tree, into));
    }

    private void AddVips()
    {
        var names = new ImportedNames("vip", into);
        names.Reserved.UnionWith(_routers.Select(router => router.First.Name));
        var (groups, byVrid) = (SyncGroups.Of(_routers, into), new Dictionary<(string, string, bool), string>());
        foreach (var (index, router) in _routers.Index())
        {
            var instance = router.First;
            if ((instance.Vrid, instance.Interface, instance.IsIPv6) is var key && !byVrid.TryAdd(key, instance.Name))
                into.Note(instance.Place, $"instances '{byVrid[key]}' and '{instance.Name}' have the same VRID on {instance.Interface}",
                    byVrid[key] == instance.Name ? "if this file is a leftover copy, move it away and import again"
                        : "list the addresses of both in one floating VIP, or change one VRID");
            var name = names.Add(instance.Place, instance.Name, names.Has(instance.Name) ? Text.Number(index + 1) : "");
            foreach (var other in router.Hosts.Where(host => host.Name != instance.Name))
                into.Rename(other.Place, $"'{other.Name}'", name, $"it has the VRID and an address of '{instance.Name}'");
            into.Add("vips", name,
                groups.TryGetValue(router, out var group) ? router.Settings(group.Leader, group.Name) : router.Settings(router, null));
        }
    }

    private static IEnumerable<(string Vrid, object Key)> KeysOf(HostInstance instance, IEnumerable<IPAddress> addresses) =>
        addresses.Append<object>((instance.Name, instance.Interface)).Select(key => (instance.Vrid, key));

    /// <summary>keepalived's times are seconds with an optional fraction, and never have a unit.</summary>
    public static int? Milliseconds(string? seconds) =>
        Durations.Parse(seconds, Durations.Second) is { TotalSeconds: >= 0 and < 1_000_000 } time && !seconds!.Any(char.IsLetter)
            ? (int)Durations.Milliseconds(time)
            : null;

    public static string? Number(int? number) => number is { } value ? Text.Number(value) : null;
}
