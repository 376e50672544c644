using System.Runtime.CompilerServices;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using Google.Protobuf;
using OverlayNet.Daemon.Registry.Store.Etcd.Wire;

namespace OverlayNet.Daemon.Registry.Store.Etcd;

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(StoreIdentity))]
internal sealed partial class EtcdJson : JsonSerializerContext;

/// <summary>
/// The store of several managers: etcd, of which every daemon uses one member at a time (<see cref="EtcdClient"/>). Keys lie under
/// a prefix; one key beside them says which registry this is, and every transaction is guarded by it.
/// </summary>
/// <remarks>
/// Revisions are etcd's own and count every write to it, also those of other programs.
/// </remarks>
public sealed partial class EtcdStore : IRegistryStore
{
    public const string DefaultPrefix = "/overlaynet/";

    /// <summary>Operations a transaction may have; the members are started with the same limit.</summary>
    public const int MaxOperations = 1024;
    internal const string KeySpace = "k/", IdentityKey = "identity";

    /// <summary>Items of the first page of a range, and of any; the pages between are as large as their items let them be.</summary>
    private const int FirstPage = 100, LargestPage = 4000, PageBytes = 8 << 20;

    // Below the 128 operations that an external etcd allows by default.
    private const int NewestKeys = 100;
    private static readonly TimeSpan LongCall = TimeSpan.FromSeconds(20);
    private readonly EtcdClient _client;
    private readonly string _root, _prefix;
    private readonly ByteString _identityKey;
    private readonly EtcdCommitter _committer;
    private readonly ByteString _identityValue;
    private readonly ulong _clusterId;

    private EtcdStore(EtcdClient client, EtcdClientOptions options, string prefix, ByteString identity, ulong clusterId)
    {
        _client = client;
        _isShared = options.IsShared;
        _root = prefix;
        _prefix = prefix + KeySpace;
        _identityKey = ByteString.CopyFromUtf8(prefix + IdentityKey);
        _identityValue = identity;
        _markKey = ByteString.CopyFromUtf8(prefix + "mark");
        _clusterId = clusterId;
        // By its value: in a cluster that has taken this one's place, its key may well have the same revision.
        _committer = new EtcdCommitter(client,
            new Compare { Key = _identityKey, Target = Compare.Types.CompareTarget.Value, Value = identity }, options.Time);
        Identity = JsonSerializer.Deserialize(identity.Span, EtcdJson.Default.StoreIdentity);
        client.Start(_identityKey, clusterId);
    }

    public StoreIdentity Identity { get; }

    // One guard is for the identity, and one write for a trace.
    public int MaxKeys => MaxOperations - 1;

    /// <summary>etcd's own cluster, for its members' supervision.</summary>
    internal EtcdClient Client => _client;

    /// <summary>etcd's id of the cluster: another one is another history.</summary>
    internal ulong EtcdClusterId => _clusterId;

    /// <summary>Opens the registry that an etcd holds.</summary>
    /// <param name="stale">Also when the member cannot reach the others: reads then show what it had.</param>
    /// <returns>Null: it holds none.</returns>
    /// <exception cref="RegistryStoreException">No member answers.</exception>
    public static async Task<EtcdStore?> OpenAsync(
        EtcdClientOptions options, string prefix = DefaultPrefix, bool stale = false, CancellationToken cancel = default)
    {
        var client = new EtcdClient(options);
        try
        {
            var answer = await client.ReadAsync(
                EtcdMethods.Range,
                new RangeRequest { Key = ByteString.CopyFromUtf8(prefix + IdentityKey), Serializable = stale },
                RangeResponse.Parser, cancel, needsLeader: !stale);
            if (answer.Kvs.Count == 1)
                return new EtcdStore(client, options, prefix, answer.Kvs[0].Value, answer.Header.ClusterId);
        }
        catch
        {
            await client.DisposeAsync();
            throw;
        }
        await client.DisposeAsync();
        return null;
    }

    /// <summary>Puts a registry into an etcd that holds none; when that fails, what had been put is removed again.</summary>
    /// <exception cref="RegistryStoreException">It holds one already, or does not take it.</exception>
    public static async Task<EtcdStore> CreateAsync(
        EtcdClientOptions options, StoreIdentity identity, IEnumerable<Put> content, string prefix = DefaultPrefix,
        CancellationToken cancel = default)
    {
        var client = new EtcdClient(options);
        await using (client)
        {
            var import = new EtcdImport(client, prefix);
            try
            {
                await import.PutAsync(content, cancel);
                await import.FinishAsync(identity, cancel);
            }
            catch
            {
                await import.UndoAsync(CancellationToken.None).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                throw;
            }
        }
        return await OpenAsync(options, prefix, cancel: cancel)
            ?? throw new RegistryStoreException("the cluster state is missing from etcd right after it was imported");
    }

