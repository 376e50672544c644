using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Files;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Import.Keepalived;

/// <summary>A <c>vrrp_instance</c> as one host has it.</summary>
internal sealed class HostInstance
{
    private const int OwnerPriority = 255, PasswordLength = 8;
    private readonly Statement _instance;
    private readonly HostFile _host;
    private readonly Imported _into;

    private HostInstance(Statement instance, HostFile host, Imported into) => (_instance, _host, _into) = (instance, host, into);

    public string Node => _host.Node;
    public Place Place => _instance.Place;
    public string Name => _instance.Value ?? "vip";
    public required string Vrid { get; init; }
    public required string Interface { get; init; }
    public int Priority { get; private set; } = 100;

    /// <summary>keepalived's name of its sync group; null: none.</summary>
    public string? Group { get; private set; }

    /// <summary>With their prefix lengths.</summary>
    public List<string> Addresses { get; } = [];
    public bool IsIPv6 => IsIPv6Address(Addresses[0]);
    public List<string> Excluded { get; } = [];
    public List<IPAddress> Peers { get; } = [];

    /// <summary>The address that it advertises from; null: the interface's.</summary>
    public IPAddress? Source { get; private set; }

    /// <summary>keepalived drops packets that are addressed to the host at these addresses.</summary>
    public bool DropsPackets { get; private set; }

    /// <summary>The interface on which the firewall sees packets for the addresses.</summary>
    public string ReceivingInterface => _instance.Last("use_vmac") is { } macvlan ? macvlan.Value ?? $"vrrp.{Vrid}" : Interface;

    /// <summary>What all nodes of a floating VIP share.</summary>
    public List<Setting?> Protocol { get; } = [];
    public List<Setting?> Preemption { get; } = [];
    public List<Setting?> Routes { get; } = [];
    public List<VipTrack> Tracks { get; } = [];
    public List<VipNotifyScript> Scripts { get; } = [];

    private bool IsVersion3 => Inherited("version", "vrrp_version")?.Value == "3" || IsIPv6;

    /// <returns>Null: it cannot become a floating VIP, which has been noted.</returns>
    public static HostInstance? Read(Statement instance, HostFile host, Imported into)
    {
        var (vrid, link) = (instance.Last("virtual_router_id")?.Value, instance.Last("interface")?.Value);
        if (vrid is null || link is null)
        {
            into.Note(instance.Skip().Place, $"instance '{instance.Value}' has no {(vrid is null ? "virtual_router_id" : "interface")}",
                "add the missing setting, and import again");
            return null;
        }
        var read = new HostInstance(instance, host, into) { Vrid = vrid, Interface = link };
        read.ReadAddresses("virtual_ipaddress", read.Addresses);
        read.ReadAddresses("virtual_ipaddress_excluded", read.Excluded);
        if (read.Addresses.Count == 0)
        {
            into.Note(instance.Skip().Place, $"instance '{read.Name}' has no address",
                "add an address to virtual_ipaddress, and import again");
            return null;
        }
        read.ReadSettings();
        return read;
    }

    private void ReadSettings()
    {
        var isOwner = ReadPriority();
        var isStrict = Switch("strict_mode", "vrrp_strict");
        ReadProtocol(isStrict);
        ReadPreemption(isStrict);
        ReadPeers();
        var accept = _instance.Last("accept", "no_accept");
        // VRRP version 2 has no accept mode, so strict mode overrides 'accept' there.
        DropsPackets = !isOwner && (accept?.Keyword == "no_accept" || (isStrict && (accept is null || !IsVersion3)));
        if (DropsPackets)
            _into.Note(accept?.Place ?? Place, $"with no_accept or vrrp_strict, the host does not answer on the addresses of '{Name}'",
                "'no-accept' does the same on every node; to let programs on the nodes answer there, remove it from the file");
        var group = _host.SyncGroups[Name].FirstOrDefault();
        Group = group is null ? null : group.Value ?? "group";
        Tracks.AddRange(new Tracking(_host, _into).Of(_instance, group, Interface, isOwner));
        Scripts.AddRange(new[] { _instance, group }.OfType<Statement>().SelectMany(owner => Notifications.Of(owner, _host, _into)));
        var routes = Routing.Routes(_instance, _into).ToList();
        // keepalived tracks the interface of each route.
        Tracks.AddRange([.. Routing.Interfaces(routes).Except([Interface])
            .Select(link => new VipTrack { Kind = VipTrackKind.Interface, Target = link }).Except(Tracks)]);
        Routes.Add(Imported.Several("routes", routes));
        Routes.Add(Imported.Several("rules", Routing.Rules(_instance, _host, _into)));
    }

    private void ReadAddresses(string block, List<string> list)
    {
        var seen = new HashSet<string>();
        foreach (var line in _instance.In(block))
        {
            if (AddressOf(line) is null)
                continue;
            if (list == Addresses && list is [var first, ..] && IsIPv6Address(first) != IsIPv6Address(line.Keyword))
            {
                _into.Note(line.Place, $"keepalived ignores {line.Keyword}, which is not in the address family of {first}",
                    "it is not imported; to use it, add it to 'addresses'");
                continue;
            }
            if (!seen.Add(line.Keyword))
                _into.Note(line.Place, $"{line.Keyword} is listed twice", "the duplicate is ignored");
            else
                list.Add(line.Keyword);
            var device = line.After("dev");
            if (device is not null && device != Interface)
                _into.Note(line.Place, $"{line.Keyword} is on interface {device}, but a floating VIP has only one interface ({Interface})",
                    $"the file puts it on {Interface}; before you apply it, set 'interface: {device}', or move the address to a " +
                    "separate floating VIP with that interface and the same 'sync-group'");
            if (line.Words.Skip(1).Where(word => word != "dev" && word != device).ToList() is { Count: > 0 } options)
                _into.Note(line.Place, $"'{string.Join(' ', options)}' of address {line.Keyword} is not imported",
                    "the address is imported without these options");
        }
    }

