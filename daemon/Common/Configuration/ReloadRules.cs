namespace OverlayNet.Daemon.Configuration;

internal enum ReloadEffect
{
    Applied,
    NeedsRestart,

    /// <summary>The setting is read only when a node becomes a member.</summary>
    None,
}

/// <summary>Which changed settings a reload applies. A setting that is not listed here needs a restart.</summary>
internal static class ReloadRules
{
    /// <summary>Each is read at every use, or <see cref="Hosting.ConfigurationReload"/> hands it to its user.</summary>
    public static IReadOnlyList<string> Live { get; } =
    [
        "log.level", "log.json", "dns.upstreams", "dns.resolvConf", "dns.domains", "host.networks", "firewall.inheritedForwarding",
        "metrics.listen", "consul.listen", "consul.tokenFile", "otlp.endpoint", "managers", "join.token", "join.tokenFile",
        "manager.deadAfter", "backup.interval", "backup.keep", "tunnel.address",
    ];

    public static ReloadEffect Of(string key, DaemonOptions running, DaemonOptions configured, bool isMember) => key switch
    {
        "state" or "socket" or "docker.plugin" => ReloadEffect.NeedsRestart,
        // Everything else starts with the membership.
        _ when !isMember => ReloadEffect.Applied,
        "node.dc" or "cluster.domain" => ReloadEffect.None,
        // Turning the API on or off also starts or stops its checks and its DNS zone.
        "consul.listen" when (running.ConsulListen is null) != (configured.ConsulListen is null) => ReloadEffect.NeedsRestart,
        // What stays on until the restart must stay protected until then.
        "consul.tokenFile" when running.ConsulListen is not null && configured.ConsulTokenFile is null
            && (configured.ConsulListen is null || KeepsScripts(running, configured)) => ReloadEffect.NeedsRestart,
        "consul.listen" when KeepsScripts(running, configured) => ReloadEffect.NeedsRestart,
        _ => Live.Contains(key) ? ReloadEffect.Applied : ReloadEffect.NeedsRestart,
    };

    private static bool KeepsScripts(DaemonOptions running, DaemonOptions configured) =>
        running.ConsulScriptChecks && !configured.ConsulScriptChecks;
}
