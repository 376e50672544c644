using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Sync;

/// <summary>Whether a write to the registry is worth waiting for. Heartbeats find that out once for all containers.</summary>
/// <param name="acknowledged">See <see cref="Heartbeat.Acknowledged"/>.</param>
/// <param name="isFailing">Whether the last heartbeat failed.</param>
/// <param name="interval">Between heartbeats.</param>
internal sealed class ManagerContact(Func<long> acknowledged, Func<bool> isFailing, TimeSpan interval, TimeProvider time)
{
    /// <summary>How long a write waits for a manager if the node can go on without one.</summary>
    public static readonly TimeSpan WriteTimeout = TimeSpan.FromSeconds(4);

    private readonly long _started = time.GetTimestamp();
    private long _succeeded, _failed;

    /// <summary>Whether the managers refuse this node's writes, although they answer its heartbeats.</summary>
    public Func<bool> IsDiverged { get; init; } = () => false;

    /// <inheritdoc cref="RegistryClient.Pause"/>
    public Func<TimeSpan> Pause { get; init; } = () => TimeSpan.Zero;

    /// <summary>No manager with a majority has answered lately, or since the last write failed.</summary>
    public bool IsAway
    {
        get
        {
            var last = Math.Max(acknowledged(), Volatile.Read(ref _succeeded));
            return IsDiverged() || Volatile.Read(ref _failed) > last || (last == 0 && isFailing())
                || time.GetElapsedTime(Math.Max(last, _started)) > interval + Pause() + WriteTimeout;
        }
    }

    /// <summary>The write was not refused, and may or may not have been committed.</summary>
    public static bool IsUnanswered(Exception e) => e is RegistryException { Status: StatusCodes.Status503ServiceUnavailable };

    /// <param name="timeout">Null: as long as the managers take.</param>
    /// <exception cref="RegistryException">Refused, or <see cref="IsUnanswered"/>.</exception>
    public async Task<T> WriteAsync<T>(Func<CancellationToken, Task<T>> write, TimeSpan? timeout, CancellationToken cancellation = default)
    {
        using var limit = cancellation.WithTimeout(timeout ?? Timeout.InfiniteTimeSpan, time);
        try
        {
            var result = await write(limit.Token);
            Volatile.Write(ref _succeeded, time.GetTimestamp());
            return result;
        }
        catch (Exception e) when (IsUnanswered(e)
            || (e is OperationCanceledException or IOException && !cancellation.IsCancellationRequested))
        {
            Volatile.Write(ref _failed, time.GetTimestamp());
            if (e is RegistryException)
                throw;
            throw Refuse.Unavailable("no manager answered in time");
        }
    }
}
