using System.Net;
using OverlayNet.Tools.Files;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Import.Keepalived;

/// <summary>A <c>vrrp_instance</c>, as all hosts have it together.</summary>
internal sealed class VirtualRouter
{
    private const int Highest = 254, PasswordLength = 8;

    // What our VIPs do by themselves, and what says nothing about them.
    private static readonly HashSet<string> Needless =
    [
        "state", "debug", "accept", "preempt", "promote_secondaries", "skip_check_adv_addr", "lower_prio_no_advert",
        "higher_prio_send_advert", "garp_master_delay", "garp_master_repeat", "garp_lower_prio_delay",
        "garp_lower_prio_repeat", "garp_master_refresh_repeat", "vmac_xmit_base", "kernel_rx_buf_size", "native_ipv6", "check_unicast_src",
        "unicast_src_ip", "mcast_src_ip", "track_src_ip", "notify_priority_changes", "linkbeat_use_polling",
    ];

    private static readonly HashSet<string> Known =
    [
        "interface", "virtual_router_id", "priority", "advert_int", "version", "nopreempt", "preempt_delay", "authentication",
        "virtual_ipaddress", "virtual_ipaddress_excluded", "virtual_routes", "virtual_rules", "unicast_peer",
        "track_interface", "track_script", "track_process", "track_file", "notify", "notify_master", "notify_backup", "use_vmac",
        "garp_master_refresh",
    ];

    private readonly List<string> _ports = [];
    private (string Service, string Network)? _front;
    private readonly List<string> _excluded = [], _priorities = [],
        _tracks = [], _notify = [], _partners = [], _sources = [], _routes = [], _rules = [];
    private readonly List<Setting?> _more = [];

    private VirtualRouter(string name, Place place, string vrid, string networkInterface) =>
        (Name, Place, Vrid, Interface) = (name, place, vrid, networkInterface);

    public string Name { get; }

    public Place Place { get; }

    public string Vrid { get; }

    public string Interface { get; }

    /// <summary>With their prefixes.</summary>
    public List<string> Addresses { get; } = [];

    /// <summary>Makes a service answer on a port of the addresses. The first service is the floating VIP's own.</summary>
    public void Forward(string service, string network, string port)
    {
        _front ??= (service, network);
        _ports.Add(service == _front.Value.Service ? port : $"{port}@{service}");
    }

    /// <summary>Whether all its advertised addresses are among these.</summary>
    public bool IsWithin(IReadOnlySet<IPAddress> addresses) =>
        Addresses.Count > 0 && Addresses.TrueForAll(text => IPAddress.TryParse(text.Split('/')[0], out var own) && addresses.Contains(own));

    public bool IsSame(VirtualRouter other) =>
        Vrid == other.Vrid && Interface == other.Interface && (Name == other.Name || Addresses.Intersect(other.Addresses).Any());

    public bool Has(IPAddress address) =>
        Addresses.Concat(_excluded).Any(text => IPAddress.TryParse(text.Split('/')[0], out var own) && own.Equals(address));

    /// <returns>Null: it cannot be one here, which has been said.</returns>
    public static VirtualRouter? Read(Statement instance, Statement all, Statement global, string node, Imported into)
    {
        var name = instance.Value ?? "vip";
        if (instance.Last("virtual_router_id")?.Value is not { } vrid || instance.Last("interface")?.Value is not { } networkInterface)
        {
            into.Note(instance.Place, $"instance '{name}' has " +
                $"no {(instance.Last("virtual_router_id") is null ? "virtual_router_id" : "interface")}",
                    "add the missing setting, and import again");
            return null;
        }
        var router = new VirtualRouter(name, instance.Place, vrid, networkInterface);
        router.ReadAddresses(instance, into);
        if (router.Addresses.Count == 0)
        {
            into.Note(instance.Place, $"instance '{name}' has no address", "add an address to virtual_ipaddress, and import again");
            return null;
        }
        router.ReadPriority(instance, node, into);
        router.ReadProtocol(instance, global, into);
        var group = all.All("vrrp_sync_group").FirstOrDefault(group => group.In("group").Any(member => member.Keyword == name));
        router._tracks.AddRange(Tracking.Of(instance, all, networkInterface, into));
        if (group is not null)
        {
            router._more.Add(new Setting("sync-group", into.Name("groups", group.Value ?? "group")));
            router._tracks.AddRange(Tracking.Of(group, all, networkInterface, into).Except(router._tracks).ToList());
        }
        router.ReadPrograms(instance, group, global, into);
        router._routes.AddRange(Routing.Routes(instance, into));
        router._rules.AddRange(Routing.Rules(instance, into));
        foreach (var statement in instance.Block.Where(
            statement => !Known.Contains(statement.Keyword) && !Needless.Contains(statement.Keyword)))
            into.Note(statement.Place, $"'{statement.Keyword}' is not imported", Instead(statement.Keyword));
        return router;
    }

