using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Metrics;

/// <summary>A snapshot's endpoints counted by state and by service, in one walk. Kept from scrape to scrape until it changes.</summary>
internal sealed class CatalogCounts
{
    private readonly WeakReference<Snapshot> _of;

    public CatalogCounts(Snapshot snapshot)
    {
        _of = new(snapshot);
        var byService = new Dictionary<string, (int Servers, int Serving)>(snapshot.Services.Count);
        foreach (var (_, endpoint) in snapshot.Endpoints)
        {
            if (endpoint.Kind == EndpointKind.Container)
                Containers[(int)endpoint.State]++;
            foreach (var server in snapshot.ServersOf(endpoint))
                Count(server);
        }
        foreach (var server in snapshot.Externals)
            Count(server);
        Services = [.. snapshot.Services.Values.OrderBy(service => service.Id, StringComparer.Ordinal).Select(service =>
        {
            var (servers, serving) = byService.GetValueOrDefault(service.Id);
            return (service, servers, serving, serving < servers && PanicMode.On(snapshot, service));
        })];

        void Count(Endpoint server)
        {
            if (server.ServiceId is not { } id)
                return;
            var (servers, serving) = byService.GetValueOrDefault(id);
            byService[id] = (servers + 1, serving + (server.State is EndpointState.Healthy or EndpointState.Recovering ? 1 : 0));
        }
    }

    /// <summary>By <see cref="EndpointState"/>.</summary>
    public int[] Containers { get; } = new int[Enum.GetValues<EndpointState>().Length];

    public IReadOnlyList<(Service Service, int Servers, int Serving, bool Panic)> Services { get; }

    public bool IsOf(Snapshot snapshot) => _of.TryGetTarget(out var counted) && counted == snapshot;
}
