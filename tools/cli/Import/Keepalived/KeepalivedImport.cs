using OverlayNet.Contracts;
using OverlayNet.Tools.Files;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Import.Keepalived;

/// <summary>keepalived's configuration of one or several hosts: instances become floating VIPs, virtual servers services with
/// backends.</summary>
internal sealed class KeepalivedImport(Imported into)
{
    private static readonly string[] Top =
    [
        "global_defs", "vrrp_instance", "vrrp_sync_group", "vrrp_script", "vrrp_track_process", "track_process", "track_file",
        "vrrp_track_file", "virtual_server", "virtual_server_group", "net_namespace", "instance", "SSL",
    ];

    private static readonly string[] OfGroups =
    [
        "group", "track_interface", "track_script", "track_process", "track_file", "notify", "notify_master", "notify_backup",
        "notify_fault", "notify_stop", "smtp_alert", "global_tracking", "sync_group_tracking_weight",
    ];

    private readonly List<VirtualRouter> _routers = [];
    private readonly List<Statement> _trees = [];

    /// <param name="node">The host that the file is of: its priorities are that node's, and conditional lines are compared with its
    /// name.</param>
    public void Read(string node, string file, string text, List<Problem> problems)
    {
        var lines = new KeepalivedText(node, into);
        lines.Read(file, text);
        var tree = Statement.Tree(lines.Lines, problems);
        _trees.Add(tree);
        foreach (var other in tree.Block.Where(statement => !Top.Contains(statement.Keyword)))
            into.Note(other.Place, $"'{other.Keyword}' is not imported", Instead(other.Keyword));
        foreach (var other in tree.In("vrrp_sync_group").Where(statement => !OfGroups.Contains(statement.Keyword)))
            into.Note(other.Place, $"'{other.Keyword}' of a sync group is not imported", "list the sync group's instances in 'group { }'");
        var global = new Statement(new Place(file, 1, 1), ["global_defs"], [.. tree.In("global_defs")]);
        foreach (var instance in tree.All("vrrp_instance"))
        {
            var router = VirtualRouter.Read(instance, tree, global, node, into);
            if (router is null)
                continue;
            if (_routers.FirstOrDefault(known => known.IsSame(router)) is { } same)
                same.Join(router, into);
            else
                _routers.Add(router);
        }
    }

    /// <summary>After the last file.</summary>
    /// <param name="network">The network of services; null: one is made for them.</param>
    public void Finish(string? network)
    {
        // Of several hosts the virtual servers are the same: each is its director in turn.
        var servers = new VirtualServers(into, network);
        foreach (var tree in _trees)
            servers.Read(tree);
        servers.Finish(_routers);
        foreach (var router in _routers)
            into.Add("vips", into.Name("vips", router.Name), router.Settings());
    }

    private static string Instead(string keyword) => keyword switch
    {
        "static_ipaddress" or "static_routes" or "static_rules" or "track_group" =>
            "put static addresses, routes and rules in the host's network configuration",
        "bfd_instance" => "add a script that queries the BFD daemon to 'tracks'",
        "interface_up_down_delays" or "linkbeat_interfaces" or "linkbeat_use_polling" => "use 'tracks: [\"interface:NAME,rise=N,fall=N\"]'",
        "garp_group" => "use 'announce-every' to repeat gratuitous ARP",
        _ => "OverlayNet has no equivalent setting",
    };

    /// <summary>keepalived's times are seconds with an optional fraction, and never have a unit.</summary>
    public static int? Milliseconds(string? seconds) =>
        Durations.Parse(seconds, Durations.Second) is { TotalSeconds: >= 0 and < 1_000_000 } time && !seconds!.Any(char.IsLetter)
            ? (int)Durations.Milliseconds(time)
            : null;

    public static string? Number(int? number) => number is { } value ? Text.Number(value) : null;
}
