using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Managers;

/// <summary>One of the histories that the operator can choose instead of the registry's.</summary>
/// <param name="Reports">Of the nodes that have it.</param>
/// <param name="Source">The one of them that has shown it; null: none does.</param>
/// <param name="Difference">That history comes first, and the registry second.</param>
internal sealed record OtherHistory(IReadOnlyList<DivergenceReport> Reports, DivergenceReport? Source, ConfigurationDifference? Difference,
    bool HasOtherSecrets);

/// <param name="Store">Null: it is a node's copy.</param>
internal sealed record FetchedCopy(Snapshot Registry, BackupFile? Store);

/// <summary>Fetches the diverged copies from their nodes, to compare them with the registry or to take one.</summary>
internal sealed class DivergedCopies(string nodeId, IManagersNode own, INodeTransport transport, TimeProvider time)
{
    private const int MaxHistories = 3, MaxSources = 3;
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(1), FetchTimeout = TimeSpan.FromSeconds(20);
    private volatile Dictionary<string, FetchedCopy> _fetched = [];
    private volatile string? _ownSecrets;

    /// <summary>Keeps the copies at hand that <see cref="Histories"/> compares.</summary>
    public Loop Watch(ClusterRegistry registry) => Loop.Every("diverged copies", Period, async stop =>
    {
        var fetched = new Dictionary<string, FetchedCopy>();
        foreach (var reports in Groups(registry).Take(MaxHistories))
        {
            // A store also has the revocations of tokens, so it takes the place of a node's copy.
            foreach (var report in reports.Where(one => !IsSilent(registry, one))
                .OrderByDescending(one => (one.Copy.IsStore, _fetched.ContainsKey(KeyOf(one)))).Take(MaxSources))
            {
                if ((_fetched.GetValueOrDefault(KeyOf(report)) ?? await TryFetchAsync(report, stop)) is not { } copy)
                    continue;
                fetched[KeyOf(report)] = copy;
                break;
            }
        }
        if (fetched.Values.Any(copy => copy.Store is not null))
            _ownSecrets = await TryReadSecretsAsync(registry, stop) ?? _ownSecrets;
        _fetched = fetched;
    });

    /// <summary>The most advanced comes first.</summary>
    public IEnumerable<OtherHistory> Histories(ClusterRegistry registry) =>
        from reports in Groups(registry)
        let source = reports.Find(report => _fetched.ContainsKey(KeyOf(report)))
        let copy = source is null ? null : _fetched.GetValueOrDefault(KeyOf(source))
        select new OtherHistory(reports, source, copy is null ? null : ClusterConfiguration.Compare(copy.Registry, registry.Current),
            source is { Copy.IsStore: true } && source.Copy.Secrets != _ownSecrets);

    /// <exception cref="RegistryException">503: the node does not show it.</exception>
    public async Task<FetchedCopy> FetchAsync(DivergenceReport report, CancellationToken cancel)
    {
        using var timeout = cancel.WithTimeout(FetchTimeout, time);
        try
        {
            var copy = report.NodeId == nodeId && !report.Copy.IsStore
                ? new(own.Committed, null) : await DownloadAsync(report, timeout.Token);
            // Another node may have the address by now.
            return ClusterConfiguration.DigestOf(copy.Registry) == report.Copy.Configuration ? copy
                : throw new InvalidDataException("it is not the copy that the node has reported");
        }
        catch (Exception e) when (e is HttpRequestException or IOException or JsonException or InvalidDataException
            || (e is OperationCanceledException && !cancel.IsCancellationRequested))
        {
            throw Refuse.Unavailable($"cannot fetch the copy of node {report.Node} from {report.Address}: {e.Reason()}",
                "start the daemon on that node, and upgrade it if it runs an earlier release");
        }
    }

    private static IEnumerable<List<DivergenceReport>> Groups(ClusterRegistry registry) =>
        registry.Divergence.Reports.GroupBy(report => report.Copy.Configuration, (_, same) => same.ToList());

    private static string KeyOf(DivergenceReport report) => $"{report.NodeId} {report.Copy.Digest}";

    private static bool IsSilent(ClusterRegistry registry, DivergenceReport report) => report.Copy.Configuration is null
        || (registry.Current.Nodes.GetValueOrDefault(report.NodeId) is { Unadmitted: false } && !report.Copy.IsStore
            && registry.Heartbeats.Silence(report.NodeId) > FetchTimeout);

    private static async Task<string?> TryReadSecretsAsync(ClusterRegistry registry, CancellationToken cancel)
    {
        try
        {
            return (await registry.Divergence.DescribeAsync(cancel)).Secrets;
        }
        catch (RegistryException)
        {
            // Without a majority, 'status' lists no choice.
            return null;
        }
    }

    private async Task<FetchedCopy?> TryFetchAsync(DivergenceReport report, CancellationToken cancel)
    {
        try
        {
            return await FetchAsync(report, cancel);
        }
        catch (RegistryException)
        {
            // 'status' says that the copy is not available.
            return null;
        }
    }

    private async Task<FetchedCopy> DownloadAsync(DivergenceReport report, CancellationToken cancel)
    {
        using var http = new HttpClient(report.Copy.IsStore ? transport.ToManagers() : transport.ToMembers());
        ApiOperation route = report.Copy.IsStore ? NodeToNodeApi.DivergedStore : NodeToNodeApi.DivergedCopy;
        var body = await http.GetByteArrayAsync($"https://{report.Address}{route.Target}", cancel);
        if (!report.Copy.IsStore)
            return new(Snapshot.From(JsonSerializer.Deserialize(body, OverlayNetJson.Default.RegistrySnapshot)!), null);
        var store = new BackupReader(new MemoryStream(body), $"the store of {report.Node}").Read();
        return new(store.Try(), store);
    }
}