    /// <summary>The same instance on another host.</summary>
    public void Join(VirtualRouter other, Imported into)
    {
        if (!Addresses.ToHashSet().SetEquals(other.Addresses))
            into.Note(other.Place, $"instance '{other.Name}' has different addresses than in {Place.File}",
                "the addresses from the first file are used");
        _priorities.AddRange(other._priorities);
        _sources.AddRange(other._sources);
        _partners.AddRange(other._partners.Except(_partners).ToList());
    }

    public IEnumerable<Setting?> Settings() =>
    [
        Imported.Several("addresses", Addresses),
        Imported.Several("excluded-addresses", _excluded),
        new("vrid", Vrid),
        new("interface", Interface),
        new("mode", "vrrp"),
        Imported.Several("priorities", _priorities),
        .. _more,
        Imported.Several("tracks", _tracks),
        Imported.Several("notify", _notify),
        Imported.Several("routes", _routes),
        Imported.Several("rules", _rules),
        // Hosts whose files have been read become nodes, which know each other.
        Imported.Several("partners", _partners.Except(_sources)),
        Imported.One("service", _front?.Service),
        Imported.One("network", _front?.Network),
        Imported.Several("ports", _ports),
    ];

    private void ReadAddresses(Statement instance, Imported into)
    {
        foreach (var (block, list) in new[] { ("virtual_ipaddress", Addresses), ("virtual_ipaddress_excluded", _excluded) })
        {
            foreach (var line in instance.In(block))
            {
                if (!IPAddress.TryParse(line.Keyword.Split('/')[0], out _))
                    into.Note(line.Place, $"'{line.Keyword}' is not an IP address", "correct the address, and import again");
                else if (list.Contains(line.Keyword))
                    into.Note(line.Place, $"{line.Keyword} is listed twice", "the duplicate is ignored");
                else
                    list.Add(line.Keyword);
                if (line.After("dev") is { } device && device != Interface)
                    into.Note(line.Place,
                        $"{line.Keyword} is on interface {device}, but a floating VIP has only one interface ({Interface})",
                        $"create a separate floating VIP with 'interface: {device}' and the same 'sync-group'");
                foreach (var word in line.Words.Where(word => word is "label" or "peer" or "home" or "mngtmpaddr" or "autojoin"))
                    into.Note(line.Place, $"option '{word}' of address {line.Keyword} is not imported",
                        "the address is imported without this option");
            }
        }
    }

    private void ReadPriority(Statement instance, string node, Imported into)
    {
        var text = instance.Last("priority")?.Value ?? "100";
        var priority = int.TryParse(text, out var number) ? number : 100;
        if (priority > Highest)
        {
            into.Note(instance.Last("priority")!.Place, $"priority {text} is reserved for the VRRP address owner and is not supported",
                $"priority {Highest} is used instead");
            priority = Highest;
        }
        _priorities.Add($"{node}={Text.Number(priority)}");
        if (instance.Last("unicast_src_ip", "mcast_src_ip")?.Value is { } source)
            _sources.Add(source);
    }

