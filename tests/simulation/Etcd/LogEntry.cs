using System.Collections.Immutable;
using Google.Protobuf;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Daemon.Registry.Store.Etcd.Wire;

namespace OverlayNet.Simulation.Etcd;

/// <summary>A committed entry of a Raft log, with the state that it leads to. Immutable, so a disk snapshot is a reference.</summary>
internal sealed class LogEntry
{
    private static readonly Comparer<KeyValue> ByKey = Comparer<KeyValue>.Create((a, b) => a.Key.Span.SequenceCompareTo(b.Key.Span));

    // Makes the same entry after another one.
    private readonly Func<LogEntry, LogEntry> _apply = previous => previous;

    private LogEntry()
    {
    }

    private LogEntry(LogEntry previous, long term, Func<LogEntry, LogEntry> apply)
    {
        (Previous, Index, Term, _apply) = (previous, previous.Index + 1, term, apply);
        (Revision, Compacted, Keys) = (previous.Revision, previous.Compacted, previous.Keys);
        (Members, Removed) = (previous.Members, previous.Removed);
    }

    /// <summary>Every log begins with it.</summary>
    public static LogEntry Empty { get; } = new();

    public LogEntry? Previous { get; }
    public long Index { get; }
    public long Term { get; }
    public long Revision { get; private init; } = 1;
    public long Compacted { get; private init; }
    public ImmutableList<Member> Members { get; private init; } = [];

    /// <summary>The ids of former members.</summary>
    public ImmutableList<ulong> Removed { get; private init; } = [];
    public IReadOnlyList<Event> Events { get; private init; } = [];

    /// <summary>The entry that made this revision.</summary>
    public LogEntry LastChange => Back(entry => entry.Previous?.Revision != Revision);

    // In the order of their bytes.
    private KeyValue[] Keys { get; init; } = [];

    public LogEntry Next(long term) => new(this, term, other => other.Next(term));

    public LogEntry WithMembers(long term, ImmutableList<Member> members) => new(this, term, other => other.WithMembers(term, members))
    {
        Members = members,
        Removed = Removed.AddRange(Members.Select(member => member.ID).Except(members.Select(member => member.ID))),
    };

    public LogEntry Compact(long term, long revision) => new(this, term, other => other.Compact(term, revision)) { Compacted = revision };

    /// <summary>Whether this log has all of another.</summary>
    public bool Continues(LogEntry other) => Back(entry => entry.Index <= other.Index) == other;

    /// <summary>Whether Raft takes this log to have all of another. It compares only the term at the other's last index.</summary>
    public bool SeemsToContinue(LogEntry other) => Index >= other.Index && Back(entry => entry.Index <= other.Index).Term == other.Term;

    /// <summary>What a member has once it has applied the entries that come after its own.</summary>
    public LogEntry AppliedTo(LogEntry own)
    {
        var missing = new Stack<LogEntry>();
        for (var entry = this; entry.Index > own.Index; entry = entry.Previous!)
            missing.Push(entry);
        return missing.Aggregate(own, (previous, entry) => entry.Previous == previous ? entry : entry._apply(previous));
    }

    public bool Has(string key) => Find(ByteString.CopyFromUtf8($"{EtcdStore.DefaultPrefix}{EtcdStore.KeySpace}{key}")) is not null;

    /// <summary>The events from a revision on, the oldest first.</summary>
    public List<Event> EventsFrom(long revision)
    {
        var entries = new Stack<LogEntry>();
        for (var entry = this; entry is not null && entry.Revision >= revision; entry = entry.Previous)
            entries.Push(entry);
        return [.. entries.SelectMany(entry => entry.Events)];
    }

