using System.Text.Json;
using Google.Protobuf;
using OverlayNet.Daemon.Registry.Store.Etcd.Wire;

namespace OverlayNet.Daemon.Registry.Store.Etcd;

/// <summary>
/// Fills an etcd that holds no registry, in requests that it takes. The identity is written last, so that half an import is never
/// opened; until then the content can be changed and removed.
/// </summary>
/// <param name="prefix">Of everything that is the registry's in that etcd.</param>
internal sealed class EtcdImport(EtcdClient client, string prefix)
{
    /// <summary>Two thirds of what etcd takes in one request by default (--max-request-bytes), and all the operations
    /// (--max-txn-ops).</summary>
    internal const int RequestBytes = 1 << 20, RequestOperations = 128;
    private const int MaxAttempts = 10;
    private static readonly TimeSpan LongCall = TimeSpan.FromSeconds(20);
    private readonly ByteString _identityKey = ByteString.CopyFromUtf8(prefix + EtcdStore.IdentityKey);

    /// <exception cref="RegistryStoreException">It holds a registry already, has no room, or does not take a value.</exception>
    public Task PutAsync(IEnumerable<Put> content, CancellationToken cancel) =>
        SendAsync(content.Select(item => PutOp(prefix + EtcdStore.KeySpace + item.Key, ByteString.CopyFrom(item.Value.Span))), cancel);

    /// <inheritdoc cref="PutAsync"/>
    public Task DeleteAsync(IEnumerable<string> keys, CancellationToken cancel) =>
        SendAsync(
            keys.Select(
                key => new RequestOp
                {
                    RequestDeleteRange = new DeleteRangeRequest { Key = ByteString.CopyFromUtf8(prefix + EtcdStore.KeySpace + key) }
                }),
                    cancel);

    /// <summary>From now on it is a registry.</summary>
    /// <exception cref="RegistryStoreException">Another one was faster.</exception>
    public async Task FinishAsync(StoreIdentity identity, CancellationToken cancel)
    {
        var value = ByteString.CopyFrom(JsonSerializer.SerializeToUtf8Bytes(identity, EtcdJson.Default.StoreIdentity));
        if (await TryAsync([PutOp(prefix + EtcdStore.IdentityKey, value)], cancel))
            return;
        // An attempt whose answer was lost may have been the one that wrote it.
        var there = await client.ReadAsync(EtcdMethods.Range, new RangeRequest { Key = _identityKey }, RangeResponse.Parser, cancel);
        if (there.Kvs.Count == 0 || there.Kvs[0].Value != value)
            throw HoldsOne();
    }

    /// <summary>Removes what was put, unless it has become a registry.</summary>
    public async Task UndoAsync(CancellationToken cancel)
    {
        var all = ByteString.CopyFromUtf8(KeyRange.End(prefix + EtcdStore.KeySpace)!);
        await TryAsync(
            [new RequestOp { RequestDeleteRange = new DeleteRangeRequest { Key = ByteString.CopyFromUtf8(prefix + EtcdStore.KeySpace),
                RangeEnd = all } }], cancel);
    }

    /// <summary>Operations in groups that each fit into one request; a larger one is alone.</summary>
    internal static IEnumerable<List<RequestOp>> Requests(IEnumerable<RequestOp> operations)
    {
        var (group, bytes) = (new List<RequestOp>(), 0);
        foreach (var operation in operations)
        {
            var size = operation.CalculateSize();
            if (group.Count > 0 && (group.Count == RequestOperations || bytes + size > RequestBytes))
            {
                yield return group;
                (group, bytes) = ([], 0);
            }
            group.Add(operation);
            bytes += size;
        }
        if (group.Count > 0)
            yield return group;
    }

    internal static RequestOp PutOp(string key, ByteString value) =>
        new() { RequestPut = new PutRequest { Key = ByteString.CopyFromUtf8(key), Value = value } };

    private static RegistryStoreException HoldsOne() => new("etcd already contains the state of an OverlayNet cluster");

    private async Task SendAsync(IEnumerable<RequestOp> operations, CancellationToken cancel)
    {
        foreach (var group in Requests(operations))
            await SendAsync(group, cancel);
    }

    private async Task SendAsync(List<RequestOp> group, CancellationToken cancel)
    {
        try
        {
            if (!await TryAsync(group, cancel))
                throw HoldsOne();
        }
        catch (GrpcException e) when (e.IsTooLarge && group.Count > 1)
        {
            // It was started with lower limits than etcd has by itself.
            await SendAsync(group[..(group.Count / 2)], cancel);
            await SendAsync(group[(group.Count / 2)..], cancel);
        }
        catch (GrpcException e) when (e.IsTooLarge)
        {
            var key = (group[0].RequestPut?.Key ?? group[0].RequestDeleteRange.Key).ToStringUtf8();
            throw new RegistryStoreException($"etcd rejected key '{key}' ({group[0].CalculateSize()} bytes): " +
                $"{e.Text} (see etcd's max-request-bytes limit)",
                e);
        }
    }

    /// <returns>False: there is a registry.</returns>
    private async Task<bool> TryAsync(List<RequestOp> operations, CancellationToken cancel)
    {
        var request = new TxnRequest
        {
            Compare = { new Compare { Key = _identityKey, Target = Compare.Types.CompareTarget.Mod, ModRevision = 0 } },
            Success = { operations },
        };
        // An unknown result is no matter here: the same done again is the same.
        for (var attempt = 0; attempt < MaxAttempts; attempt++)
        {
            if (await client.WriteAsync(EtcdMethods.Txn, request, TxnResponse.Parser, cancel, LongCall) is { } answer)
                return answer.Succeeded;
        }
        throw new RegistryStoreException("importing the cluster state into etcd failed");
    }
}
