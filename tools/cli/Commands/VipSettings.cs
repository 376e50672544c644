using System.CommandLine;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary>Options of <c>vip create</c> that <c>vip update</c> changes while the VIP stays where it is.</summary>
/// <param name="update">An empty text alone takes labels away.</param>
internal sealed class VipSettings(Shell shell, bool update = false)
{
    public Option<string[]> Addresses { get; } = Inputs.Texts(
        "--address",
        "IPv4 or IPv6 address of the floating VIP, with the prefix length of its " +
            $"subnet.{(update ? " " + HelpText.ListDefault(update) : "")}", "ADDRESS/PREFIX");

    public Option<string[]> Excluded { get; } = Inputs.Texts("--excluded-address",
        "Additional IPv4 or IPv6 address that moves with the floating VIP but is not listed in VRRP advertisements. " +
            $"{HelpText.ListDefault(update)}", "ADDRESS/PREFIX");

    public Option<string[]> Routes { get; } = Inputs.Texts("--route",
        "Route to install on the node that holds the floating VIP. Append any of ,via=ADDRESS ,interface=NAME ,source=ADDRESS ,table=N " +
            $",metric=N. Without interface=, the route uses the floating VIP's interface. {HelpText.ListDefault(update)}", "PREFIX");

    public Option<string[]> Rules { get; } = Inputs.Texts("--rule",
        "Policy routing rule to install on the node that holds the floating VIP: from:PREFIX,table=N or to:PREFIX,table=N. Append " +
            $",priority=N for a rule priority other than 1000. {HelpText.ListDefault(update)}", "RULE");

    public Option<string[]> Priorities { get; } = Inputs.Texts(
        "--priority",
        "VRRP priority (1-254, highest wins) of one node (NODE=N) or of all other nodes (N). If only NODE=N values are given, other " +
            $"nodes cannot hold the floating VIP. {HelpText.ListDefault(update, $"{Defaults.Vip.Priority} for all nodes")}", "[NODE=]N");

    public Option<string[]> NodeLabels { get; } = Inputs.Labels("--node-label",
        $"Allow only nodes with this label to hold the floating VIP. {HelpText.ListDefault(update, "all nodes")}", update);

    public Option<int?> Advert { get; } = Inputs.Number(
        "--advert", 10, 255000,
        $"VRRP advertisement interval, in milliseconds (a multiple of 10). {HelpText.Default(update, Defaults.Vip.AdvertMs)}", "MS");

    public Option<int?> Version { get; } = Inputs.Number("--vrrp-version", 2, 3,
        $"VRRP protocol version. {HelpText.Default(update, Defaults.Vip.Version)}", "N");

    public Option<bool> Unicast { get; } = new("--unicast")
    {
        Description = "Send VRRP advertisements to the other nodes by unicast instead of multicast (IPv4).",
    };

    public Option<string[]> Partners { get; } = Inputs.Texts(
        "--partner",
        "Address of a VRRP router outside the cluster, such as keepalived, that shares the floating VIP over unicast. Only for --mode " +
            $"vrrp. {HelpText.ListDefault(update)}", "ADDRESS");

    public Option<string?> Password { get; } = Inputs.Text(
        "--auth-pass",
        "VRRPv2 password (keepalived's auth_pass), sent in clear text. Only for --mode vrrp with --vrrp-version 2. " +
            $"{HelpText.Default(update, "no authentication")}", "TEXT");

    public Option<string?> Checksum { get; } = Inputs.Word(
        "--checksum",
        "Whether the VRRPv3 checksum over IPv4 includes the IP pseudo-header, as in keepalived, or covers only the VRRP message. " +
            $"{HelpText.Default(update, "pseudo-header")}", "pseudo-header", "message");

    public Option<int?> StartupDelay { get; } = Inputs.Number("--startup-delay", 0, 3_600_000,
        "Time after startup during which a node does not take over the floating VIP, in milliseconds. Only for --mode vrrp. " +
            $"{HelpText.Default(update, Defaults.Vip.StartupDelayMs)}", "MS");

    public Option<int?> Announce { get; } =
        Inputs.Number("--announce-every", 0, 3_600_000,
            "Interval between repeated gratuitous ARP and neighbour advertisements, in milliseconds (at least 1000); 0 sends them only " +
                $"after a change. {HelpText.Default(update, Defaults.Vip.AnnounceMs)}", "MS");

