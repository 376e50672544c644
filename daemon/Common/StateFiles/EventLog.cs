using System.Runtime.CompilerServices;
using System.Text;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.StateFiles;

/// <summary>
/// What happened, for people to read later: numbered events, one JSON line each, in a file of the state directory that is
/// renamed to <c>.1</c> when it is full. Safe for concurrent use.
/// </summary>
/// <remarks>
/// A thread of its own writes: a disk that hangs or is full holds up nobody. What it does not take is kept and tried again; a crash
/// may lose the newest. Anyone can cause refusals, so they never make a file full: each file takes a quota of them, and the rest goes to
/// an overflow log with its own rotation.
/// </remarks>
public sealed class EventLog : IDisposable
{
    public const string FileName = "events.ndjson";

    /// <summary>Who wrote what to the registry, and what was refused to whom.</summary>
    public const string AuditFileName = "audit.ndjson", AuditKind = "audit";

    private readonly string _path;
    private readonly long _maxBytes;
    private readonly TimeProvider _time;
    private static readonly TimeSpan Retry = TimeSpan.FromSeconds(1), StopTimeout = TimeSpan.FromSeconds(2);

    /// <summary>Events that wait for the disk; beyond that the oldest are dropped, which shows as a gap in the numbers.</summary>
    private const int MaxWaiting = 10_000;
    private readonly Lock _lock = new(), _fileLock = new();
    private readonly Queue<ClusterEvent> _waiting = new();
    private readonly LoopThread _thread = new("events");
    private FileStream _file;
    private readonly ChangeSignal _appended = new();
    private long _sequence;

    // Refusals that the current file has, and those that were meant for it, whether queued, written or over the quota.
    private long _refusedBytes, _refusedBytesOffered;

    // Null in an overflow log.
    private readonly Lazy<EventLog>? _overflow;

    private EventLog(string path, string node, long maxBytes, TimeProvider time, bool isOverflow = false)
    {
        _path = path;
        Node = node;
        _maxBytes = maxBytes;
        _time = time;
        _sequence = Math.Max(LastSequence(Older), LastSequence(path));
        if (!isOverflow)
        {
            _overflow = new(() => new(Path.ChangeExtension(path, ".refused.ndjson"), Node, maxBytes, time, isOverflow: true));
            _refusedBytesOffered = _refusedBytes = Lines(path).Where(IsRefusal).Sum(refusal => (long)LineOf(refusal).Length);
        }
        _file = OpenToAppend(path);
        DropTornLine();
        _thread.Start(Write);
    }

    /// <summary>The state directory that it is in.</summary>
    public string StateDirectory => Path.GetDirectoryName(_path)!;

    /// <summary>The name of this node, in every event.</summary>
    public string Node { get; set; }

    private string Older => _path + ".1";

    /// <param name="maxBytes">Two files of this size are kept, each with an eighth more for refusals.</param>
    public static EventLog Open(string stateDirectory, string node, TimeProvider? time = null, long maxBytes = 8 << 20,
        string fileName = FileName) =>
            new(Path.Combine(stateDirectory, fileName), node, maxBytes, time ?? TimeProvider.System);

    public ClusterEvent Append(string kind, string action, string name, string message = "", long revision = 0)
    {
        var recorded = new ClusterEvent
        {
            Sequence = 0,
            Time = _time.GetUtcNow(),
            Node = Node,
            Kind = kind,
            Action = action,
            Object = name,
            Message = message,
            Revision = revision,
        };
        var isOverQuota = IsRefusal(recorded) && Interlocked.Add(ref _refusedBytesOffered, LineOf(recorded).Length) > _maxBytes / 8;
        return (isOverQuota ? _overflow!.Value : this).Enqueue(recorded);
    }

    /// <summary><see cref="Append"/>, for code that only writes events.</summary>
    public EventLogger Logger => (kind, action, name, message, revision) => Append(kind, action, name, message, revision);

    private ClusterEvent Enqueue(ClusterEvent unnumbered)
    {
        lock (_lock)
        {
            var recorded = unnumbered with { Sequence = ++_sequence };
            _waiting.Enqueue(recorded);
            if (_waiting.Count > MaxWaiting)
                _waiting.Dequeue();
            _thread.Wake();
            _appended.Set();
            return recorded;
        }
    }

    /// <summary>The number of the newest event; 0: none yet.</summary>
    public long Last
    {
        get
        {
            lock (_lock)
                return _sequence;
        }
    }

    /// <summary>Kept events after a number, oldest first.</summary>
    public IReadOnlyList<ClusterEvent> Since(long sequence) => Read(e => e.Sequence > sequence);

    /// <summary>Kept events from a time on, oldest first.</summary>
    public IReadOnlyList<ClusterEvent> Since(DateTimeOffset time) => Read(e => e.Time >= time);

