using System.Text.Json.Serialization;
using OverlayNet.Contracts;
using OverlayNet.Daemon.StateFiles;

namespace OverlayNet.Daemon.Policy;

/// <param name="Networks">By id.</param>
internal sealed record StoredFlows(int Format, Dictionary<string, NodeFlows> Networks);

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, RespectNullableAnnotations = true,
    RespectRequiredConstructorParameters = true, DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull)]
[JsonSerializable(typeof(StoredFlows))]
internal sealed partial class FlowLogJson : JsonSerializerContext;

/// <summary>The flows that this node has recorded, in bounded space and across restarts. Not thread-safe.</summary>
internal sealed class FlowLog
{
    public const string FileName = "policy-flows.json";

    /// <summary>For each network, and again for its refused flows, so that a port scan displaces none of the others.</summary>
    public const int MaxFlows = 4096;

    private const int Format = 1;
    private static readonly TimeSpan MaxAge = TimeSpan.FromDays(90), SaveInterval = TimeSpan.FromHours(1);
    private readonly StateFile<StoredFlows> _file;
    private readonly Dictionary<string, NodeFlows> _networks;
    private readonly TimeProvider _time;
    private bool _hasNews;
    private long _savedAt;

    public FlowLog(string stateDirectory, TimeProvider time)
    {
        _file = new(Path.Combine(stateDirectory, FileName), FlowLogJson.Default.StoredFlows, IfDamaged.SetAside, IfDiskRefuses.Continue)
        { Format = (Format, stored => stored.Format), Time = time };
        (_networks, _time, _savedAt) = (_file.Read()?.Networks ?? [], time, time.GetTimestamp());
    }

    public NodeFlows Of(string networkId) => _networks.GetValueOrDefault(networkId) ?? new([], 0);

    /// <param name="overflowAtUnixMs">When the kernel last lacked room for a flow; 0: not lately.</param>
    public void Add(string networkId, IEnumerable<RecordedFlow> flows, long overflowAtUnixMs = 0)
    {
        var (before, now) = (Of(networkId), _time.GetUtcNow());
        var oldest = (now - MaxAge).ToUnixTimeMilliseconds();
        var all = before.Flows.Concat(flows).GroupBy(flow => flow.Key(), (_, same) => same.Aggregate((one, other) => one.Merge(other)))
            .Where(flow => flow.LastSeenUnixMs >= oldest).ToList();
        var kept = all.GroupBy(flow => flow.Denied).SelectMany(kind => kind.OrderByDescending(flow => flow.LastSeenUnixMs).Take(MaxFlows));
        var overflow = Enumerable.Max([before.OverflowAtUnixMs, overflowAtUnixMs]);
        var after = new NodeFlows([.. kept], overflow < oldest ? 0 : overflow);
        _networks[networkId] = after.Flows.Count < all.Count ? after with { OverflowAtUnixMs = now.ToUnixTimeMilliseconds() } : after;
        _hasNews |= all.Count != before.Flows.Count || (overflow > 0 && before.OverflowAtUnixMs == 0);
    }

    /// <summary>Writes the file if it lacks a flow. Times alone are written once an hour.</summary>
    /// <param name="exists">Whether a network still does.</param>
    public void Save(Func<string, bool> exists)
    {
        foreach (var removed in _networks.Keys.Where(id => !exists(id)).ToList())
            _hasNews |= _networks.Remove(removed);
        if (_hasNews || (_networks.Count > 0 && _time.GetElapsedTime(_savedAt) >= SaveInterval))
            (_hasNews, _savedAt) = (_file.Write(new(Format, _networks)) is not null, _time.GetTimestamp());
    }
}
