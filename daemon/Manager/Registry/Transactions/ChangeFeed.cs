using System.Buffers;
using System.Runtime.CompilerServices;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// What watchers are sent: each change is written once, as a line, for all of them. A watcher has only a position, so one that
/// is slow delays nobody; when it falls out of the kept revisions it gets a snapshot.
/// </summary>
/// <param name="stale">Whether the manager has lost its majority.</param>
/// <param name="confirm">Waits until everything acknowledged by any manager is here; false: it cannot be said, for want of a
/// majority.</param>
internal sealed class ChangeFeed(int revisions, Func<bool>? stale = null, Func<CancellationToken, Task<bool>>? confirm = null)
{
    private static readonly TimeSpan KeepaliveInterval = TimeSpan.FromSeconds(1);

    // If heartbeats stop, twice this can pass without a keepalive. Agents give up after 5 s.
    private static readonly TimeSpan HeartbeatWait = TimeSpan.FromSeconds(2);

    // A write to a watcher costs about 40 us however little it says. So each of very many waits a little after one, and then gets all that
    // has happened in one write: 0.4 s for 5,000 watchers.
    private const int FewWatchers = 500, MaxJoinedBytes = 64 << 10;
    private static readonly TimeSpan PausePerWatcher = TimeSpan.FromMicroseconds(80);

    private readonly RecentLog<(long Revision, ReadOnlyMemory<byte> Line, string? History)> _log = new(revisions);
    private readonly SharedSnapshot _shared = new();
    private Snapshot _newest = Snapshot.Empty;
    private volatile Keepalive? _keepalive;
    private int _watchers, _rewinds;

    /// <summary>Begins again: every watcher gets a snapshot, but for those that lack no more than what is recent.</summary>
    /// <param name="recent">What led to the snapshot, a message for each visible revision after <paramref name="since"/>.</param>
    public void Start(Snapshot snapshot, long since, IEnumerable<WatchMessage> recent)
    {
        Volatile.Write(ref _newest, snapshot);
        _log.Start(since);
        foreach (var message in recent)
            _log.Append(message.Revision, (message.Revision, Line(message), message.History));
    }

    /// <summary>Ends every open watch. The store may have gone back, so each watcher's position must be checked again.</summary>
    public void Disconnect() => Interlocked.Increment(ref _rewinds);

    public void Add(WatchMessage message, Snapshot after)
    {
        Volatile.Write(ref _newest, after);
        _log.Append(message.Revision, (message.Revision, Line(message), message.History));
    }

    public void Signal() => _log.Signal();

    /// <summary>Whether the kept revisions show that this one was another change, or none.</summary>
    public bool Excludes(long revision, string digest) => _log.Read(revision, out _) is { } kept
        && (kept is not [var first, ..] || first.Revision != revision || Timelines.DigestOf(first.History) != digest);

    /// <summary>Lines of the watch stream, without end; each ends with a line feed. A long one comes in pieces.</summary>
    /// <param name="have">The revision the watcher has; null: none, so a snapshot first.</param>
    /// <param name="incarnation">The incarnation that <paramref name="have"/> is of.</param>
    /// <param name="isPartial">The watcher's copy may lack objects, so it gets a snapshot that is at least as new.</param>
    /// <param name="pending">Of an agent, which sends heartbeats; null for other watchers.</param>
    /// <param name="last">Gives the last revision that the watcher may see, which ends the stream; or null while there is none.</param>
    public async IAsyncEnumerable<ReadOnlyMemory<byte>> ReadAsync(long? have, long incarnation, TimeProvider time,
        [EnumeratorCancellation] CancellationToken cancel, bool isPartial = false, PendingKeepalive? pending = null,
        Func<long?>? last = null)
    {
        Interlocked.Increment(ref _watchers);
        try
        {
            var rewinds = Volatile.Read(ref _rewinds);
            await foreach (var piece in PiecesAsync(have, incarnation, isPartial, pending, last, time, cancel))
            {
                if (Volatile.Read(ref _rewinds) != rewinds)
                    yield break;
                if (!piece.IsEmpty)
                    yield return piece;
            }
        }
        finally
        {
            Interlocked.Decrement(ref _watchers);
        }
    }

