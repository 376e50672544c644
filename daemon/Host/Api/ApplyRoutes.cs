using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using static OverlayNet.Contracts.OverlayNetJson;

namespace OverlayNet.Daemon.Api;

/// <summary>The cluster as one description: read, compared and made.</summary>
internal static class ApplyRoutes
{
    /// <summary>Some tens of thousands of objects.</summary>
    private static readonly int MaxBytes = InputLimit.RequestBytes.Max;

    public static IReadOnlyList<ApiRoute> All { get; } =
    [
        new("GET", "/v1/export", Access.Read, "Export networks, services and floating VIPs in the format of POST /v1/apply",
            call => call.AnswerAsync(new ApplyRequest { Objects = WantedObjects.All(call.Current) }, Default.ApplyRequest), null,
            Default.ApplyRequest),
        new("POST", "/v1/apply", Access.Manage,
            "Apply a declarative cluster configuration, or preview it with dryRun; if validation fails, nothing is changed", ApplyAsync,
            Default.ApplyRequest, Default.ApplyReport),
    ];

    private static async Task ApplyAsync(ApiCall call)
    {
        var request = await call.BodyAsync(Default.ApplyRequest, strict: true, MaxBytes);
        var report = await ClusterFileApplier.RunAsync(call.Registry, request, call.By, new PortCheck(call).RefuseHeld, call.Aborted);
        var switched = report.Changes
            .Where(change => change is { Done: true, Before.Network.Encrypted: not true, After.Network.Encrypted: true })
            .Select(change => change.Name).ToHashSet();
        var encrypted = request.Objects.Where(wanted => wanted.Network?.Encrypted == true).Select(one => one.Network!.Name).ToHashSet();
        var networks = call.Current.Networks.Values.Where(network => switched.Contains(network.Name)
            || (!request.DryRun && call.Registry.Heartbeats.IsUnconfirmed(network) && encrypted.Contains(network.Name)));
        var errors = await Task.WhenAll(networks.Select(network => EncryptionSwitch.ConfirmAsync(call, network)));
        report = report with { Stopped = report.Stopped ?? errors.FirstOrDefault(error => error is not null) };
        await call.AnswerAsync(report, Default.ApplyReport);
    }
}
