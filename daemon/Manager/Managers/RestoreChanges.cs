using System.Text.Json;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Managers;

/// <summary>Describes how a backup differs from the present registry. Pure.</summary>
internal static class RestoreChanges
{
    public static string OfDiscardedCopies(IEnumerable<DivergenceReport> reports) =>
        $"the copy on {Names.Some([.. reports.Select(report => report.Node).Distinct()])} is discarded, revocations included; " +
        "'overlaynet status' there names its file";

    /// <param name="backup">With what the restore keeps from the present registry.</param>
    public static IEnumerable<string> OfObjects(Snapshot present, Snapshot backup) =>
    [
        .. Of(Kinds.Network, "network", present, backup,
            network => !present.EndpointsOf(network).Any() ? "is removed"
                : !backup.Named(Kinds.Network, network.Name).Any() ? "is kept for its running containers"
                : "is kept for its running containers; the backup has another network of that name, with its own services, " +
                    "published ports and floating VIPs, and the older of the two gets a suffix"),
        .. Of(Kinds.Service, "service", present, backup, service =>
            backup.Named(Kinds.Service, service.Name, service.NetworkId).Any()
            ? "its containers join the backup's service of that name, with the backup's ports and settings"
            : present.EndpointsOf(service).Any()
            ? "is kept for its running containers, but without published ports, external backends, exports or an exec check"
            : "is removed"),
        .. Of(Kinds.Vip, "floating VIP", present, backup, _ => "is removed"),
        .. (from vip in present.Vips.Values
            from rule in (vip.Egress ?? []).Except(backup.Vips.GetValueOrDefault(vip.Id)?.Egress ?? [])
            select $"the egress rule '{rule.Spec(present.Networks.GetValueOrDefault(rule.NetworkId)?.Name ?? rule.NetworkId)}' of " +
                $"floating VIP {vip.Name} is removed, so its traffic may leave from the nodes' addresses").Order(StringComparer.Ordinal),
    ];

    /// <summary>A host that is not in the cluster knows nothing to merge with.</summary>
    public static IEnumerable<string> OfNewHost(Snapshot backup) =>
    [
        "the members are those in the backup, even if they were removed since: " +
            string.Join(", ", backup.Nodes.Values.Select(node => node.Name).Order(StringComparer.Ordinal)),
        "nodes that were promoted or demoted after the backup return to their earlier role",
        "nodes that joined after the backup keep exchanging traffic, and 'overlaynet status' lists them; " +
            "each gets back in with 'overlaynet join', without 'leave'",
        .. backup.Networks.Values.Where(network => network.Encrypted).Select(network => network.Name).Order(StringComparer.Ordinal)
            .Select(name => $"network {name} is encrypted; if that was turned off after the backup, " +
                "newer nodes cannot use it until they are back in"),
        .. backup.Networks.Values.Where(network => network.Policy is not null).Select(network => network.Name).Order(StringComparer.Ordinal)
            .Select(name => $"network {name} has the policy in the backup, until a node reports a newer one that is enforced"),
        .. backup.ValidCatalogTokens.Select(token => token.Name).Order(StringComparer.Ordinal)
            .Select(name => $"catalog token {name} is valid, even if it was revoked after the backup"),
    ];

    public static IEnumerable<string> OfTokens(TokensRecord now, TokensRecord then)
    {
        if (now.Worker.Generation != then.Worker.Generation)
            yield return "the worker token was rotated after the backup; the old one stays revoked";
        if (now.Manager.Generation != then.Manager.Generation)
            yield return "the manager token was rotated after the backup; the old one stays revoked";
        foreach (var token in (then.Further ?? []).ExceptBy((now.Further ?? []).Select(one => one.Id), one => one.Id))
            yield return $"token {token.Id} was revoked or has expired since the backup, and stays revoked";
    }

    /// <summary>Revocations that the backup has, and that a rollback took from the present registry.</summary>
    public static IEnumerable<string> OfLostRevocations(TokensRecord restored, TokensRecord present)
    {
        if (restored.Worker.Generation != present.Worker.Generation)
            yield return "the backup has a newer worker token; the present one is revoked";
        if (restored.Manager.Generation != present.Manager.Generation)
            yield return "the backup has a newer manager token; the present one is revoked";
        foreach (var token in (present.Further ?? []).ExceptBy((restored.Further ?? []).Select(one => one.Id), one => one.Id))
            yield return $"token {token.Id} is revoked in the backup, and stops working";
    }

    /// <param name="fate">What happens to an object that the backup lacks.</param>
    private static IEnumerable<string> Of<T>(ObjectKind<T> kind, string noun, Snapshot present, Snapshot backup, Func<T, string> fate)
        where T : class
    {
        var (now, then) = (present.All(kind), backup.All(kind));
        foreach (var (id, value) in now.SetItems(then).OrderBy(entry => kind.NameOf!(entry.Value), StringComparer.Ordinal))
        {
            var name = $"{noun} {kind.NameOf!(value)}";
            if (!then.ContainsKey(id))
                yield return $"{name} is not in the backup, and {fate(value)}";
            else if (!now.TryGetValue(id, out var current))
                yield return $"{name} is created from the backup";
            else if (JsonSerializer.Serialize(current, kind.Json) != JsonSerializer.Serialize(value, kind.Json))
                yield return $"{name} returns to its settings in the backup";
        }
    }
}
