using System.Diagnostics;
using OverlayNet.Kernel;

namespace OverlayNet.Tools.Capture.Sources;

/// <summary>The moment at which a capture was told to end. What was captured before it is still delivered. Thread-safe.</summary>
internal sealed class CaptureEnd
{
    private volatile Request? _request;

    public bool IsRequested => _request is not null;

    /// <summary>Nanoseconds since 1970; the largest value until the end is requested.</summary>
    public long TimeNs => _request?.TimeNs ?? long.MaxValue;

    /// <summary>Since the request; zero before it.</summary>
    public TimeSpan Elapsed => _request is { } request ? Stopwatch.GetElapsedTime(request.Timestamp) : TimeSpan.Zero;

    /// <summary>For standard error; null if it needs no explanation.</summary>
    public string? Reason => _request?.Reason;

    /// <summary>Only the first request counts.</summary>
    public void RequestNow(string? reason = null) =>
        Interlocked.CompareExchange(ref _request, new Request(WallClock.Nanoseconds, Stopwatch.GetTimestamp(), reason), null);

    private sealed record Request(long TimeNs, long Timestamp, string? Reason);
}
