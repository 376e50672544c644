using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;

namespace OverlayNet.Tools.Files;

/// <summary>A group that a rule names need not exist yet, but a misspelt one would silently have no effect.</summary>
internal static class EmptyGroups
{
    public static void Warn(TextWriter warnings, RegistrySnapshot snapshot, Network network, IEnumerable<string> names)
    {
        var parties = PolicyParties.Of(snapshot, network);
        foreach (var group in names.Select(name => name.Split('/')[0].ToLowerInvariant()).Where(PolicyNames.IsGroup)
            .Except(parties.Containers.SelectMany(one => one.Party.Names))
            .Except(parties.Services.Select(one => PolicyNames.GroupFor(one.Service.Name))))
            warnings.WriteLine($"overlaynet: warning: nothing is in the group '{group}' now; " +
                "rules name services and groups, not host names");
    }

    /// <summary>The same for the egress rules of these floating VIPs.</summary>
    public static async Task WarnAsync(TextWriter warnings, ApiClient api, List<string> vips, CancellationToken cancellation)
    {
        if (vips is [])
            return;
        var snapshot = await api.CallAsync(ClusterApi.Snapshot, cancellation);
        var rules = snapshot.Vips.Where(vip => vips.Contains(vip.Name)).SelectMany(vip => vip.Egress ?? [])
            .ToLookup(rule => rule.NetworkId, rule => rule.From);
        foreach (var network in snapshot.Networks.Where(network => rules.Contains(network.Id)))
            Warn(warnings, snapshot, network, rules[network.Id]);
    }

    /// <summary>The same after a file has been applied.</summary>
    public static Task WarnAsync(TextWriter warnings, ApiClient api, ApplyRequest request, CancellationToken cancellation) =>
        WarnAsync(warnings, api,
            [.. request.Objects.Where(item => item.Vip?.Egress is [_, ..]).Select(item => item.Vip!.Name)], cancellation);
}
