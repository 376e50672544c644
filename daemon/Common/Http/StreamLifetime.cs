using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Http;

/// <summary>Ends a long-running response when its caller disconnects or loses its access, or when the daemon stops.</summary>
internal sealed class StreamLifetime : IDisposable
{
    private static readonly TimeSpan AccessCheckInterval = TimeSpan.FromSeconds(2);
    private readonly CancellationTokenSource _source;
    private readonly ITimer? _accessCheck;

    public StreamLifetime(ApiCall call)
    {
        _source = CancellationTokenSource.CreateLinkedTokenSource(
            call.Aborted, call.Context.RequestServices.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping);
        if (call.Caller.NodeId is not null)
            _accessCheck = Supervisor.Timer("stream access", () => EndIfRevoked(call), AccessCheckInterval, call.Services.Time);
    }

    public CancellationToken Token => _source.Token;

    public bool IsCancellationRequested => _source.IsCancellationRequested;

    public Task CancelAsync() => _source.CancelAsync();

    public void Dispose()
    {
        _accessCheck?.Dispose();
        _source.Dispose();
    }

    private void EndIfRevoked(ApiCall call)
    {
        try
        {
            if (call.IsRevoked)
                _ = _source.CancelAsync();
        }
        catch (ObjectDisposedException)
        {
            // The stream ended while the timer fired.
        }
    }
}