    /// <returns>Whether it is the VRRP address owner.</returns>
    private bool ReadPriority()
    {
        if (_instance.Last("priority") is not { } line)
            return false;
        if (!int.TryParse(line.Value, out var priority) || priority is < 1 or > OwnerPriority)
        {
            _into.Note(line.Place, $"priority '{line.Value}' is not a number from 1 to 255", "100 is used instead, as in keepalived");
            return false;
        }
        Priority = Math.Min(priority, OwnerPriority - 1);
        if (priority == OwnerPriority)
            _into.Note(line.Place, $"priority {priority} is reserved for the VRRP address owner and is not supported",
                $"priority {Priority} is used instead");
        return priority == OwnerPriority;
    }

    private void ReadProtocol(bool isStrict)
    {
        var macvlan = _instance.Last("use_vmac");
        if (macvlan?.Value is not null)
            _into.Note(macvlan.Place, "the interface name and MAC address of 'use_vmac' are not imported",
                "the macvlan is named vrrp4-VRID-ID or vrrp6-VRID-ID and has the standard MAC address; adapt firewall rules that name it");
        Protocol.AddRange(
            IsVersion3 ? null : new Setting("vrrp-version", "2"),
            Time("advert", _instance.Last("advert_int"), omitted: 1000),
            Switch("v3_checksum_as_v2", "v3_checksum_as_v2") && IsVersion3 && !IsIPv6 ? new Setting("checksum", "message") : null,
            Imported.Switch("no-link-local", IsIPv6),
            Imported.Switch("macvlan", macvlan is not null),
            Time("startup-delay", _host.Global.Last("vrrp_startup_delay")),
            Time("announce-every", Inherited("garp_master_refresh", "vrrp_garp_master_refresh")));
        if (_instance.Last("authentication") is not { } authentication)
            return;
        var (type, password) = (authentication.Last("auth_type"), authentication.Last("auth_pass")?.Value);
        if (IsVersion3 || isStrict || type is null)
            _into.Note(authentication.Place, "keepalived ignores authentication with VRRP version 3, in strict mode and without auth_type",
                "it is not imported");
        else if (type.Value != "PASS")
            _into.Note(type.Place, $"auth_type {type.Value} is not supported",
                "stop keepalived before you create the floating VIP, or switch keepalived to auth_type PASS first to run both together");
        else
            Protocol.Add(Imported.One("auth-pass", password?[..Math.Min(password.Length, PasswordLength)]));
    }

    private void ReadPreemption(bool isStrict)
    {
        var startsAsMaster = _instance.Last("state")?.Value == "MASTER";
        var noPreempt = _instance.Last("nopreempt", "preempt") is { Keyword: "nopreempt" } line ? line : null;
        var delay = _instance.Last("preempt_delay");
        Preemption.Add(Imported.Switch("no-preempt", Unless(startsAsMaster, noPreempt, "with 'state MASTER'") is not null));
        Preemption.Add(Time("preempt-delay",
            Unless(startsAsMaster || isStrict || noPreempt is not null, delay, "with 'state MASTER', 'nopreempt' or strict mode")));

        Statement? Unless(bool isIgnored, Statement? setting, string when)
        {
            if (isIgnored && setting is not null)
                _into.Note(setting.Place, $"keepalived ignores '{setting.Keyword}' {when}", "it is not imported");
            return isIgnored ? null : setting;
        }
    }

    private void ReadPeers()
    {
        foreach (var line in _instance.In("unicast_peer"))
        {
            if (AddressOf(line) is { } peer)
                Peers.Add(peer);
            if (line.Words.Count > 1)
                _into.Note(line.Place, $"'{string.Join(' ', line.Words.Skip(1))}' of peer {line.Keyword} is not imported",
                    "write one address on each line; TTL limits cannot be set");
        }
        if (_instance.Last("unicast_src_ip", "mcast_src_ip") is not { } source)
            return;
        Source = LineSyntax.IsAddress(source.Value?.Split('/')[0], out var address) ? address : null;
        _into.Note(source.Place, $"'{source.Keyword}' is not imported: {Node} advertises from its own address on {Interface}",
            $"if that is not {source.Value}, change the peer lists of the hosts that still run keepalived");
    }

    private IPAddress? AddressOf(Statement line)
    {
        if (!LineSyntax.IsAddress(line.Keyword.Split('/')[0], out var address))
            _into.Note(line.Place, $"'{line.Keyword}' is not an IP address", "correct the address, and import again");
        return address;
    }

    private static bool IsIPv6Address(string address) => address.Contains(':', StringComparison.Ordinal);

    private Statement? Inherited(string own, string global) => new[] { _host.Global.Last(global), _instance.Last(own) }
        .LastOrDefault(line => line is not null);

    private bool Switch(string own, string global) => Inherited(own, global) is { } line && Booleans.Parse(line.Value) != false;

    private Setting? Time(string key, Statement? line, int omitted = 0)
    {
        var time = KeepalivedImport.Milliseconds(line?.Value);
        if (line is not null && time is null)
            _into.Note(line.Place, $"'{line.Value}' is not a number of seconds", $"the default of '{line.Keyword}' is used instead");
        return time is { } value && value != omitted ? new Setting(key, Text.Number(value)) : null;
    }
}