    public RangeResponse Range(RangeRequest request)
    {
        if (request.Revision > Revision || (request.Revision > 0 && request.Revision < Compacted))
            throw new GrpcException("fake", GrpcCode.OutOfRange,
                $"etcdserver: mvcc: required revision {(request.Revision > Revision ? "is a future revision" : "has been compacted")}",
                    true);
        var found = (request.Revision == 0 ? this : Back(entry => entry.Revision <= request.Revision))
            .Between(request.Key, request.RangeEnd);
        if (request is { SortTarget: RangeRequest.Types.SortTarget.Create, SortOrder: RangeRequest.Types.SortOrder.Descend })
            found = found.OrderByDescending(value => value.CreateRevision).ToArray();
        var count = request.Limit == 0 ? found.Count : Math.Min(found.Count, (int)request.Limit);
        return new RangeResponse { Kvs = { found[..count] }, More = count < found.Count, Count = found.Count };
    }

    /// <returns>The entry that the transaction appends, or this one if it only reads.</returns>
    public (LogEntry Entry, TxnResponse Answer) Transact(long term, TxnRequest request)
    {
        var events = new List<Event>();
        var answer = Evaluate(request, events);
        LogEntry Apply(LogEntry other) => other.Transact(term, request).Entry;
        if (events.Count == 0)
            return (request.Success.All(operation => operation.RequestRange is not null) ? this : new(this, term, Apply), answer);
        var keys = Keys.ToList();
        foreach (var change in events)
        {
            var at = keys.BinarySearch(change.Kv, ByKey);
            if (at >= 0)
                keys.RemoveAt(at);
            if (change.Type == Event.Types.EventType.Put)
                keys.Insert(at >= 0 ? at : ~at, change.Kv);
        }
        return (new LogEntry(this, term, Apply) { Revision = Revision + 1, Keys = [.. keys], Events = events }, answer);
    }

    private TxnResponse Evaluate(TxnRequest request, List<Event> events)
    {
        var answer = new TxnResponse { Succeeded = request.Compare.All(Holds) };
        foreach (var operation in answer.Succeeded ? request.Success : request.Failure)
        {
            if (operation.RequestPut is { } put)
            {
                var created = Find(put.Key)?.CreateRevision ?? Revision + 1;
                events.Add(new Event
                {
                    Kv = new()
                    {
                        Key = put.Key,
                        Value = put.Value,
                        CreateRevision = created,
                        ModRevision = Revision + 1
                    }
                });
            }
            if (operation.RequestDeleteRange is { } delete)
                events.AddRange(Between(delete.Key, delete.RangeEnd).Select(gone =>
                    new Event { Type = Event.Types.EventType.Delete, Kv = new() { Key = gone.Key, ModRevision = Revision + 1 } }));
            answer.Responses.Add(operation.RequestRange is { } range ? new ResponseOp { ResponseRange = Range(range) }
                : operation.RequestTxn is { } nested ? new ResponseOp { ResponseTxn = Evaluate(nested, events) }
                : new ResponseOp());
        }
        return answer;
    }

    private bool Holds(Compare compare) => compare.Target switch
    {
        Compare.Types.CompareTarget.Value => Find(compare.Key)?.Value == compare.Value,
        Compare.Types.CompareTarget.Create => (Find(compare.Key)?.CreateRevision ?? 0) == compare.CreateRevision,
        _ => (Find(compare.Key)?.ModRevision ?? 0) == compare.ModRevision,
    };

    private KeyValue? Find(ByteString key) => IndexOf(key) is var at and >= 0 ? Keys[at] : null;

    private int IndexOf(ByteString key) => Array.BinarySearch(Keys, new KeyValue { Key = key }, ByKey);

    private ArraySegment<KeyValue> Between(ByteString key, ByteString end)
    {
        var at = IndexOf(key);
        var (from, limit) = (at < 0 ? ~at : at, end.IsEmpty ? at < 0 ? at : at + 1 : IndexOf(end));
        return new(Keys, from, (limit < 0 ? ~limit : limit) - from);
    }

    private LogEntry Back(Func<LogEntry, bool> isFound)
    {
        var entry = this;
        while (!isFound(entry))
            entry = entry.Previous!;
        return entry;
    }
}
