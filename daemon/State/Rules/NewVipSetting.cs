using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>A setting of floating VIPs that a daemon of the release before this one would go without.</summary>
/// <param name="Name">As the documentation calls it.</param>
/// <param name="Field">Of requests and of stored VIPs.</param>
/// <param name="Value">As a refusal shows it; empty: not at all.</param>
internal sealed record NewVipSetting(string Name, string Option, string Field, Func<FloatingVip, bool> Uses,
    Func<FloatingVip, string> Value)
{
    public NewCapability Capability => new($"{Name} ({Option})", $"remove the floating VIP, and create it without {Option.Split(' ')[0]}")
    {
        Since = Feature switch
        {
            NewCapabilities.VipSettingsFeature => EarlierReleases.V02,
            NewCapabilities.VipMigrationFeature => EarlierReleases.V03,
            _ => null,
        },
        UsedBy = snapshot => snapshot.Vips.Values.Where(Uses).Select(vip => $"vip {vip.Name}").Order(StringComparer.Ordinal),
        Stores = [.. Stores ?? [$"{nameof(FloatingVip)}.{Field}"]],
    };

    /// <summary>Where it is no field of its own.</summary>
    public IReadOnlyList<string>? Stores { get; init; }

    /// <summary>Among <see cref="Node.Features"/> of the nodes that know the setting.</summary>
    public string Feature { get; init; } = NewCapabilities.VipSettingsFeature;

    public static IReadOnlyList<NewVipSetting> All { get; } =
    [
        new("VRRP routers outside the cluster", "--partner", "partners", vip => vip.Partners.Count > 0,
            vip => string.Join(", ", vip.Partners)),
        new("VRRP passwords", "--auth-pass", "authPass", vip => vip.AuthPass is not null, _ => ""),
        new("VRRP checksums without the IP pseudo-header",
            "--checksum message", "messageChecksum", vip => vip.MessageChecksum, _ => "true"),
        new("Floating VIP addresses excluded from VRRP advertisements", "--excluded-address", "excluded", vip => vip.Excluded.Count > 0,
            vip => string.Join(", ", vip.Excluded)),
        new("Routes that move with a floating VIP", "--route", "routes", vip => vip.Routes.Count > 0, vip => string.Join(" ", vip.Routes)),
        new("Routing rules that move with a floating VIP",
            "--rule", "rules", vip => vip.Rules.Count > 0, vip => string.Join(" ", vip.Rules)),
        new("Notify programs for a single VRRP state", "--notify STATE=PATH", "notifyStates", vip => vip.NotifyStates.Count > 0,
            vip => string.Join(", ", vip.NotifyStates.Keys)),
        new("A user account for track and notify scripts",
            "--script-user", "scriptUser", vip => vip.ScriptUser is not null, vip => vip.ScriptUser!),
        new("Tracked files", "--track file:PATH", "tracks", vip => vip.Tracks.Any(track => track.Kind == VipTrackKind.File),
            vip => $"file:{vip.Tracks.First(track => track.Kind == VipTrackKind.File).Target}")
        {
            Stores = ["VipTrack.kind=file"],
        },
        new("A different floating VIP interface per node", "--node-interface", "nodeInterfaces", vip => vip.NodeInterfaces is not null,
            vip => string.Join(", ", vip.NodeInterfaces!.Values))
        {
            Feature = NewCapabilities.VipMigrationFeature,
        },
        new("Tracks with keepalived's semantics", "--track with these settings", "tracks", vip => vip.Tracks.Any(IsNew),
            vip => vip.Tracks.First(IsNew).Spec())
        {
            Feature = NewCapabilities.VipMigrationFeature,
            Stores =
            [
                "VipTrack.kind=command", "VipTrack.kind=cmdline", "VipTrack.reverse", "VipTrack.node", "VipTrack.user", "VipTrack.optional",
                "VipTrack.secure", "VipTrack.quorum", "VipTrack.quorumMax", "VipTrack.forkDelayMs", "VipTrack.terminateDelayMs",
                "VipTrack.match", "VipTrack.default",
            ],
        },
        new("Notify scripts with keepalived's arguments", "--notify-script", "notifyScripts", vip => vip.NotifyScripts is not null,
            vip => vip.NotifyScripts![0].Spec())
        {
            Feature = NewCapabilities.VipMigrationFeature,
        },
        new("IPv6 floating VIPs without a link-local address", "--no-link-local", "noLinkLocal", vip => vip.NoLinkLocal, _ => "true")
        {
            Feature = NewCapabilities.VipMigrationFeature,
        },
        new("Floating VIPs on which the host does not answer", "--no-accept", "noAccept", vip => vip.NoAccept, _ => "true")
        {
            Feature = NewCapabilities.VipMigrationFeature,
        },
        new("Takeover programs", "--on-takeover", "onTakeover", vip => vip.OnTakeover is not null, vip => vip.OnTakeover!)
        {
            Feature = NewCapabilities.VipMigrationFeature,
        },
        new("Fixed egress addresses", "--egress", "egress", vip => vip.Egress is not null, vip => vip.Egress![0].To)
        {
            Feature = EgressRule.Feature,
        },
    ];

    /// <summary>Stored fields of floating VIPs that the release before this one may ignore.</summary>
    public static IReadOnlyList<string> Harmless { get; } =
        ["FloatingVip.announceMs", "FloatingVip.converted", "FloatingVip.equalPriorities", "FloatingVip.givenUp",
            "FloatingVip.startupDelayMs", "VipTrack.timeoutMs"];

    private static bool IsNew(VipTrack track) => track is not
    {
        Kind: not (VipTrackKind.Command or VipTrackKind.Cmdline), Reverse: false, Node: null, Quorum: null, QuorumMax: null, ForkDelayMs: 0,
        TerminateDelayMs: 0, Default: null,
    };
}