    public async ValueTask<RangePage> RangeAsync(
        string prefix, string? after = null, int limit = 0, long? atRevision = null, bool stale = false, CancellationToken cancel = default)
    {
        KeyRange.CheckPrefix(prefix);
        var items = new List<StoredValue>();
        var (size, isWhole) = (FirstPage, prefix.Length == 0 && after is null && limit == 0 && atRevision is null);
        while (true)
        {
            var page = limit == 0 ? size : Math.Min(size, limit - items.Count);
            var request = new RangeRequest
            {
                Key = after is null ? Key(prefix) : ByteString.CopyFromUtf8(_prefix + after + '\0'),
                RangeEnd = End(prefix),
                Limit = page,
                Revision = atRevision ?? 0,
                Serializable = stale,
            };
            RangeResponse answer;
            try
            {
                answer = await _client.ReadAsync(EtcdMethods.Range, request, RangeResponse.Parser, cancel, LongCall, needsLeader: !stale);
            }
            catch (GrpcException e) when (e.Code == GrpcCode.OutOfRange && e.Text.Contains("compacted", StringComparison.Ordinal))
            {
                throw new CompactedException(atRevision ?? 0, 0);
            }
            ThrowIfOther(answer.Header);
            // The pages after the first show the revision of the first.
            atRevision ??= answer.Header.Revision;
            // etcd may have gone back to an earlier incarnation, or on to the next. Their keys must not pass for this one's.
            if (isWhole && !stale && items.Count == 0
                && await IncarnationAtAsync(atRevision.Value, cancel) is { } found && found != Identity.Incarnation)
                throw new RegistryStoreException("etcd now has another generation of the cluster state");
            items.AddRange(answer.Kvs.Select(Value));
            if (!answer.More || items.Count == limit)
                return new RangePage(items, Await(atRevision.Value), answer.More);
            after = items[^1].Key;
            size = (int)Math.Clamp((long)PageBytes * answer.Kvs.Count / answer.Kvs.Sum(value => value.Key.Length + value.Value.Length), 1,
                LargestPage);
        }
    }

    public async ValueTask<CommitResult> CommitAsync(Transaction transaction, CancellationToken cancel = default)
    {
        KeyRange.Check(transaction);
        if (transaction.Incarnation != 0 && transaction.Incarnation != Identity.Incarnation)
            return new CommitResult(CommitOutcome.OtherIncarnation, 0);
        var operations = transaction.Puts.Select(put => EtcdImport.PutOp(_prefix + put.Key, ByteString.CopyFrom(put.Value.Span)))
            .Concat(transaction.Deletes.Select(key => new RequestOp { RequestDeleteRange = new DeleteRangeRequest { Key = Key(key) } }));
        var commit = new EtcdCommit(transaction, [.. transaction.Guards.Select(Compared)], [.. operations]);
        if (commit.Guards.Count >= MaxOperations || commit.Operations.Count > MaxOperations)
            throw new ArgumentException($"an etcd transaction cannot have more than {MaxOperations} operations", nameof(transaction));
        (ResponseHeader Header, bool Succeeded) answer;
        try
        {
            if (await _committer.CommitAsync(commit).WaitAsync(cancel) is not { } known)
                return new CommitResult(CommitOutcome.Unknown, 0);
            answer = known;
        }
        catch (GrpcException e) when (e.IsOutOfSpace)
        {
            throw new RegistryStoreException(_isShared
                ? "the external etcd is out of space; compact and defragment it, and turn on its --auto-compaction-retention"
                : "etcd is out of space; try again in a minute, after the automatic compaction", e);
        }
        catch (GrpcException e) when (e.IsTooLarge)
        {
            throw new TooLargeException($"the request is too large for etcd: {e.Text}", e);
        }
        ThrowIfOther(answer.Header);
        if (answer.Succeeded)
            return new CommitResult(CommitOutcome.Committed, answer.Header.Revision);
        Await(answer.Header.Revision);
        return await WhichFailedAsync(transaction.Guards, answer.Header.Revision, cancel);
    }

