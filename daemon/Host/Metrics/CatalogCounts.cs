using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Metrics;

/// <summary>Containers counted by state, and backends by service. Cached between scrapes until the snapshot or the routes change.</summary>
internal sealed class CatalogCounts(Snapshot snapshot, IPeerRoutes routes)
{
    private readonly WeakReference<Snapshot> _of = new(snapshot);
    private readonly IPeerRoutes _routes = routes;

    public Dictionary<EndpointState, int> Containers { get; } =
        snapshot.Endpoints.Values.Where(endpoint => endpoint.Kind == EndpointKind.Container).CountBy(one => one.State).ToDictionary();

    public IReadOnlyList<(Service Service, int Total, int Healthy, bool Panic)> Services { get; } =
    [
        .. snapshot.Services.Values.OrderBy(service => service.Id, StringComparer.Ordinal)
            .Select(service => snapshot.BackendsOf(service, routes)).Select(all => (all.Service, all.Total, all.Healthy, all.InPanic)),
    ];

    public bool IsOf(Snapshot current, IPeerRoutes currentRoutes) =>
        _of.TryGetTarget(out var counted) && counted == current && ReferenceEquals(_routes, currentRoutes);
}