    public Option<bool> NoPreempt { get; } = new("--no-preempt")
    {
        Description = "Disable preemption: the current holder keeps the floating VIP when a node with a higher priority comes back.",
    };

    public Option<int?> PreemptDelay { get; } = Inputs.Number("--preempt-delay", 0, 3_600_000,
        "Time that a node with a higher priority waits before it takes over the floating VIP, in milliseconds. " +
            $"{HelpText.Default(update, Defaults.Vip.PreemptDelayMs)}", "MS");

    public Option<string[]> Tracks { get; } = Inputs.Texts("--track",
        "Condition that a node must meet to hold the floating VIP: interface:NAME, process:NAME, script:PATH, route:PREFIX or file:PATH. " +
            "Append ,weight=N to adjust the node's priority instead of disqualifying the node; ,interval=MS (milliseconds, " +
            $"{Defaults.Track.IntervalMs} if omitted) and ,timeout=MS to time a script; ,rise=N and ,fall=N for the consecutive results " +
            $"needed ({Defaults.Track.Rise} if omitted). {HelpText.ListDefault(update)}", "KIND:TARGET");

    public Option<string[]> Notify { get; } =
        Inputs.Texts("--notify",
            "Program to run on every state change of the floating VIP, or with STATE= only on entering that state. The program receives " +
                $"the arguments NAME STATE PRIORITY EPOCH (the lease number). {HelpText.Default(update, "none")}", "[STATE=]PATH");

    public Option<string?> ScriptUser { get; } = Inputs.Text(
        "--script-user", $"User that runs the --track scripts and --notify programs. {HelpText.Default(update, "root")}", "NAME");

    public Option<string?> Service { get; } = Objects.ReferenceOption("--service",
        $"Load-balance connections to the floating VIP across this service's backends. Requires --port. {HelpText.Default(update, "none")}",
        ServiceCommands.ListPath, shell);

    public Option<string?> Network { get; } = Objects.ReferenceOption(
        "--network",
        "Network of the --service, needed only if the service's name is ambiguous. Default: search all networks.",
        NetworkCommands.ListPath, shell);

    public Option<string[]> Ports { get; } = Inputs.Ports(
        "Port on the floating VIP to forward to --service: 80 forwards port 80, and 8080:80 forwards port 8080 to the service's port 80. " +
            $"PROTO is tcp (if omitted) or udp. {HelpText.ListDefault(update)}");

    public Option<string[]> Labels { get; } = Inputs.Labels("--label", $"Label to set. {HelpText.ListDefault(update)}", update);

    public void AddTo(Command command)
    {
        foreach (var option in (Option[])
                 [
                     Addresses, Excluded, Routes, Rules, Priorities, NodeLabels, Advert, Version, Unicast, Partners, Password, Checksum,
                     StartupDelay, Announce, NoPreempt, PreemptDelay, Tracks, Notify, ScriptUser,
                     Service, Network, Ports, Labels,
                 ])
            command.Options.Add(option);
    }

    /// <summary>What was given; null: nothing. One empty text is an empty list.</summary>
    public static List<string>? Given(ParseResult parsed, Option<string[]> option) => parsed.GetValue(option) switch
    {
        [""] => [],
        { Length: > 0 } values => [.. values],
        _ => null,
    };

    /// <summary>The program for every change; null: not given; empty: none.</summary>
    public string? NotifyAlways(ParseResult parsed) => parsed.GetValue(Notify)?.LastOrDefault(text => IsPath(text));

    /// <summary>The programs by state; null: not given.</summary>
    public Dictionary<string, string>? NotifyStates(ParseResult parsed)
    {
        var given = parsed.GetValue(Notify) ?? [];
        if (given is [""])
            return [];
        var states = new Dictionary<string, string>();
        foreach (var text in given.Where(text => !IsPath(text)))
            states[text[..text.IndexOf('=')].ToLowerInvariant()] = text[(text.IndexOf('=') + 1)..];
        return states.Count == 0 ? null : states;
    }

    // What is neither is left to the manager to refuse.
    private static bool IsPath(string text) => text.IndexOf('=') < 1 || text[0] == '/';

    /// <summary>Null: not given.</summary>
    public bool? MessageChecksum(ParseResult parsed) => parsed.GetValue(Checksum) is { } covered ? covered == "message" : null;
}
