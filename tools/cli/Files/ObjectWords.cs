using OverlayNet.Contracts;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Files;

/// <summary>What a request for an object says, in the words of the command line; what has its initial value is left out.</summary>
internal static class ObjectWords
{
    public static List<Setting> Of(WantedObject wanted) => [.. wanted switch
    {
        { Network: { } network } => Of(network),
        { Service: { } service } => Of(service),
        { Vip: { } vip } => Of(vip),
        _ => [],
    }];

    private static IEnumerable<Setting> Of(NetworkCreateRequest network) => Given(
        One("subnet", network.Subnet),
        One("subnet6", network.Subnet6),
        One("ip-range", network.IpRange),
        One("gateway", network.Gateway),
        One("gateway6", network.Gateway6),
        Number("vni", network.Vni),
        Number("mtu", network.Mtu, 0),
        Switch("internal", network.Internal),
        Switch("encrypted", network.Encrypted),
        Switch("allow-overlap", network.AllowOverlap),
        Named("labels", network.Labels));

    private static IEnumerable<Setting> Of(ServiceCreateRequest service) => Given(
    [
        One("network", service.Network),
        Several("ports", service.Ports),
        Several("backends", service.Backends),
        One("export", service.Export),
        One("import", service.Import),
        One("failover", service.Failover),
        Word("endpoint-mode", service.EndpointMode),
        One("vip", service.Vip),
        One("vip6", service.Vip6),
        Several("aliases", service.Aliases),
        One("scheduler", service.Scheduler),
        Number("affinity", service.AffinitySeconds, 0),
        Word("balancer", service.Balancer),
        Word("publish-mode", service.PublishMode),
        Word("publish-policy", service.PublishPolicy),
        Number("drain", service.DrainSeconds),
        Number("slow-start", service.SlowStartSeconds, 0),
        .. Health(service.Health ?? []),
        One("lost-after", service.LostAfter),
        service.OnReturn is { } onReturn ? One("on-return", Text.Word(onReturn)) : null,
        One("stop-on-client-after", service.StopOnClientAfter),
        Switch("publish-not-ready", service.PublishNotReady ?? false),
        Named("labels", service.Labels),
    ]);

    private static IEnumerable<Setting> Of(VipCreateRequest vip) => Given(
        Several("addresses", vip.Addresses),
        Several("excluded-addresses", vip.Excluded),
        Number("vrid", vip.Vrid),
        One("interface", vip.Interface),
        Word("mode", vip.Mode),
        Several("priorities", vip.Priorities),
        Named("node-labels", vip.NodeLabels),
        One("sync-group", vip.SyncGroup),
        Switch("no-preempt", !vip.Preempt),
        Number("preempt-delay", vip.PreemptDelayMs, 0),
        Several("tracks", vip.Tracks),
        Several("notify", [.. vip.Notify is { Length: > 0 } always ? [always] : Array.Empty<string>(),
            .. (vip.NotifyStates ?? []).Select(entry => $"{entry.Key}={entry.Value}")]),
        One("script-user", vip.ScriptUser),
        One("service", vip.Service),
        One("network", vip.Network),
        Several("ports", vip.Ports),
        Several("routes", vip.Routes),
        Several("rules", vip.Rules),
        Word("profile", vip.Profile),
        vip.StoreLoss == default ? null : One("store-loss", vip.StoreLoss == StoreLoss.HoldAll ? "hold-all" : Text.Word(vip.StoreLoss)),
        Number("advert", vip.AdvertMs, 1000),
        Number("vrrp-version", vip.Version, 3),
        Switch("unicast", vip.Unicast),
        Several("partners", vip.Partners),
        One("auth-pass", vip.AuthPass),
        vip.MessageChecksum is true ? One("checksum", "message") : null,
        Number("startup-delay", vip.StartupDelayMs),
        Number("announce-every", vip.AnnounceMs),
        Switch("macvlan", vip.Macvlan),
        Named("labels", vip.Labels));

    /// <summary>A check is one text to the daemon's API, and several options to people.</summary>
    private static IEnumerable<Setting?> Health(List<string> words)
    {
        var options = new List<string>();
        foreach (var (word, place) in words.Select((word, place) => (word, place)))
        {
            var equals = word.IndexOf('=', StringComparison.Ordinal);
            if (place == 0)
                yield return One("health", word);
            else if (word[..equals] is "interval" or "timeout" or "failures" or "successes")
                yield return One($"health-{word[..equals]}", word[(equals + 1)..]);
            else
                options.Add(word);
        }
        yield return Several("health-options", options);
    }

    private static IEnumerable<Setting> Given(params IEnumerable<Setting?> settings) => settings.OfType<Setting>();

    private static Setting? One(string key, string? value) => value is { Length: > 0 } ? new Setting(key, value) : null;

    private static Setting? Number(string key, int? value, int? initial = null) =>
        value is { } number && number != initial ? new Setting(key, Text.Number(number)) : null;

    private static Setting? Switch(string key, bool value) => value ? new Setting(key, "true") : null;

    private static Setting? Word<T>(string key, T value) where T : struct, Enum =>
        EqualityComparer<T>.Default.Equals(value, default) ? null : new Setting(key, Text.Word(value));

    private static Setting? Several(string key, IReadOnlyList<string>? values) =>
        values is { Count: > 0 } ? new Setting(key, Several: values) : null;

    private static Setting? Named(string key, IReadOnlyDictionary<string, string>? values) =>
        values is { Count: > 0 } ? new Setting(key, Named: values) : null;
}
