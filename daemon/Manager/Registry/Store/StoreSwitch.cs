using System.Runtime.CompilerServices;

namespace OverlayNet.Daemon.Registry.Store;

/// <summary>
/// A store that can be replaced by another while it is in use: watches break off, so that who follows reads the whole again, and
/// transactions planned on the old one are refused by the new one, since its incarnation is another.
/// </summary>
public sealed class StoreSwitch(IRegistryStore first) : IRegistryStore
{
    public const string ReplacedReason = "the cluster database was replaced by a restore, a recovery or a migration to etcd";
    private IRegistryStore _current = first;
    private CancellationTokenSource _replaced = new();

    public IRegistryStore Current => Volatile.Read(ref _current);

    public StoreIdentity Identity => Current.Identity;

    public int MaxKeys => Current.MaxKeys;

    /// <summary>Cancelled by the next <see cref="Replace"/>.</summary>
    public CancellationToken Replaced => Volatile.Read(ref _replaced).Token;

    /// <returns>The store that was in use, for the caller to close.</returns>
    public IRegistryStore Replace(IRegistryStore next)
    {
        var old = Interlocked.Exchange(ref _current, next);
        Interlocked.Exchange(ref _replaced, new CancellationTokenSource()).Cancel();
        return old;
    }

    public ValueTask<RangePage> RangeAsync(
        string prefix, string? after = null, int limit = 0, long? atRevision = null, bool stale = false,
        CancellationToken cancel = default) =>
        Current.RangeAsync(prefix, after, limit, atRevision, stale, cancel);

    public ValueTask<CommitResult> CommitAsync(Transaction transaction, CancellationToken cancel = default) =>
        Current.CommitAsync(transaction, cancel);

    public async IAsyncEnumerable<WatchBatch> WatchAsync(
        string prefix, long fromRevision, [EnumeratorCancellation] CancellationToken cancel = default)
    {
        var replaced = Volatile.Read(ref _replaced);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(cancel, replaced.Token);
        var batches = Current.WatchAsync(prefix, fromRevision, either.Token).GetAsyncEnumerator(either.Token);
        await using (batches)
        {
            while (true)
            {
                try
                {
                    if (!await batches.MoveNextAsync())
                        yield break;
                }
                catch (OperationCanceledException) when (!cancel.IsCancellationRequested)
                {
                    throw new RegistryStoreException(ReplacedReason);
                }
                yield return batches.Current;
            }
        }
    }

    public ValueTask CompactAsync(long revision, CancellationToken cancel = default) => Current.CompactAsync(revision, cancel);

    public Task BackupAsync(Stream destination, CancellationToken cancel = default) => Current.BackupAsync(destination, cancel);

    public ValueTask<long?> ConfirmAsync(CancellationToken cancel = default) => Current.ConfirmAsync(cancel);

    public TimeSpan SinceConfirmed => Current.SinceConfirmed;

    public ValueTask<StoreHealth> HealthAsync(CancellationToken cancel = default) => Current.HealthAsync(cancel);

    public ValueTask DisposeAsync() => Current.DisposeAsync();
}
