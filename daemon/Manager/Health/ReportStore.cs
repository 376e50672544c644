using OverlayNet.Contracts;
using OverlayNet.Vip.Health;

namespace OverlayNet.Daemon.Health;

/// <summary>Each node's latest report and check results, timed by this manager's clock. In memory only; not thread-safe.</summary>
internal sealed class ReportStore(TimeProvider time)
{
    private static readonly TimeSpan MaxAge = TimeSpan.FromSeconds(90), MaxSampleAge = TimeSpan.FromSeconds(10);
    private readonly Dictionary<string, Entry> _nodes = [];

    public IEnumerable<string> NodeIds => _nodes.Keys;

    /// <summary>What the nodes have recently seen of their clients' connections.</summary>
    public IEnumerable<PassiveSample> Samples =>
        from node in _nodes
        where time.GetElapsedTime(node.Value.At) < MaxSampleAge
        from sign in node.Value.Latest.Signs
        select new PassiveSample(node.Key, sign.EndpointId, sign.Flows, sign.Troubled);

    public void Add(HealthReport report, bool isDirect)
    {
        var (now, results) = (time.GetTimestamp(), _nodes.GetValueOrDefault(report.NodeId)?.Results ?? []);
        if (report.Full)
            results.Clear();
        foreach (var result in report.Standings)
            results[result.EndpointId] = (result, now);
        _nodes[report.NodeId] = new Entry(report, now, isDirect, results);
    }

    public HealthReport? Latest(string nodeId) => _nodes.GetValueOrDefault(nodeId)?.Latest;

    public bool IsForwarded(string nodeId) => _nodes.GetValueOrDefault(nodeId) is { IsDirect: false };

    /// <summary>Most of the node's checks time out, so its results are ignored.</summary>
    public bool IsDistrusted(string nodeId) => Latest(nodeId) is { Distrusted: true };

    public bool IsReporting(string nodeId) => _nodes.TryGetValue(nodeId, out var node) && time.GetElapsedTime(node.At) < MaxAge;

    public IReadOnlyCollection<string> BackendsCheckedBy(string nodeId) =>
        _nodes.TryGetValue(nodeId, out var node) ? node.Results.Keys : [];

    /// <param name="since">A timestamp: what arrived before it does not count. Null: what has expired does not.</param>
    public CheckStanding? Result(string nodeId, string backendId, long? since = null) =>
        _nodes.TryGetValue(nodeId, out var node) && node.Results.TryGetValue(backendId, out var found)
            && (since is null ? time.GetElapsedTime(found.At) <= MaxAge : found.At >= since) ? found.Result : null;

    public IEnumerable<(string NodeId, CheckStanding Result)> ResultsFor(string backendId) =>
        _nodes.Where(node => node.Value.Results.ContainsKey(backendId)).Select(node => (node.Key, node.Value.Results[backendId].Result));

    public void ForgetResult(string nodeId, string backendId) => _nodes.GetValueOrDefault(nodeId)?.Results.Remove(backendId);

    public void ForgetResults(string nodeId) => _nodes.GetValueOrDefault(nodeId)?.Results.Clear();

    public void Remove(string nodeId) => _nodes.Remove(nodeId);

    private sealed record Entry(HealthReport Latest, long At, bool IsDirect, Dictionary<string, (CheckStanding Result, long At)> Results);
}
