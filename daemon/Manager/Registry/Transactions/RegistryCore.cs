using System.Security.Cryptography;
using System.Text;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Telemetry;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// Runs transactions. Each is planned on the replica in memory, committed to the store with guards on what the plan read, and planned
/// again if a guard failed.
/// </summary>
public sealed class RegistryCore
{
    private const int MaxAttempts = 100;
    private static readonly TimeSpan WriteTimeout = TimeSpan.FromSeconds(15);

    internal RegistryCore(RegistryReplica replica, ClusterRegistryOptions options) => (Replica, Options) = (replica, options);

    internal RegistryReplica Replica { get; }

    internal ClusterRegistryOptions Options { get; }

    internal Snapshot Current => Replica.Current;

    internal TimeProvider Time => Options.Time;

    internal ILogger Logger => Options.Logger;

    /// <summary>Adds a change to the event log.</summary>
    internal void Record(string kind, string action, string name, string by, long revision, string message = "") =>
        Options.Events?.Append(kind, action, name, message.Length == 0 ? $"by {by}" : $"{message}, by {by}", revision);

    /// <summary>Plans a transaction without committing it, to learn whether it would be refused.</summary>
    internal T DryRun<T>(Func<Draft, T> plan)
    {
        lock (Replica.Gate)
        {
            var draft = NewDraft();
            try
            {
                return plan(draft);
            }
            finally
            {
                draft.ReleasePending();
            }
        }
    }

    /// <summary>Plans, commits, and plans again when somebody else was faster.</summary>
    /// <param name="plan">Runs under the lock, possibly several times; fills the draft or throws a refusal.</param>
    internal async Task<Written<T>> WriteAsync<T>(Func<Draft, T> plan, CancellationToken cancel)
    {
        using var limit = cancel.WithTimeout(WriteTimeout, Time);
        try
        {
            var recall = new AddressRecall(this);
            while (true)
            {
                try
                {
                    return await WriteWithinAsync(plan, limit.Token);
                }
                catch (RegistryException e) when (e.ReservedBy.Count > 0)
                {
                    if (!await recall.TryAsync(e.ReservedBy, limit.Token))
                        throw;
                }
            }
        }
        catch (OperationCanceledException) when (!cancel.IsCancellationRequested)
        {
            throw Refuse.Unavailable($"the cluster database did not confirm the write within {WriteTimeout.TotalSeconds:0} s; " +
                "the change may still be applied, so check before you retry");
        }
    }