    /// <summary>Which guard failed, by the values as of that very revision. Asked afterwards: few fail, and the questions would make every
    /// commit longer.</summary>
    private async Task<CommitResult> WhichFailedAsync(IReadOnlyList<Guard> guards, long revision, CancellationToken cancel)
    {
        RequestOp Asked(ByteString key) => new() { RequestRange = new RangeRequest { Key = key, KeysOnly = true, Revision = revision } };
        var question = new TxnRequest
        {
            Success = { new RequestOp { RequestRange = new RangeRequest { Key = _identityKey, Revision = revision } } }
        };
        question.Success.AddRange(guards.Select(guard => Asked(Key(guard.Key))));
        try
        {
            var answer = await _client.ReadAsync(EtcdMethods.Txn, question, TxnResponse.Parser, cancel);
            ThrowIfOther(answer.Header);
            return answer.Responses[0].ResponseRange.Kvs.FirstOrDefault()?.Value != _identityValue
                ? new CommitResult(CommitOutcome.OtherIncarnation, revision)
                : new CommitResult(CommitOutcome.GuardFailed, revision,
                    guards.Zip(answer.Responses.Skip(1)).First(pair => !Holds(pair.First, pair.Second)).First.Key);
        }
        catch (GrpcException)
        {
            // Nothing was written, that is certain; which guard it was only makes a better message.
            return new CommitResult(CommitOutcome.GuardFailed, revision);
        }
    }

    public async IAsyncEnumerable<WatchBatch> WatchAsync(
        string prefix, long fromRevision, [EnumeratorCancellation] CancellationToken cancel = default)
    {
        KeyRange.CheckPrefix(prefix);
        var next = Math.Max(fromRevision, 1);
        // etcd takes a watch from the future silently, and it would say nothing for long.
        var now = await RevisionAsync(cancel);
        if (next > now + 1)
            throw new RegistryStoreException($"cannot watch from revision {next}: the cluster state is only at revision {now}");
        var all = prefix.Length == 0;
        var (key, end) = !all ? (Key(prefix), End(prefix))
            : (ByteString.CopyFromUtf8(_root), ByteString.CopyFromUtf8(KeyRange.End(_root)!));
        if (all)
            Await(now);
        var watch = new EtcdWatch(_client, _clusterId, key, end, mayResume: !_isShared);
        await foreach (var (revision, events) in watch.ReadAsync(next, cancel))
        {
            // What follows belongs to the next incarnation. The watch ends when the store is opened again.
            if (events.Exists(BeginsNextIncarnation))
                await Task.Delay(Timeout.InfiniteTimeSpan, cancel);
            if (all)
                Volatile.Write(ref _seen, revision);
            yield return new WatchBatch(revision, [.. events.Where(IsOurs).Select(Change)]);
        }
    }

    public async ValueTask CompactAsync(long revision, CancellationToken cancel = default)
    {
        try
        {
            await _client.ReadAsync(EtcdMethods.Compact, new CompactionRequest { Revision = revision }, CompactionResponse.Parser, cancel,
                LongCall);
        }
        catch (GrpcException e) when (e.Code == GrpcCode.OutOfRange)
        {
            // Compacted that far already.
        }
    }

    public async Task BackupAsync(Stream destination, CancellationToken cancel = default)
    {
        await foreach (var part in _client.Channel(_client.Home)
            .StreamAsync(EtcdMethods.Snapshot, new SnapshotRequest(), SnapshotResponse.Parser, cancel))
            await destination.WriteAsync(part.Blob.Memory, cancel);
    }

    public async ValueTask<long?> ConfirmAsync(CancellationToken cancel = default) => Await(await RevisionAsync(cancel));

    public TimeSpan SinceConfirmed => _client.SinceConfirmed;

    public async ValueTask<StoreHealth> HealthAsync(CancellationToken cancel = default)
    {
        try
        {
            var status = await _client.StatusAsync(_client.Home, cancel);
            var revision = await RevisionAsync(cancel);
            return new StoreHealth(status.Errors.Count == 0, string.Join("; ", status.Errors), revision, 0, status.DbSize);
        }
        catch (GrpcException e)
        {
            return new StoreHealth(false, e.Message, 0, 0, 0);
        }
    }

    public ValueTask DisposeAsync() => _client.DisposeAsync();

    /// <summary>The newest revision, confirmed by a majority.</summary>
    /// <exception cref="RegistryStoreException">No majority.</exception>
    public async Task<long> RevisionAsync(CancellationToken cancel = default)
    {
        var answer = await _client.ReadAsync(
            EtcdMethods.Range, new RangeRequest { Key = _identityKey, KeysOnly = true }, RangeResponse.Parser, cancel);
        ThrowIfOther(answer.Header);
        return answer.Header.Revision;
    }

    /// <summary>Whether etcd now has another incarnation, is another cluster, or has gone back in time.</summary>
    /// <exception cref="RegistryStoreException">No majority.</exception>
    internal async Task<bool> IsOutdatedAsync(CancellationToken cancel)
    {
        var seen = Volatile.Read(ref _seen);
        var answer = await _client.Channel(_client.Home).CallAsync(
            EtcdMethods.Range, new RangeRequest { Key = _identityKey }, RangeResponse.Parser, EtcdClient.AttemptTimeout, cancel);
        return answer.Kvs.FirstOrDefault()?.Value != _identityValue || answer.Header.ClusterId != _clusterId
            || answer.Header.Revision < seen;
    }