    private async IAsyncEnumerable<ReadOnlyMemory<byte>> PiecesAsync(long? have, long incarnation, bool isPartial,
        PendingKeepalive? pending, Func<long?>? last, TimeProvider time, [EnumeratorCancellation] CancellationToken cancel)
    {
        var next = have + 1;
        var isUpToDate = confirm is null;
        while (true)
        {
            cancel.ThrowIfCancellationRequested();
            var newest = Volatile.Read(ref _newest);
            if (!isUpToDate && incarnation == newest.Incarnation && next > newest.Revision + 1)
            {
                // It comes from a manager that is further on. Thrown back to what is known here, it would see what is gone by.
                isUpToDate = await confirm!(cancel);
                // An agent's copy has changes that the registry has lost. It is judged when the agent asks again.
                if (isUpToDate && pending is not null && next > Volatile.Read(ref _newest).Revision + 1)
                    yield break;
                if (isUpToDate)
                    continue;
                yield return Line(new WatchMessage { Incarnation = incarnation, Revision = newest.Revision, Stale = true });
                _log.Read(newest.Revision + 1, out var news);
                await HappensAsync(news, KeepaliveInterval, time, cancel);
                continue;
            }
            // Of another incarnation, or ahead of everything there is (then what it has is not ours): start over.
            var startsOver = incarnation != newest.Incarnation || next > newest.Revision + 1;
            if (next is null || startsOver || isPartial)
            {
                // One that another watcher was just sent is as good: what has happened since follows.
                var oldest = Math.Max(newest.Revision - (revisions / 2), startsOver ? 0 : next - 1 ?? 0);
                var (revision, pieces) = await _shared.OfAsync(newest, oldest, cancel);
                if (revision > last?.Invoke())
                    yield break;
                (next, incarnation, isPartial) = (revision + 1, newest.Incarnation, false);
                foreach (var piece in pieces)
                    yield return piece;
                continue;
            }
            var lines = _log.Read(next.Value, out var more);
            if (lines is null)
            {
                next = null;
                continue;
            }
            if (last?.Invoke() is { } end)
            {
                foreach (var entry in lines.TakeWhile(entry => entry.Revision <= end))
                    yield return entry.Line;
                yield break;
            }
            if (_watchers > FewWatchers && lines.Sum(entry => (long)entry.Line.Length) is > 0 and <= MaxJoinedBytes and var length)
            {
                var joined = new ArrayBufferWriter<byte>((int)length);
                lines.ForEach(entry => joined.Write(entry.Line.Span));
                next = lines[^1].Revision + 1;
                yield return joined.WrittenMemory;
                // Never so long that the watcher would miss its keepalives.
                await Task.Delay(TimeSpan.FromTicks(Math.Min(PausePerWatcher.Ticks * _watchers, KeepaliveInterval.Ticks)), time, cancel);
                continue;
            }
            foreach (var (at, line, _) in lines)
            {
                next = at + 1;
                yield return line;
            }
            if (lines.Count > 0)
                continue;
            var (carrier, sent) = (_watchers > FewWatchers ? pending : null, (Incarnation: incarnation, Revision: next.Value - 1));
            carrier?.Offer(() => KeepaliveAt(sent.Incarnation, sent.Revision));
            var hasChanged = await HappensAsync(more, carrier is null ? KeepaliveInterval : HeartbeatWait + carrier.Pause, time, cancel);
            // An empty piece still lets the caller end the stream.
            yield return carrier?.Withdraw() == true || hasChanged ? default : KeepaliveAt(sent.Incarnation, sent.Revision);
        }
    }

    /// <summary>Idle watchers all get the same line.</summary>
    private byte[] KeepaliveAt(long incarnation, long revision)
    {
        var key = (incarnation, revision, IsStale: stale?.Invoke() == true);
        if (_keepalive is not { } last || last.Key != key)
            _keepalive = last = new(key, Line(new() { Incarnation = incarnation, Revision = revision, Stale = key.IsStale ? true : null }));
        return last.Line;
    }

    private static async Task<bool> HappensAsync(Task more, TimeSpan timeout, TimeProvider time, CancellationToken cancel)
    {
        // Not by a time-out's exception, which would cost more than the keepalive itself.
        using var over = CancellationTokenSource.CreateLinkedTokenSource(cancel);
        await Task.WhenAny(more, Task.Delay(timeout, time, over.Token));
        over.Cancel();
        cancel.ThrowIfCancellationRequested();
        return more.IsCompleted;
    }

    private static byte[] Line(WatchMessage message)
    {
        var json = JsonSerializer.SerializeToUtf8Bytes(message, OverlayNetJson.Default.WatchMessage);
        Array.Resize(ref json, json.Length + 1);
        json[^1] = (byte)'\n';
        return json;
    }

    private sealed record Keepalive((long, long, bool) Key, byte[] Line);
}
