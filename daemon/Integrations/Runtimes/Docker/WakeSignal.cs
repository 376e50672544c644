using System.Threading.Channels;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>Ends the pause of one loop early. A signal that comes while the loop is busy ends its next pause.</summary>
internal sealed class WakeSignal(TimeProvider time)
{
    private readonly Channel<bool> _signal = Channel.CreateBounded<bool>(1);

    public void Set() => _signal.Writer.TryWrite(true);

    /// <exception cref="OperationCanceledException">The loop is told to stop.</exception>
    public async Task WaitAsync(TimeSpan pause, CancellationToken stop)
    {
        using var timeout = new CancellationTokenSource(pause, time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(stop, timeout.Token);
        Task signalled = _signal.Reader.ReadAsync(either.Token).AsTask();
        await signalled.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        stop.ThrowIfCancellationRequested();
    }
}
