using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Api;

/// <summary>The cluster as one description: read, compared and made.</summary>
internal static class ApplyRoutes
{
    public static IReadOnlyList<ApiRoute> All { get; } =
    [
        ClusterApi.Export.Answer(call => new ApplyRequest { Objects = WantedObjects.All(call.Current) }),
        ClusterApi.Apply.Answer(ApplyAsync),
    ];

    private static async Task<ApplyReport> ApplyAsync(ApiCall call, ApplyRequest request)
    {
        var report = await call.WarnOfSharedNamesAsync(
            () => ClusterFileApplier.RunAsync(call.Registry, request, call.By, new PortCheck(call).RefuseHeld, call.Aborted));
        var switched = report.Changes
            .Where(change => change is { Done: true, Before.Network.Encrypted: not true, After.Network.Encrypted: true })
            .Select(change => change.Name).ToHashSet();
        var encrypted = request.Objects.Where(wanted => wanted.Network?.Encrypted == true).Select(one => one.Network!.Name).ToHashSet();
        var networks = call.Current.Networks.Values.Where(network => switched.Contains(network.Name)
            || (!request.DryRun && call.Registry.Heartbeats.IsUnconfirmed(network) && encrypted.Contains(network.Name)));
        var errors = await Task.WhenAll(networks.Select(network => EncryptionSwitch.ConfirmAsync(call, network)));
        return report with { Stopped = report.Stopped ?? errors.FirstOrDefault(error => error is not null) };
    }
}
