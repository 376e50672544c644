using static OverlayNet.Contracts.OptionType;

namespace OverlayNet.Contracts;

/// <summary>The options of a floating VIP.</summary>
public static class VipOptions
{
    private const string NetworkHelp = "Network of the --service, needed only if the service's name is ambiguous.";
    private static readonly VipTrack Track = new() { Target = "" };

    public static OptionSet<FloatingVip> Set { get; } = new(
        new FloatingVip { Id = "", Name = "", Addresses = [], Vrid = 0, Interface = "" },
    [
        new SpecOption("--address", nameof(VipSpec.Addresses), List,
            "IPv4 or IPv6 address of the floating VIP, with the prefix length of its subnet.")
        { ValueName = "ADDRESS/PREFIX", Required = true }.Stored((FloatingVip vip) => vip.Addresses.ToList()),
        new SpecOption("--excluded-address", nameof(VipSpec.Excluded), List,
            "Additional IPv4 or IPv6 address that moves with the floating VIP but is not listed in VRRP advertisements.")
        { ValueName = "ADDRESS/PREFIX" }.Stored((FloatingVip vip) => vip.Excluded.ToList()),
        new SpecOption("--vrid", nameof(VipCreateRequest.Vrid), Number,
            "VRRP virtual router ID, which must be unique on the network segment within each address family.")
        { Use = OptionUse.CreateOnly, ValueName = "VRID", Range = (1, 255), Required = true }
            .Stored((FloatingVip vip) => vip.Vrid, (vip, value) => vip with { Vrid = value }),
        new SpecOption("--interface", nameof(VipCreateRequest.Interface), Text,
            "Network interface for the floating VIP, on every node that --node-interface does not name.")
        { Use = OptionUse.CreateOnly, Required = true }
            .Stored((FloatingVip vip) => vip.Interface, (vip, value) => vip with { Interface = value }),
        new("--node-interface", nameof(VipSpec.NodeInterfaces), List,
            "Network interface for the floating VIP on one node, if its name differs from --interface.")
        { ValueName = "NODE=NAME" },
        SpecOption.Of<FloatingVipMode>("--mode", nameof(VipCreateRequest.Mode),
            "How the holder is elected: fenced requires a lease from the managers, which prevents split brain; vrrp is plain VRRP, as in " +
            "keepalived.")
            .Stored((FloatingVip vip) => vip.Mode, (vip, value) => vip with { Mode = value }) with { Use = OptionUse.CreateOnly },
        SpecOption.Of<FloatingVipMode>("--mode", nameof(VipUpdateRequest.Mode),
            "Convert a plain VRRP floating VIP and its sync group to fenced. The holder keeps the addresses. A fenced floating VIP " +
            "cannot be converted back.") with { Use = OptionUse.UpdateOnly },
        new("--priority", nameof(VipSpec.Priorities), List,
            "VRRP priority (1-254, highest wins) of one node (NODE=N) or of all other nodes (N). If only NODE=N values are given, other " +
            "nodes cannot hold the floating VIP.")
        { ValueName = "[NODE=]N", Default = "100 for all nodes" },
        new SpecOption("--equal-priorities", nameof(VipSpec.EqualPriorities), Switch,
            "Allow nodes to have the same priority, as keepalived does. Among them, the current holder keeps the floating VIP.")
            .Stored((FloatingVip vip) => vip.EqualPriorities, (vip, value) => vip with { EqualPriorities = value }),
        new SpecOption("--node-label", nameof(VipSpec.NodeLabels), Labels,
            "Let the nodes with this label hold the floating VIP, and no others but those that --priority names.")
        { Default = "all nodes" }.Stored((FloatingVip vip) => vip.NodeLabels, (vip, value) => vip with { NodeLabels = value }),
        new SpecOption("--sync-group", nameof(VipCreateRequest.SyncGroup), Text,
            "Sync group to join. Floating VIPs in the same group always move together.")
        { Use = OptionUse.CreateOnly }.Stored((FloatingVip vip) => vip.SyncGroup, (vip, value) => vip with { SyncGroup = value }),
        new SpecOption("--no-preempt", nameof(VipSpec.Preempt), Switch,
            "Disable preemption: the current holder keeps the floating VIP when a node with a higher priority comes back.")
        {
            Opposite = ("--preempt",
                "Enable preemption: a node with a higher priority takes over the floating VIP from the current holder."),
        }
            .Stored((FloatingVip vip) => vip.Preempt, (vip, value) => vip with { Preempt = value })
            .Converted((VipSpec spec, bool isOn) => spec.Preempt = !isOn, spec => spec.Preempt is false ? true : null),
        new SpecOption("--preempt-delay", nameof(VipSpec.PreemptDelayMs), Milliseconds,
            "Time that a node with a higher priority waits before it takes over the floating VIP.")
        { Range = (0, 3_600_000) }.Stored((FloatingVip vip) => vip.PreemptDelayMs, (vip, value) => vip with { PreemptDelayMs = value }),
        new SpecOption("--track", nameof(VipSpec.Tracks), List,
            "Condition that a node must meet to hold the floating VIP: interface:NAME, process:NAME, cmdline:COMMAND, script:PATH, " +
            "command:COMMAND (quoted and run as in keepalived), route:PREFIX or file:PATH. Append ,weight=N to adjust the node's " +
            "priority instead of disqualifying the node; ,reverse to invert the condition; ,node=NAME for one node only; " +
            $",interval=DURATION ({Track.IntervalMs / 1000}s if omitted) and ,timeout=DURATION to time a script, where a number without " +
            $"a unit is milliseconds; ,rise=N and ,fall=N for the consecutive results needed ({Track.Rise} if omitted). " +
            "docs/reference/floating-vips.md lists the settings of each kind.")
        { ValueName = "KIND:TARGET" }.Stored((FloatingVip vip) => vip.Tracks.Select(track => track.Spec()).ToList()),
        new SpecOption("--notify", nameof(VipSpec.Notify), List,
            "Program to run on every state change of the floating VIP, or with STATE= only on entering that state. The program receives " +
            "the arguments NAME STATE PRIORITY EPOCH (the lease number).")
        { Key = "notify", ValueName = "[STATE=]PATH" }
            .Stored((FloatingVip vip) => vip.Notify)
            .Converted<VipSpec, List<string>>(SetNotify, spec =>
                (spec.NotifyStates ?? []).Select(state => $"{state.Key}={state.Value}").Prepend(spec.Notify ?? "").Except([""]).ToList()),
        new SpecOption("--notify-script", nameof(VipSpec.NotifyScripts), List,
            "Command to run as keepalived runs a notify script: on every state change with INSTANCE NAME STATE PRIORITY appended, or " +
            "unchanged on entering the STATE master, backup, fault or stop. Append ,name=NAME to pass another name; ,group to run it " +
            "once for the sync group; ,user=USER[:GROUP]; ,secure to refuse a program that is writable by others than root; ,node=NAME " +
            "for one node only.")
        { ValueName = "[STATE=]COMMAND" }.Stored((FloatingVip vip) => (vip.NotifyScripts ?? []).Select(script => script.Spec()).ToList()),
        new SpecOption("--on-takeover", nameof(VipSpec.OnTakeover), Text,
            "Program to run on the new holder, such as a cloud API call that moves the address. It is run again until it exits with 0 " +
            "or the node loses the floating VIP.")
        { ValueName = "PATH" }.Stored((FloatingVip vip) => vip.OnTakeover, (vip, value) => vip with { OnTakeover = value }),
        new SpecOption("--script-user", nameof(VipSpec.ScriptUser), Text,
            "User that runs the --track scripts and the --notify, --notify-script and --on-takeover programs. Without it, command: " +
            "tracks and notify scripts run as keepalived_script on nodes that have this user.")
        { Default = "root" }.Stored((FloatingVip vip) => vip.ScriptUser, (vip, value) => vip with { ScriptUser = value }),
        new("--service", nameof(VipSpec.Service), ServiceName,
            "Load-balance connections to the floating VIP across this service's backends. Requires --port."),
        new("--network", nameof(VipSpec.Network), NetworkName, NetworkHelp)
        { Default = "search all networks", UpdateHelp = $"{NetworkHelp} Default: search all networks." },
        new SpecOption("--port", nameof(VipSpec.Ports), Ports,
            "Port on the floating VIP to forward to --service: 80 forwards port 80, and 8080:80 forwards port 8080 to the service's port " +
            "80. Either may be a range. 443@api or 443@api.NETWORK forwards to another service. PROTO is tcp (if omitted) or udp.")
            .Stored((FloatingVip vip) => vip.Ports.Select(port => port.Spec()).ToList()),
        new("--egress", nameof(VipSpec.Egress), List,
            "Traffic that leaves from the floating VIP's address, such as 'app billing 198.51.100.0/24'. See 'overlaynet egress add'.")
        { Key = "egress", ValueName = "'NETWORK FROM TO'", IsAllocated = true },
        new SpecOption("--route", nameof(VipSpec.Routes), List,
            "Route to install on the node that holds the floating VIP. Append any of ,via=ADDRESS ,interface=NAME ,source=ADDRESS " +
            ",table=N ,metric=N. Without interface=, the route uses the floating VIP's interface, " +
            "or the one that reaches its gateway.")
        { ValueName = "PREFIX" }.Stored((FloatingVip vip) => vip.Routes.ToList()),
        new SpecOption("--rule", nameof(VipSpec.Rules), List,
            "Policy routing rule to install on the node that holds the floating VIP: from:PREFIX,table=N or to:PREFIX,table=N. Append " +
            ",priority=N for a rule priority other than 1000.")
        { ValueName = "RULE" }.Stored((FloatingVip vip) => vip.Rules.ToList()),
        SpecOption.Of<FenceProfile>("--profile", nameof(VipCreateRequest.Profile),
            "Failover time after the holder crashes: at most 4.5 s (default) or 1 s (fast), unless the managers must also elect a " +
            "leader. With fast, a daemon restart or the loss of the etcd leader also interrupts the floating VIP.")
            .Stored((FloatingVip vip) => vip.Profile, (vip, value) => vip with { Profile = value }) with { Use = OptionUse.CreateOnly },
        SpecOption.Of<StoreLoss>("--store-loss", nameof(VipCreateRequest.StoreLoss),
            "What the holder does when the managers lose quorum or are unreachable: release the floating VIP, keep it while all other " +
            "eligible nodes agree (hold-all), or fall back to plain VRRP.")
            .Stored((FloatingVip vip) => vip.StoreLoss, (vip, value) => vip with { StoreLoss = value }) with { Use = OptionUse.CreateOnly },
        new SpecOption("--advert", nameof(VipSpec.AdvertMs), Milliseconds,
            "VRRP advertisement interval (a multiple of 10ms).")
        { Range = (10, 255000) }.Stored((FloatingVip vip) => vip.AdvertMs, (vip, value) => vip with { AdvertMs = value }),
        new SpecOption("--vrrp-version", nameof(VipSpec.Version), Number, "VRRP protocol version.")
        { ValueName = "N", Range = (2, 3) }.Stored((FloatingVip vip) => vip.Version, (vip, value) => vip with { Version = value }),
        new SpecOption("--unicast", nameof(VipSpec.Unicast), Switch,
            "Send VRRP advertisements to the other nodes by unicast instead of multicast.")
        { Opposite = ("--no-unicast", "Send VRRP advertisements by multicast instead of unicast.") }
            .Stored((FloatingVip vip) => vip.Unicast && vip.Partners.Count == 0),
        new SpecOption("--partner", nameof(VipSpec.Partners), List,
            "Address of a VRRP router outside the cluster, such as keepalived, that shares the floating VIP over unicast. Only for " +
            "--mode vrrp.")
        { ValueName = "ADDRESS" }.Stored((FloatingVip vip) => vip.Partners.Select(partner => partner.ToString()).ToList()),
        new SpecOption("--auth-pass", nameof(VipSpec.AuthPass), Text,
            "VRRPv2 password (keepalived's auth_pass), sent in clear text. Only for --mode vrrp with --vrrp-version 2.")
        { ValueName = "TEXT", Default = "no authentication" }
            .Stored((FloatingVip vip) => vip.AuthPass, (vip, value) => vip with { AuthPass = value }),
        new SpecOption("--checksum", nameof(VipSpec.MessageChecksum), Word,
            "Whether the VRRPv3 checksum over IPv4 includes the IP pseudo-header, as in keepalived, or covers only the VRRP message.")
        { Words = [("pseudo-header", false), ("message", true)] }
            .Stored((FloatingVip vip) => vip.MessageChecksum, (vip, value) => vip with { MessageChecksum = value }),
        new SpecOption("--no-link-local", nameof(VipSpec.NoLinkLocal), Switch,
            "Advertise only the given IPv6 addresses, as keepalived does, without the link-local address that RFC 9568 puts first.")
            .Stored((FloatingVip vip) => vip.NoLinkLocal, (vip, value) => vip with { NoLinkLocal = value }),
        new SpecOption("--no-accept", nameof(VipSpec.NoAccept), Switch,
            "Drop packets to the holder's own programs at the addresses, pings too. Routing, --port and published ports still work.")
            .Stored((FloatingVip vip) => vip.NoAccept, (vip, value) => vip with { NoAccept = value }),
        new SpecOption("--startup-delay", nameof(VipSpec.StartupDelayMs), Milliseconds,
            "Time after startup during which a node does not take over the floating VIP. Only for --mode vrrp.")
        { Range = (0, 3_600_000) }.Stored((FloatingVip vip) => vip.StartupDelayMs, (vip, value) => vip with { StartupDelayMs = value }),
        new SpecOption("--announce-every", nameof(VipSpec.AnnounceMs), Milliseconds,
            "Interval between repeated gratuitous ARP and neighbour advertisements (at least 1s); 0 sends them only " +
            "after a change.")
        { Range = (0, 3_600_000) }.Stored((FloatingVip vip) => vip.AnnounceMs, (vip, value) => vip with { AnnounceMs = value }),
        new SpecOption("--macvlan", nameof(VipCreateRequest.Macvlan), Switch,
            "Put the addresses on a macvlan interface with the VRRP virtual MAC address (keepalived's use_vmac).")
        { Use = OptionUse.CreateOnly }.Stored((FloatingVip vip) => vip.Macvlan, (vip, value) => vip with { Macvlan = value }),
        new SpecOption("--label", nameof(VipSpec.Labels), Labels, "Label to set.")
            .Stored((FloatingVip vip) => vip.Labels, (vip, value) => vip with { Labels = value }),
    ]);

    // An update replaces the program for all states and the programs for single states separately; '' clears both.
    private static void SetNotify(VipSpec spec, List<string> programs)
    {
        if (programs is [])
            (spec.Notify, spec.NotifyStates) = ("", []);
        foreach (var program in programs)
        {
            if (program.IndexOf('=') is > 0 and var equals && program[0] != '/')
                (spec.NotifyStates ??= [])[program[..equals].ToLowerInvariant()] = program[(equals + 1)..];
            else
                spec.Notify = program;
        }
    }
}
