using System.Text.Json;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Sync;

/// <summary>The way back on a watch stream (<see cref="Protocol.WatchWithHeartbeats"/>): one heartbeat at a time, and its answer.</summary>
internal sealed class HeartbeatChannel(Uri manager, Stream stream) : IDisposable
{
    private TaskCompletionSource<string>? _waiting;
    private volatile bool _closed;

    public Uri Manager => manager;

    /// <returns>Null: the manager wants to be asked by POST, an earlier heartbeat is still unanswered, or the stream has ended.</returns>
    public async Task<HeartbeatResponse?> SendAsync(HeartbeatRequest request, CancellationToken cancellation)
    {
        var answer = new TaskCompletionSource<string>(TaskCreationOptions.RunContinuationsAsynchronously);
        if (Interlocked.CompareExchange(ref _waiting, answer, null) is not null || _closed)
            return null;
        try
        {
            byte[] line = [.. JsonSerializer.SerializeToUtf8Bytes(request, OverlayNetJson.Default.HeartbeatRequest), (byte)'\n'];
            await stream.WriteAsync(line, cancellation);
        }
        catch (Exception e) when (e is IOException or ObjectDisposedException)
        {
            return null;
        }
        return await answer.Task.WaitAsync(cancellation) is { Length: > 0 } text
            ? JsonSerializer.Deserialize(text, OverlayNetJson.Default.HeartbeatResponse)
            : null;
    }

    /// <summary>Called by the stream's reader.</summary>
    public void Answered(string text) => Interlocked.Exchange(ref _waiting, null)?.SetResult(text);

    public void Dispose()
    {
        _closed = true;
        Answered("");
    }
}
