namespace OverlayNet.Daemon.Registry.Store;

/// <summary>The store of a single manager, in a file.</summary>
public interface IEmbeddedStore : IRegistryStore
{
    /// <summary>
    /// Ends (or allows again) all writing, durably: the registry moves to another store, and this one must not go its own way.
    /// Transactions are answered with <see cref="CommitOutcome.OtherIncarnation"/> then.
    /// </summary>
    /// <returns>The last revision.</returns>
    Task<long> SealAsync(bool on, CancellationToken cancel = default);
}
