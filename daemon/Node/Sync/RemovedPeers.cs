using System.Text.Json.Serialization;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;

namespace OverlayNet.Daemon.Sync;

/// <param name="SecretHashes">One for each peering, the oldest first.</param>
internal sealed record StoredRemovals(int Format, List<string> SecretHashes);

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, RespectNullableAnnotations = true,
    RespectRequiredConstructorParameters = true)]
[JsonSerializable(typeof(StoredRemovals))]
internal sealed partial class RemovedPeersJson : JsonSerializerContext;

/// <summary>
/// The peerings whose removal this node has seen. A rollback or a restore on a new host loses the managers' own record of them. That a
/// node's copy lacks a peer proves nothing, because an earlier rollback may have lost it.
/// </summary>
internal sealed class RemovedPeers(string stateDirectory)
{
    public const string FileName = "removed-peers.json";
    private const int Format = 1, MaxRemembered = 1000;
    private readonly StateFile<StoredRemovals> _file =
        new(Path.Combine(stateDirectory, FileName), RemovedPeersJson.Default.StoredRemovals, IfDamaged.Ignore, IfDiskRefuses.Continue)
        { Format = (Format, stored => stored.Format) };

    private List<string>? _hashes;

    private List<string> Hashes => _hashes ??= _file.Read()?.SecretHashes ?? [];

    /// <summary>Call it before <paramref name="next"/> is saved, so that a crash in between loses no removal.</summary>
    public void Observe(Snapshot known, Snapshot next)
    {
        if (known.Incarnation != next.Incarnation || ReferenceEquals(known.Peers, next.Peers))
            return;
        var ended = known.Peers.Values.Select(peer => peer.SecretHash).Except(next.Peers.Values.Select(peer => peer.SecretHash)).ToList();
        if (ended.Count == 0)
            return;
        _hashes = [.. Hashes.Union(ended).TakeLast(MaxRemembered)];
        _file.Write(new(Format, _hashes));
    }

    /// <summary>The removed peerings that a replaced registry has again, unless their cluster has become a peer again since.</summary>
    public List<string> BackIn(Snapshot known, Snapshot next) =>
        [.. next.Peers.Values.Where(peer => !known.Peers.ContainsKey(peer.Id)).Select(peer => peer.SecretHash).Intersect(Hashes)];
}