    private async Task<Written<T>> WriteWithinAsync<T>(Func<Draft, T> plan, CancellationToken cancel)
    {
        Written<T>? perhaps = null;
        for (var attempt = 0; attempt < MaxAttempts; attempt++)
        {
            cancel.ThrowIfCancellationRequested();
            // The old store may still have a majority, but what it takes now is discarded with it.
            if (Options.IsSuperseded())
                throw Refuse.Unavailable("another manager has restored or recovered the cluster state, and this manager has to rejoin it",
                    "retry in a few seconds; if the error persists, 'overlaynet status' names the repair");
            Draft draft;
            T value;
            long incarnation;
            lock (Replica.Gate)
            {
                incarnation = Replica.State.Snapshot.Incarnation;
                draft = NewDraft();
                try
                {
                    value = plan(draft);
                    if (PeerRequestScope.Peer is { } peer)
                    {
                        PeerProgramPolicy.Check(draft, peer);
                        PeerPathPolicy.Check(draft, peer);
                    }
                    DepartingBackends.Record(draft);
                    RemovedNames.Record(draft);
                }
                catch (RegistryException e) when (perhaps is { } removed && e.Status == StatusCodes.Status404NotFound)
                {
                    // What an attempt with an unknown result was to remove is gone: that attempt was it.
                    draft.ReleasePending();
                    return removed with { Revision = Replica.State.Revision };
                }
                catch (RegistryException e) when (perhaps is not null && e.Status == StatusCodes.Status412PreconditionFailed)
                {
                    // 412 would promise that the request changed nothing.
                    draft.ReleasePending();
                    throw Refuse.Unavailable("the cluster database did not confirm the write, and the object has changed",
                        "read the object to see whether the change was made");
                }
                catch
                {
                    draft.ReleasePending();
                    throw;
                }
                if (draft.IsEmpty)
                    return new Written<T>(value, Replica.State.Revision);
            }
            try
            {
                var transaction = draft.ToTransaction();
                if (ObjectSize.Problem(transaction.Puts) is { } problem)
                    throw TooLarge(problem);
                if (Math.Max(transaction.Guards.Count, transaction.Puts.Count + transaction.Deletes.Count) > Replica.Store.MaxKeys)
                    throw Refuse.Invalid("over-limit", "request", null,
                        $"the change is over etcd's limit of {Names.Text(Replica.Store.MaxKeys)} keys in one transaction",
                        "add or remove at most 1,000 aliases and single published ports at a time, or publish ranges");
                if (Replica.IsCopy)
                    return new Written<T>(value, Replica.Simulate(transaction));
                var result = await CommitAsync(transaction);
                if (result.Outcome == CommitOutcome.OtherIncarnation)
                {
                    await Replica.WaitForNextIncarnationAsync(incarnation, cancel);
                    continue;
                }
                // After an unknown result what is in the store decides: the plan finds its own work there, or does it again.
                var revision = result.Outcome == CommitOutcome.Unknown
                    ? (await Replica.Store.RangeAsync(Keys.Cluster, limit: 1, cancel: cancel)).Revision
                    : result.Revision;
                await Replica.ReachAsync(incarnation, revision, cancel);
                ChangeTags.Describe(Traces.Current, value);
                if (result.Outcome == CommitOutcome.Committed)
                {
                    draft.CheckedPrecondition?.End();
                    return new Written<T>(value, revision);
                }
                if (result.Outcome == CommitOutcome.Unknown)
                    perhaps = new Written<T>(value, revision);
            }
            catch (TooLargeException e)
            {
                throw TooLarge(e.Message);
            }
            catch (RegistryStoreException e)
            {
                throw Refuse.Unavailable(e);
            }
            finally
            {
                lock (Replica.Gate)
                    draft.ReleasePending();
            }
        }
        throw Refuse.Unavailable($"the request failed {MaxAttempts} times because of other concurrent changes to the cluster");
    }

    private static RegistryException TooLarge(string problem) => Refuse.Invalid(
        "too-large", "request", null, $"the object is too large for the cluster database: {problem}",
        "give fewer or shorter labels, or spread them over several objects");

    private async Task<CommitResult> CommitAsync(Transaction transaction)
    {
        using var span = Traces.Child("registry commit");
        if (span?.Id is { } trace)
            transaction = transaction with { Puts = [.. transaction.Puts, new Put(Keys.Trace, Encoding.ASCII.GetBytes(trace))] };
        var begun = Time.GetTimestamp();
        var outcome = "error";
        try
        {
            var result = await Replica.Store.CommitAsync(transaction, CancellationToken.None);
            outcome = result.Outcome switch
            {
                CommitOutcome.GuardFailed => "guard_failed",
                CommitOutcome.OtherIncarnation => "other_incarnation",
                _ => result.Outcome.ToString().ToLowerInvariant(),
            };
            span?.SetTag("overlaynet.revision", result.Revision);
            return result;
        }
        finally
        {
            span?.SetTag("overlaynet.outcome", outcome);
            DaemonInstruments.StoreCommit.Record(Time.GetElapsedTime(begun).TotalSeconds,
                DaemonInstruments.Tag("result", outcome));
        }
    }

    private Draft NewDraft() => new(Replica.State, Time.GetUtcNow().ToUnixTimeMilliseconds(), Options.Quarantine)
    {
        IsRolledBack = Options.IsRolledBack(Replica.State.Snapshot.Incarnation),
    };
}