    /// <summary>Kept events after a number, then those to come.</summary>
    public async IAsyncEnumerable<ClusterEvent> FollowAsync(long sequence, [EnumeratorCancellation] CancellationToken cancel)
    {
        while (true)
        {
            var appended = _appended.Next;
            foreach (var recorded in Since(sequence))
            {
                sequence = recorded.Sequence;
                yield return recorded;
            }
            await appended.WaitAsync(cancel);
        }
    }

    /// <summary>Writes what waits, as far as the disk takes it.</summary>
    public void Dispose()
    {
        if (_overflow is { IsValueCreated: true })
            _overflow.Value.Dispose();
        // A disk that hangs must not hold up the daemon's end.
        if (!_thread.Stop(StopTimeout))
            return;
        _file.Dispose();
    }

    /// <summary>Reads a state directory's events without a running daemon.</summary>
    public static IReadOnlyList<ClusterEvent> ReadFrom(string stateDirectory)
    {
        var path = Path.Combine(stateDirectory, FileName);
        return [.. Lines(path + ".1"), .. Lines(path)];
    }

    private List<ClusterEvent> Read(Func<ClusterEvent, bool> wanted)
    {
        lock (_fileLock)
        {
            var written = Lines(Older).Concat(Lines(_path)).ToList();
            lock (_lock)
                return [.. written.Concat(_waiting.Where(e => written.Count == 0 || e.Sequence > written[^1].Sequence)).Where(wanted)];
        }
    }

    private void Write()
    {
        while (true)
        {
            ClusterEvent? next;
            lock (_lock)
                _waiting.TryPeek(out next);
            if (next is null)
            {
                if (_thread.IsStopping)
                    return;
                _thread.Wait(Timeout.InfiniteTimeSpan);
                continue;
            }
            if (!TryWrite(next))
            {
                if (_thread.IsStopping)
                    return;
                _thread.Wait(Retry);
                continue;
            }
            lock (_lock)
            {
                // It may have been dropped meanwhile.
                if (_waiting.TryPeek(out var first) && first.Sequence == next.Sequence)
                    _waiting.Dequeue();
            }
        }
    }

    private bool TryWrite(ClusterEvent recorded)
    {
        lock (_fileLock)
        {
            var before = _file.Length;
            try
            {
                var line = LineOf(recorded);
                _file.Write(line);
                _file.Flush();
                if (IsRefusal(recorded))
                    _refusedBytes += line.Length;
                if (_file.Length - _refusedBytes >= _maxBytes)
                    Rotate();
                return true;
            }
            catch (IOException)
            {
                // Half a line would be taken for a crash's; full disks are told of by those who cannot work without one.
                _file.SetLength(before);
                _file.Position = before;
                return false;
            }
        }
    }

    /// <summary>An audit entry begins with its HTTP status.</summary>
    private bool IsRefusal(ClusterEvent entry) => _overflow is not null
        && (entry.Kind == AuditKind ? entry.Message is ['4' or '5', ..] : entry.Action.EndsWith("-refused", StringComparison.Ordinal));

    private static byte[] LineOf(ClusterEvent entry) =>
        [.. JsonSerializer.SerializeToUtf8Bytes(entry, OverlayNetJson.Default.ClusterEvent), (byte)'\n'];

    private static IEnumerable<ClusterEvent> Lines(string path)
    {
        if (!File.Exists(path))
            yield break;
        using var reader = new StreamReader(new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite), Encoding.UTF8);
        while (reader.ReadLine() is { } line)
        {
            if (Parse(line) is { } recorded)
                yield return recorded;
        }
    }

    /// <summary>A line that a crash cut off is no event.</summary>
    private static ClusterEvent? Parse(string line)
    {
        try
        {
            return JsonSerializer.Deserialize(line, OverlayNetJson.Default.ClusterEvent);
        }
        catch (JsonException)
        {
            return null;
        }
    }

    private static long LastSequence(string path) => Lines(path).LastOrDefault()?.Sequence ?? 0;

    private static FileStream OpenToAppend(string path) => new(path, new FileStreamOptions
    {
        Mode = FileMode.OpenOrCreate,
        Access = FileAccess.ReadWrite,
        Share = FileShare.ReadWrite,
        BufferSize = 0,
        UnixCreateMode = FileOps.Private,
    });

    private void DropTornLine()
    {
        var end = _file.Length;
        while (end > 0)
        {
            _file.Position = end - 1;
            if (_file.ReadByte() == '\n')
                break;
            end--;
        }
        _file.SetLength(end);
        _file.Position = end;
    }

    private void Rotate()
    {
        _file.Dispose();
        try
        {
            FileOps.Rename(_path, Older);
            Volatile.Write(ref _refusedBytesOffered, _refusedBytes = 0);
        }
        finally
        {
            // One that cannot be renamed is written on.
            _file = OpenToAppend(_path);
            _file.Position = _file.Length;
        }
    }
}
