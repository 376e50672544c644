using System.Globalization;
using System.Runtime.CompilerServices;
using System.Text.Json;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Sync;

/// <summary>The leases of floating VIPs at a manager.</summary>
public sealed partial class RegistryClient
{
    /// <summary>Reads with quorum.</summary>
    /// <inheritdoc cref="CreateEndpointAsync"/>
    public async Task<VipLeaseReading> ReadLeaseAsync(string set, CancellationToken cancellation)
    {
        using var response = await AskAsync(() => new HttpRequestMessage(HttpMethod.Get, LeasePath(set)),
            HttpCompletionOption.ResponseContentRead, cancellation);
        await ThrowIfRefusedAsync(response, cancellation);
        await using var stream = await response.Content.ReadAsStreamAsync(cancellation);
        return (await JsonSerializer.DeserializeAsync(stream, OverlayNetJson.Default.VipLeaseReading, cancellation))!;
    }

    /// <inheritdoc cref="CreateEndpointAsync"/>
    public async Task<VipLeaseCommitted> CommitLeaseAsync(string set, VipLeaseCommit commit, CancellationToken cancellation) =>
        (await SendAsync(HttpMethod.Put, LeasePath(set), commit, OverlayNetJson.Default.VipLeaseCommit,
            OverlayNetJson.Default.VipLeaseCommitted, cancellation)).Item1;

    /// <inheritdoc cref="CreateEndpointAsync"/>
    public async Task PlaceBidAsync(string set, VipBid bid, CancellationToken cancellation)
    {
        await AdmitAsync(cancellation);
        var json = JsonSerializer.SerializeToUtf8Bytes(bid, OverlayNetJson.Default.VipBid);
        using var response = await AskAsync(
            () => new HttpRequestMessage(HttpMethod.Post, $"{LeasePath(set)}/bids") { Content = new ByteArrayContent(json) },
            HttpCompletionOption.ResponseContentRead, cancellation);
        await ThrowIfRefusedAsync(response, cancellation);
    }

    /// <summary>Leases and bids of a node's sets; ends when the manager closes it.</summary>
    /// <param name="after">The newest revision already seen; null: none.</param>
    /// <inheritdoc cref="CreateEndpointAsync"/>
    public async IAsyncEnumerable<VipLeaseEvent> WatchLeasesAsync(string nodeId, long? after,
        [EnumeratorCancellation] CancellationToken cancellation)
    {
        var path = string.Create(CultureInfo.InvariantCulture,
            $"/v1/vip-leases?node={nodeId}{(after is { } revision ? $"&after={revision}" : "")}");
        using var response = await AskAsync(() => new HttpRequestMessage(HttpMethod.Get, path), HttpCompletionOption.ResponseHeadersRead,
            cancellation);
        await ThrowIfRefusedAsync(response, cancellation);
        await using var stream = await response.Content.ReadAsStreamAsync(cancellation);
        using var reader = new StreamReader(stream);
        while (await reader.ReadLineAsync(cancellation) is { } line)
        {
            if (line.Length > 0)
                yield return JsonSerializer.Deserialize(line, OverlayNetJson.Default.VipLeaseEvent)!;
        }
    }

    private static string LeasePath(string set) => $"/v1/vip-leases/{set}";
}
