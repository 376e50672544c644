using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Security;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Reachability;

/// <summary>Asks other nodes directly, over the underlay and with mutual TLS. It needs no manager.</summary>
internal static class NodeQueries
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(1.5);

    /// <returns>Without the nodes that do not answer in time, or whose release lacks the route.</returns>
    public static async Task<List<(Node Node, TAnswer Answer)>> AskAsync<TAnswer>(HttpClient http, IEnumerable<Node> nodes,
        ApiOperation<NoBody, TAnswer> operation, CancellationToken stop) where TAnswer : class
    {
        using var timeout = stop.WithTimeout(Timeout);
        var answers = await Task.WhenAll(nodes.Select(async node => (Node: node, Answer: await AskOneAsync(node))));
        stop.ThrowIfCancellationRequested();
        return [.. answers.Where(one => one.Answer is not null).Select(one => (one.Node, one.Answer!))];

        async Task<TAnswer?> AskOneAsync(Node node)
        {
            try
            {
                return JsonSerializer.Deserialize(
                    await http.GetByteArrayAsync(HostPort.Of(node).ToUri(operation.Target), timeout.Token), operation.Response!);
            }
            catch (Exception e) when (e is HttpRequestException or IOException or OperationCanceledException or JsonException)
            {
                return null;
            }
        }
    }
}
