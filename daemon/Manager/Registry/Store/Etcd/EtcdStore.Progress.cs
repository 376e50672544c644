using Google.Protobuf;
using OverlayNet.Daemon.Registry.Store.Etcd.Wire;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Registry.Store.Etcd;

/// <summary>
/// Only the registry's prefix is watched. In a shared etcd, other programs' writes raise the revision without a word
/// in the watch, and who waits until the watch has come to a revision would wait for ever: a key of the registry's own is written,
/// whose event comes after all that was before it.
/// </summary>
public sealed partial class EtcdStore
{
    private const int MaxMarks = 5;

    /// <summary>The registry's own events are on their way in most cases.</summary>
    private static readonly TimeSpan MarkAfter = TimeSpan.FromMilliseconds(20), MarkAgainAfter = TimeSpan.FromSeconds(1);
    private readonly ByteString _markKey;
    private readonly bool _isShared;
    private long _seen, _awaited;
    private int _marking;

    /// <summary>Somebody may now wait until the watch has come to a revision.</summary>
    private long Await(long revision)
    {
        if (!_isShared || revision <= Volatile.Read(ref _seen))
            return revision;
        Volatile.Write(ref _awaited, Math.Max(revision, Volatile.Read(ref _awaited)));
        if (Interlocked.Exchange(ref _marking, 1) == 0)
            Supervisor.Begin("registry marks", "", MarkAsync);
        return revision;
    }

    private async Task MarkAsync()
    {
        try
        {
            await Task.Delay(MarkAfter);
            for (var i = 0; i < MaxMarks && Volatile.Read(ref _seen) < Volatile.Read(ref _awaited); i++)
            {
                var mark = new TxnRequest { Success = { new RequestOp { RequestPut = new PutRequest { Key = _markKey } } } };
                await _client.WriteAsync(EtcdMethods.Txn, mark, TxnResponse.Parser, CancellationToken.None);
                for (var waited = TimeSpan.Zero; waited < MarkAgainAfter
                    && Volatile.Read(ref _seen) < Volatile.Read(ref _awaited); waited += MarkAfter)
                    await Task.Delay(MarkAfter);
            }
        }
        catch (Exception e) when (e is RegistryStoreException or ObjectDisposedException)
        {
            // Who waits has a time limit, and asks again.
        }
        finally
        {
            Volatile.Write(ref _marking, 0);
        }
    }
}
