using System.Collections.Concurrent;
using System.Net;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Daemons that have asked for a session which another had: since when, and from where. Kept in memory only.</summary>
internal sealed class SessionClaims(TimeProvider time)
{
    /// <summary>A copy asks with each heartbeat; who has not asked for so long is gone.</summary>
    private static readonly TimeSpan Fresh = TimeSpan.FromSeconds(10);
    private readonly ConcurrentDictionary<string, Claim> _claims = new();

    /// <summary>By node. Of several copies the last one that asked.</summary>
    private sealed record Claim(string Session, long First, long Last, string From, bool IsCopy);

    /// <summary>Since a daemon asked first.</summary>
    public TimeSpan Asking(string nodeId, NodeSession said) =>
        _claims.TryGetValue(nodeId, out var claim) && claim.Session == said.Id ? time.GetElapsedTime(claim.First) : TimeSpan.Zero;

    /// <returns>Whether it is the first time that this daemon is called a copy.</returns>
    public bool Refuse(string nodeId, NodeSession said, string from, bool isCopy)
    {
        var now = time.GetTimestamp();
        var before = _claims.GetValueOrDefault(nodeId);
        var isSame = before?.Session == said.Id;
        _claims[nodeId] = new Claim(said.Id, isSame ? before!.First : now, now, from, isCopy);
        return isCopy && !(isSame && before!.IsCopy);
    }

    /// <summary>Where a copy of a node is; null: none asks.</summary>
    public string? CopyAt(string nodeId) =>
        _claims.TryGetValue(nodeId, out var claim) && claim.IsCopy && time.GetElapsedTime(claim.Last) < Fresh ? claim.From : null;
}
