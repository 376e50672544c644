using System.Threading.RateLimiting;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Https;

namespace OverlayNet.Daemon.Http;

/// <summary>
/// Lets only a few TLS handshakes run at a time. After a manager's restart all agents connect at once; if thousands of handshakes shared
/// the processor, each would time out half done and be tried again, without end.
/// </summary>
internal sealed class HandshakeQueue(TimeProvider time)
{
    public const int AtOnce = 32;

    // A stalled handshake releases its permit after this time, and continues without one.
    private static readonly TimeSpan MaxTurn = TimeSpan.FromSeconds(1);

    // Dropping a client that still waits only makes it connect again.
    private static readonly TimeSpan MaxWait = TimeSpan.FromMinutes(1);

    // The newest first: whoever has waited long is about to give up, and the work would be lost.
    private readonly ConcurrencyLimiter _places = new(new ConcurrencyLimiterOptions
    {
        PermitLimit = AtOnce,
        QueueLimit = int.MaxValue,
        QueueProcessingOrder = QueueProcessingOrder.NewestFirst,
    });

    public void UseHttps(ListenOptions listen, TlsHandshakeCallbackOptions tls)
    {
        listen.Use(handshake => connection => EnterAsync(connection, handshake));
        listen.UseHttps(tls);
        listen.Use(requests => connection =>
        {
            Leave(connection);
            return requests(connection);
        });
    }

    internal async Task EnterAsync(ConnectionContext connection, ConnectionDelegate handshake)
    {
        if (await PlaceAsync(connection.ConnectionClosed) is not { } place)
            return;
        // Always cancelled, which frees its timer. Disposing of it could overtake the timer's callback and lose the place for good.
        var turn = new CancellationTokenSource(MaxTurn, time);
        turn.Token.Register(place.Dispose);
        connection.Items[this] = turn;
        try
        {
            await handshake(connection);
        }
        finally
        {
            Leave(connection);
        }
    }

    internal void Leave(ConnectionContext connection) => ((CancellationTokenSource)connection.Items[this]!).Cancel();

    /// <returns>Null: the client has gone, or has waited too long.</returns>
    private async Task<RateLimitLease?> PlaceAsync(CancellationToken closed)
    {
        using var timeout = new CancellationTokenSource(MaxWait, time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(closed, timeout.Token);
        try
        {
            return await _places.AcquireAsync(1, either.Token);
        }
        catch (OperationCanceledException)
        {
            return null;
        }
    }
}
