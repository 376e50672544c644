using OverlayNet.Contracts;
using OverlayNet.Tools.Files;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Import.Keepalived;

/// <summary>keepalived's configuration of one or several hosts: instances become floating VIPs, virtual servers services with
/// backends.</summary>
internal sealed class KeepalivedImport(Imported into)
{
    private readonly List<VirtualRouter> _routers = [];
    private readonly List<HostFile> _hosts = [];

    /// <param name="node">The host that the file is of: its priorities are that node's, and conditional lines are compared with its
    /// name.</param>
    public void Read(string node, string file, string text, List<Problem> problems)
    {
        var lines = new KeepalivedText(node, into);
        lines.Read(file, text);
        var tree = Statement.Tree(lines.Lines, problems);
        var host = new HostFile(node, tree);
        _hosts.Add(host);
        foreach (var instance in tree.All("vrrp_instance").Select(block => HostInstance.Read(block, host, into)).OfType<HostInstance>())
        {
            if (!_routers.Exists(router => router.TryJoin(instance)))
                _routers.Add(new VirtualRouter(instance, into));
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
        servers.Finish(_routers, new ClientAccess(into, _hosts.ConvertAll(host => host.Node), firewalls, _routers));
        foreach (var (index, router) in _routers.Index())
        {
            var (instance, earlier) = (router.First, _routers[..index].ConvertAll(other => other.First));
            if (earlier.Find(other => (other.Vrid, other.Interface, other.IsIPv6) == (instance.Vrid, instance.Interface, instance.IsIPv6))
                is { } rival)
                into.Note(instance.Place, $"instances '{rival.Name}' and '{instance.Name}' have the same VRID on {instance.Interface}",
                    "list the addresses of both in one floating VIP, or change one VRID");
            var name = into.Name("vips", instance.Name + (earlier.Exists(other => other.Name == instance.Name) ? $" {index + 1}" : ""));
            into.Add("vips", name, router.Settings(router.Group is null ? router : _routers.First(one => one.Group == router.Group)));
        }
        _hosts.ForEach(host => Unsupported.Report(host.Tree, into));
    }

    /// <summary>keepalived's times are seconds with an optional fraction, and never have a unit.</summary>
    public static int? Milliseconds(string? seconds) =>
        Durations.Parse(seconds, Durations.Second) is { TotalSeconds: >= 0 and < 1_000_000 } time && !seconds!.Any(char.IsLetter)
            ? (int)Durations.Milliseconds(time)
            : null;

    public static string? Number(int? number) => number is { } value ? Text.Number(value) : null;
}
