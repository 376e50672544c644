using System.CommandLine;
using System.CommandLine.Help;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Help;

internal sealed record HelpGroup<T>(string Title, IReadOnlyList<T> Members);

/// <summary>Commands and options by task, the common ones first. What no group names comes last, under "Other".</summary>
internal static class HelpGroups
{
    /// <summary>A command with more options than this has them in groups.</summary>
    public const int MaxUngroupedOptions = 10;

    private static readonly (string Title, string Names)[] Commands =
    [
        ("Network and Service", "compose network service endpoint floating-vip policy egress dns catalog-token"),
        ("Cluster", "init join leave node token ca tunnel firewall peer cluster config"),
        ("Troubleshooting", "status doctor trace events top capture ui bundle"),
        ("File", "apply export import"),
        ("Recovery", "backup restore recover converge"),
        ("Container", "attach detach run cni netavark"),
    ];

    private static readonly (string Title, string Flags) Health =
        ("Health Check", "--health --health-interval --health-timeout --health-failures --health-successes --health-option");

    private static readonly (string Title, string Flags)[] Attachment =
    [
        ("Common", "--network --netns --pid --service --name --resolv-conf"),
        ("Endpoint", "--ip --ip6 --mac --interface --alias --weight --group --label"),
        Health,
    ];

    /// <summary>By the first word of the command. A list's <c>-add</c> and <c>-rm</c> follow it.</summary>
    private static readonly Dictionary<string, (string Title, string Flags)[]> Options = new()
    {
        ["network"] =
        [
            ("Common", "--subnet --subnet6 --encrypted --internal --multicast --label"),
            ("Address", "--ip-range --gateway --gateway6 --allow-overlap"),
            ("Policy", "--allow --ingress --egress"),
            ("VXLAN", "--mtu --vni"),
        ],
        ["service"] =
        [
            ("Common", "--network --port --alias --label"),
            Health,
            ("Deployment", "--replicas --node --serve-starting"),
            ("Publishing", "--allow-from --publish-mode --publish-policy --keep-client-address"),
            ("Load Balancing", "--backend --scheduler --affinity --prefer-local --drain --slow-start --all-ports --balancer"),
            ("Address and DNS", "--vip --vip6 --endpoint-mode --all-addresses --publish-not-ready"),
            ("Catalog", "--unlisted --catalog-name"),
            ("Peering", "--export --import --failover"),
            ("Outage", "--lost-after --on-return --stop-on-client-after"),
        ],
        ["floating-vip"] =
        [
            ("Common", "--address --vrid --interface --priority --service --network --port --label"),
            ("Failover", "--mode --profile --store-loss --track --no-preempt --preempt --preempt-delay --equal-priorities --node-label " +
                "--sync-group --startup-delay"),
            ("Program", "--on-takeover --notify --notify-script --script-user"),
            ("Address and Route", "--node-interface --excluded-address --egress --route --rule --macvlan --no-accept --announce-every"),
            ("VRRP", "--unicast --no-unicast --partner --advert --vrrp-version --auth-pass --checksum --no-link-local"),
        ],
        ["attach"] = Attachment,
        ["run"] = Attachment,
        ["capture"] =
        [
            ("Target", "--service --endpoint --network --node --vip --filter --without-api --wait"),
            ("Limit", "--duration --count --snap"),
            ("Remote Node", "--on --node-limit"),
            ("File and Output", "--write --read --file-size --files --quiet --state"),
        ],
    };

    /// <returns>One group without a title, except for the program itself.</returns>
    public static List<HelpGroup<Command>> CommandsOf(Command command)
    {
        var commands = command.Subcommands.Where(verb => !verb.Hidden).ToList();
        return Group(commands, command is RootCommand ? Commands : [], name => commands.Where(verb => verb.Name == name));
    }

    /// <summary>A command's own options.</summary>
    public static List<HelpGroup<Option>> OptionsOf(Command command)
    {
        var options = command.Options.Where(option => option is { Hidden: false, Recursive: false }).ToList();
        var groups = options.Count > MaxUngroupedOptions ? Options.GetValueOrDefault(ParseComplaint.PathOf(command).Split(' ')[1]) : null;
        return Group(options, groups ?? [],
            flag => options.Where(option => option.Name == flag || option.Name == $"{flag}-add" || option.Name == $"{flag}-rm"));
    }

    /// <summary>The options that a command has from its parents, or passes on to its verbs.</summary>
    public static IEnumerable<Option> InheritedBy(Command command) =>
        command.Options.Where(option => option is { Hidden: false, Recursive: true })
            .Concat(command.Parents.OfType<Command>().SelectMany(InheritedBy))
            .Where(option => option.Name != Shell.PeerFlag || command is not CliCommand { IsLocalOnly: true })
            .OrderBy(option => option is HelpOption);

    private static List<HelpGroup<T>> Group<T>(List<T> all, (string Title, string Names)[] table, Func<string, IEnumerable<T>> find)
    {
        var groups = table.Select(row => new HelpGroup<T>(row.Title, [.. row.Names.Split(' ').SelectMany(find)])).ToList();
        groups.Add(new(table.Length > 0 ? "Other" : "", [.. all.Except(groups.SelectMany(group => group.Members))]));
        return groups.FindAll(group => group.Members.Count > 0);
    }
}