    private void ReadProtocol(Statement instance, Statement global, Imported into)
    {
        var isSix = Addresses[0].Contains(':', StringComparison.Ordinal);
        var version = isSix ? "3" : instance.Last("version")?.Value ?? global.Last("vrrp_version")?.Value ?? "2";
        var interval = KeepalivedImport.Milliseconds(instance.Last("advert_int")?.Value) ?? 1000;
        _more.Add(version == "3" ? null : new Setting("vrrp-version", "2"));
        _more.Add(interval == 1000 ? null : new Setting("advert", Text.Number(interval)));
        _more.Add(Imported.Switch("no-preempt", instance.Last("nopreempt") is not null));
        _more.Add(
            Imported.One("preempt-delay", KeepalivedImport.Number(KeepalivedImport.Milliseconds(instance.Last("preempt_delay")?.Value))));
        _more.Add(Imported.Switch("macvlan", instance.Last("use_vmac") is not null));
        _more.Add(Imported.One("startup-delay",
            KeepalivedImport.Number(KeepalivedImport.Milliseconds(global.Last("vrrp_startup_delay")?.Value))));
        _more.Add((instance.Last("garp_master_refresh") ?? global.Last("vrrp_garp_master_refresh"))?.Value is { } refresh and not "0"
            ? Imported.One("announce-every", KeepalivedImport.Number(KeepalivedImport.Milliseconds(refresh)))
            : null);
        _partners.AddRange(instance.In("unicast_peer").Select(peer => peer.Keyword));
        // Where every peer turns out to be a node, nothing else would say so.
        _more.Add(Imported.Switch("unicast", _partners.Count > 0));
        var authentication = instance.In("authentication").ToList();
        if (authentication.FirstOrDefault(line => line.Keyword == "auth_type") is { Value: not "PASS" } type)
            into.Note(type.Place, $"auth_type {type.Value} is not supported",
                "stop keepalived before you create the floating VIP, or switch keepalived to auth_type PASS first to run both together");
        else if (authentication.FirstOrDefault(line => line.Keyword == "auth_pass") is { Value: { } password } && version == "2")
            _more.Add(new Setting("auth-pass", password[..Math.Min(password.Length, PasswordLength)]));
    }

    private void ReadPrograms(Statement instance, Statement? group, Statement global, Imported into)
    {
        _more.Add(Imported.One("script-user", global.Last("script_user")?.Value));
        foreach (var statement in instance.All("notify", "notify_master", "notify_backup")
            .Concat(group?.All("notify", "notify_master", "notify_backup") ?? []))
        {
            var (program, state) = (statement.Value ?? "",
                statement.Keyword switch { "notify_master" => "active=", "notify_backup" => "backup=", _ => "" });
            if (program.Length == 0 || program[0] != '/' || program.Contains(' ', StringComparison.Ordinal))
            {
                into.Note(statement.Place, $"'{program}' is not an absolute program path without arguments",
                    $"put the command in a script file, and set 'notify: [{state}/path/to/script]'");
                continue;
            }
            _notify.Add(state + program);
            into.Note(statement.Place, $"{program} receives different arguments than under keepalived: NAME STATE PRIORITY EPOCH",
                "adapt the program to these arguments; STATE is 'initialize', 'backup' or 'active' (keepalived's MASTER)");
        }
        foreach (var statement in group?.All("notify_fault", "notify_stop", "smtp_alert") ?? [])
            into.Note(statement.Place, $"'{statement.Keyword}' is not imported", Instead(statement.Keyword));
    }

    private static string Instead(string keyword) => keyword switch
    {
        "smtp_alert" => "use the metrics and alerting rules in docs/metrics.md",
        "notify_fault" => "use 'notify: [initialize=/path]', which runs when the node cannot hold the floating VIP",
        "notify_stop" or "notify_deleted" or "notify_master_rx_lower_pri" => "use 'notify: [/path]', which runs at every state change",
        "track_bfd" => "add a script that queries the BFD daemon to 'tracks'",
        "dont_track_primary" => "a floating VIP always tracks its own interface",
        "no_accept" or "strict_mode" => "the active node always accepts packets for the floating VIP; use the host firewall to drop them",
        "lvs_sync_daemon_interface" => "connection state is not synchronized between nodes",
        "mcast_dst_ip" => "the multicast group is always 224.0.0.18 or ff02::12; use 'unicast: true' to avoid multicast",
        "down_timer_adverts" => "a backup always takes over after three missed advertisements, as in RFC 9568",
        "old_unicast_checksum" => "set 'checksum: message' to compute the VRRPv3 checksum without the IP pseudo-header",
        _ => "OverlayNet has no equivalent setting",
    };
}
