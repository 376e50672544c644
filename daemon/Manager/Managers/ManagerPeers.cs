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
/// delays nobody: each has a time limit of its own. Two managers that cannot reach each other get each other's heartbeats through a third.
/// Otherwise each would declare the other's nodes down, and undo what the other writes.
/// </summary>
/// <param name="heard">Takes heartbeats, and whether they were relayed.</param>
internal sealed class ManagerPeers(Func<Snapshot> registry, Func<ManagerReport> own, Action<IEnumerable<NodeBeat>, bool> heard,
    HttpClient http, TimeProvider time)
{
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(1), CallTimeout = TimeSpan.FromSeconds(1.5);

    // Early enough for relayed heartbeats to arrive before their nodes' backends are withdrawn.
    private static readonly TimeSpan MissedAfter = TimeSpan.FromSeconds(1.2);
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
        var mine = own();
        Store(report, mine.NodeId);
        return WithRelay(mine);
    }

    public Loop Watch(string nodeId) => new("managers", Period, stop => ExchangeWithOthersAsync(nodeId, stop)) { IsFixedRate = true };

    /// <summary>Exchanges reports with every manager but this one, and waits until each has answered or timed out.</summary>
    public Task ExchangeWithOthersAsync(string nodeId, CancellationToken cancel)
    {
        var report = new Lazy<byte[]>(() => JsonSerializer.SerializeToUtf8Bytes(WithRelay(own()), ManagersJson.Default.ManagerReport));
        return Task.WhenAll(registry().Managers.Where(node => node.Id != nodeId).Select(node =>
            ExchangeAsync(node, nodeId, report.Value, cancel)));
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

    private void Store(ManagerReport report, string ownId)
    {
        _reports[report.NodeId] = (time.GetTimestamp(), report);
        heard(report.Beats, false);
        foreach (var (manager, beats) in report.Relayed ?? new Dictionary<string, List<NodeBeat>>())
        {
            if (manager != ownId && IsMissed(manager))
                heard(beats, true);
        }
    }

    /// <summary>Only first-hand heartbeats are relayed. Each hop makes one look newer, so it must never come back.</summary>
    private ManagerReport WithRelay(ManagerReport mine)
    {
        var unheard = registry().Managers.Select(node => node.Id).Where(id => id != mine.NodeId && IsMissed(id)).ToList();
        var relayed = new Dictionary<string, List<NodeBeat>>();
        foreach (var id in Reports.SelectMany(report => report.Unheard ?? []))
        {
            if (Last(id) is var (report, age) && age < Fresh)
                relayed[id] = [.. report.Beats.Select(beat => beat with { AgeMs = beat.AgeMs + age.TotalMilliseconds })];
        }
        return mine with { Unheard = unheard.Count > 0 ? unheard : null, Relayed = relayed.Count > 0 ? relayed : null };
    }

    private bool IsMissed(string nodeId) => !(Last(nodeId)?.Age < MissedAfter);

    private async Task ExchangeOnceAsync(Node node, CancellationToken cancel)
    {
        try
        {
            var mine = WithRelay(own());
            await ExchangeAsync(node, mine.NodeId, JsonSerializer.SerializeToUtf8Bytes(mine, ManagersJson.Default.ManagerReport), cancel);
        }
        finally
        {
            _exchanging.TryRemove(node.Id, out _);
        }
    }

    private async Task ExchangeAsync(Node node, string ownId, byte[] report, CancellationToken cancel)
    {
        using var timeout = cancel.WithTimeout(CallTimeout, time);
        try
        {
            using var content = JsonBody.Of(report);
            using var response = await http.PostAsync(HostPort.Of(node).ToUri(ManagersApi.Exchange.Target), content, timeout.Token);
            if (!response.IsSuccessStatusCode)
                return;
            var answer = JsonSerializer.Deserialize(await response.Content.ReadAsByteArrayAsync(timeout.Token),
                ManagersJson.Default.ManagerReport)!;
            Store(answer, ownId);
        }
        catch (Exception e) when (e is HttpRequestException or OperationCanceledException or JsonException or IOException)
        {
            // Its silence is what counts; it shows in the age of its last report.
        }
    }
}