    /// <param name="revision">0: the newest.</param>
    /// <returns>Null: etcd holds no registry.</returns>
    private async Task<long?> IncarnationAtAsync(long revision, CancellationToken cancel)
    {
        var answer = await _client.ReadAsync(
            EtcdMethods.Range, new RangeRequest { Key = _identityKey, Revision = revision }, RangeResponse.Parser, cancel);
        return answer.Kvs is [{ Value: var value }] ? IncarnationOf(value) : null;
    }

    /// <summary>Begins the next incarnation in place, together with one write.</summary>
    /// <remarks>
    /// After a rollback, a member can follow the same log with other data. It lacks some of the newest keys, or has them from other
    /// revisions, so it stays in the old incarnation, and no node takes its data for the new one's.
    /// </remarks>
    /// <exception cref="RegistryStoreException">Also if another manager was faster, or one of those keys has just been removed.</exception>
    internal async Task RaiseIncarnationAsync(long incarnation, Transaction change, CancellationToken cancel)
    {
        var newest = await _client.ReadAsync(EtcdMethods.Range, new RangeRequest
        {
            Key = Key(""),
            RangeEnd = End(""),
            SortTarget = RangeRequest.Types.SortTarget.Create,
            SortOrder = RangeRequest.Types.SortOrder.Descend,
            Limit = NewestKeys,
            KeysOnly = true,
        }, RangeResponse.Parser, cancel, LongCall);
        var answer = await _client.WriteAsync(EtcdMethods.Txn, new TxnRequest
        {
            Compare =
            {
                new Compare { Key = _identityKey, Target = Compare.Types.CompareTarget.Value, Value = _identityValue },
                newest.Kvs.Select(Value).Select(item => Compared(Guard.Alive(item.Key, item.CreateRevision))),
            },
            Success =
            {
                EtcdImport.PutOp(_root + IdentityKey, ByteString.CopyFrom(
                    JsonSerializer.SerializeToUtf8Bytes(Identity with { Incarnation = incarnation }, EtcdJson.Default.StoreIdentity))),
                change.Puts.Select(put => EtcdImport.PutOp(_prefix + put.Key, ByteString.CopyFrom(put.Value.Span))),
                change.Deletes.Select(key => new RequestOp { RequestDeleteRange = new DeleteRangeRequest { Key = Key(key) } }),
            },
        }, TxnResponse.Parser, cancel);
        if (answer?.Succeeded != true && await IncarnationAtAsync(0, cancel) != incarnation)
            throw new RegistryStoreException("etcd did not take the new generation because of another change, so try again");
    }

    /// <exception cref="RegistryStoreException">The answer is from another etcd cluster than this store's.</exception>
    internal void ThrowIfOther(ResponseHeader header)
    {
        if (header.ClusterId == _clusterId)
            return;
        _client.ForgetConfirmation();
        throw ClusterReplaced();
    }

    internal static RegistryStoreException ClusterReplaced() =>
        new("the etcd cluster was replaced by a different cluster after this manager connected");

    private bool BeginsNextIncarnation(Event change) => change.Kv.Key == _identityKey && !change.Kv.Value.IsEmpty
        && IncarnationOf(change.Kv.Value) > Identity.Incarnation;

    private static long IncarnationOf(ByteString identity) =>
        JsonSerializer.Deserialize(identity.Span, EtcdJson.Default.StoreIdentity).Incarnation;

    private bool IsOurs(Event change) => change.Kv.Key.Span.StartsWith(Encoding.ASCII.GetBytes(_prefix));

    private ByteString Key(string key) => ByteString.CopyFromUtf8(_prefix + key);

    private ByteString End(string prefix) => ByteString.CopyFromUtf8(KeyRange.End(_prefix + prefix)!);

    private Compare Compared(Guard guard) => guard.Field == GuardField.CreateRevision
        ? new Compare { Key = Key(guard.Key), Target = Compare.Types.CompareTarget.Create, CreateRevision = guard.Revision }
        : new Compare { Key = Key(guard.Key), Target = Compare.Types.CompareTarget.Mod, ModRevision = guard.Revision };

    private static bool Holds(Guard guard, ResponseOp found)
    {
        var value = found.ResponseRange.Kvs.FirstOrDefault();
        return (guard.Field == GuardField.CreateRevision ? value?.CreateRevision ?? 0 : value?.ModRevision ?? 0) == guard.Revision;
    }

    private StoredValue Value(KeyValue value) => new(
        value.Key.ToStringUtf8()[_prefix.Length..], value.Value.Memory, value.CreateRevision, value.ModRevision);

    private KeyChange Change(Event change) => new(
        change.Kv.Key.ToStringUtf8()[_prefix.Length..], change.Type == Event.Types.EventType.Delete ? null : Value(change.Kv));
}
