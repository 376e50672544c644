using System.Collections.Concurrent;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Managers;

/// <summary>
/// What managers tell each other, once a second and all at once: how they are, and whose heartbeats they hear. A slow or dead one
/// delays nobody: each has a time limit of its own.
/// </summary>
internal sealed class ManagerPeers(Func<Snapshot> registry, Func<ManagerReport> own, Action<IEnumerable<NodeBeat>> heard, HttpClient http,
    TimeProvider time)
{
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(1), CallTimeout = TimeSpan.FromSeconds(1.5);
    private readonly ConcurrentDictionary<string, (long At, ManagerReport Report)> _reports = new();
    private readonly ConcurrentDictionary<string, byte> _exchanging = new();

    /// <summary>How long a manager's word counts.</summary>
    public static readonly TimeSpan Fresh = TimeSpan.FromSeconds(4);

    /// <summary>The other managers' last words that still count.</summary>
    public IEnumerable<ManagerReport> Reports => _reports.Values.Where(r => time.GetElapsedTime(r.At) < Fresh).Select(r => r.Report);

    public (ManagerReport Report, TimeSpan Age)? Last(string nodeId) =>
        _reports.TryGetValue(nodeId, out var report) ? (report.Report, time.GetElapsedTime(report.At)) : null;

    /// <summary>Takes another manager's report and answers with this one's.</summary>
    public ManagerReport Take(ManagerReport report)
    {
        // A backup that someone restored on a test host has a manager's id and a later generation, but must not replace this store.
        if (report.Address?.Equals(registry().Nodes.GetValueOrDefault(report.NodeId)?.Address) == false)
            return own();
        _reports[report.NodeId] = (time.GetTimestamp(), report);
        heard(report.Beats);
        return own();
    }

    public Loop Watch(string nodeId) => new("managers", Period, stop => ExchangeWithOthersAsync(nodeId, stop)) { IsFixedRate = true };

    /// <summary>Exchanges reports with every manager but this one, and waits until each has answered or timed out.</summary>
    public Task ExchangeWithOthersAsync(string nodeId, CancellationToken cancel)
    {
        var report = new Lazy<byte[]>(() => JsonSerializer.SerializeToUtf8Bytes(own(), ManagersJson.Default.ManagerReport));
        return Task.WhenAll(registry().Managers.Where(node => node.Id != nodeId).Select(node => ExchangeAsync(node, report.Value, cancel)));
    }

    /// <summary>Starts an extra exchange with each manager that answers and has none under way, to learn its newest heartbeats.</summary>
    public void ExchangeSoon(CancellationToken cancel)
    {
        var nodes = registry().Nodes;
        foreach (var other in Reports)
        {
            if (nodes.TryGetValue(other.NodeId, out var node) && _exchanging.TryAdd(node.Id, 0))
                Supervisor.Begin("managers", node.Name, () => ExchangeOnceAsync(node, cancel));
        }
    }

    private async Task ExchangeOnceAsync(Node node, CancellationToken cancel)
    {
        try
        {
            await ExchangeAsync(node, JsonSerializer.SerializeToUtf8Bytes(own(), ManagersJson.Default.ManagerReport), cancel);
        }
        finally
        {
            _exchanging.TryRemove(node.Id, out _);
        }
    }

    private async Task ExchangeAsync(Node node, byte[] report, CancellationToken cancel)
    {
        using var timeout = cancel.WithTimeout(CallTimeout);
        try
        {
            using var content = JsonBody.Of(report);
            using var response = await http.PostAsync(HostPort.Of(node).ToUri(ManagersApi.Exchange.Target), content, timeout.Token);
            if (!response.IsSuccessStatusCode)
                return;
            var answer = JsonSerializer.Deserialize(await response.Content.ReadAsByteArrayAsync(timeout.Token),
                ManagersJson.Default.ManagerReport)!;
            _reports[answer.NodeId] = (time.GetTimestamp(), answer);
            heard(answer.Beats);
        }
        catch (Exception e) when (e is HttpRequestException or OperationCanceledException or JsonException or IOException)
        {
            // Its silence is what counts; it shows in the age of its last report.
        }
    }
}
