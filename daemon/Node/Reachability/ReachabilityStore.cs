using System.Collections.Immutable;
using System.Text.Json.Serialization;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Reachability;

/// <summary>
/// Holds this node's one <see cref="ReachabilityTable"/>, of which each prober updates its part. What decides about traffic is kept in a
/// file, so that a restarted daemon does not use a broken path until it has probed it again. Thread-safe.
/// </summary>
internal sealed class ReachabilityStore
{
    public const string FileName = "reachability.json";

    private readonly Lock _lock = new();
    private readonly ChangeSignal _changed = new();
    private readonly StateFile<StoredReachability> _file;
    private volatile ReachabilityTable _table;

    public ReachabilityStore(string stateDirectory)
    {
        _file = new(Path.Combine(stateDirectory, FileName), ReachabilityJson.Default.StoredReachability, IfDamaged.Ignore,
            IfDiskRefuses.Continue)
        { Format = (StoredReachability.KnownFormat, stored => stored.Format) };
        _table = _file.Read(stored => new ReachabilityTable
        {
            BrokenPaths = stored.Paths.OfType<StoredPath>()
                .ToImmutableDictionary(path => new NodePath(path.NodeId, path.Encrypted), path => path.State),
            YieldedVips = stored.YieldedVips.ToImmutableDictionary(),
        }) ?? ReachabilityTable.Empty;
    }

    public ReachabilityTable Table => _table;

    /// <summary>Completes at the next change of <see cref="Table"/>.</summary>
    public Task Changed => _changed.Next;

    public void Update(Func<ReachabilityTable, ReachabilityTable> change)
    {
        lock (_lock)
        {
            var (before, after) = (_table, change(_table));
            if (after == before)
                return;
            _table = after;
            _changed.Set();
            if (before with { BrokenPaths = after.BrokenPaths, YieldedVips = after.YieldedVips } != before)
                Save(after);
        }
    }

    private void Save(ReachabilityTable table) => _file.Write(new(StoredReachability.KnownFormat,
        [.. table.BrokenPaths.Select(path => new StoredPath(path.Key.NodeId, path.Key.Encrypted, path.Value))], new(table.YieldedVips)));
}

internal sealed record StoredPath(string NodeId, bool Encrypted, PathState State);

internal sealed record StoredReachability(int Format, List<StoredPath> Paths, Dictionary<string, YieldReason> YieldedVips)
{
    public const int KnownFormat = 1;
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, RespectNullableAnnotations = true,
    RespectRequiredConstructorParameters = true, UseStringEnumConverter = true)]
[JsonSerializable(typeof(StoredReachability))]
internal sealed partial class ReachabilityJson : JsonSerializerContext;
