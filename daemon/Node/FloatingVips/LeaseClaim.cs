using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using OverlayNet.Vip.Fence;

namespace OverlayNet.Daemon.FloatingVips;

/// <summary>A plain VRRP master's attempts to acquire the first lease of a converted floating VIP. Not thread-safe.</summary>
internal sealed class LeaseClaim(Func<CancellationToken, Task<FirstLease?>> acquire)
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(2), RetryAfter = TimeSpan.FromSeconds(1);
    private Task<FirstLease?>? _attempt;
    private TimeSpan _retryAt;
    private bool _isLast;

    /// <summary>What the last attempt acquired; null: nothing.</summary>
    public FirstLease? Lease => _attempt is { IsCompletedSuccessfully: true } ? _attempt.Result : null;

    private bool IsRunning => _attempt is { IsCompleted: false };

    /// <summary>Starts an attempt if one is due.</summary>
    public void Continue()
    {
        if (!_isLast && !IsRunning && BootClock.Now >= _retryAt)
            Start();
    }

    /// <summary>Call once the registry has a lease. A master that did not get an answer tries once more, since it may be its own.</summary>
    /// <returns>False while an attempt runs.</returns>
    public bool Finish(bool isMaster)
    {
        if (IsRunning)
            return false;
        if (!_isLast && isMaster && Lease is null)
            Start();
        _isLast = true;
        return !IsRunning;
    }

    private void Start()
    {
        _retryAt = BootClock.Now + RetryAfter;
        _attempt = AttemptAsync();
    }

    private async Task<FirstLease?> AttemptAsync()
    {
        using var timeout = new CancellationTokenSource(Timeout);
        try
        {
            return await acquire(timeout.Token);
        }
        catch (Exception e) when (e is RegistryException or IOException or HttpRequestException or OperationCanceledException)
        {
            // The heartbeat reports unreachable managers; until they answer, plain VRRP continues.
            return null;
        }
    }
}
