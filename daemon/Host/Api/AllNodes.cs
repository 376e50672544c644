using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Security;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Api;

/// <summary>Asks several nodes at once for what only they know.</summary>
internal static class AllNodes
{
    private const int MaxParallel = 64;

    /// <param name="here">This node's own answer.</param>
    /// <returns>In the order of the nodes' names, with null for a node that does not answer in time.</returns>
    public static async Task<(Node Node, T? Answer)[]> AskAsync<T>(ILocalNode daemon, IEnumerable<Node> nodes,
        ApiOperation<NoBody, T> operation, Func<T> here, TimeSpan timeout, CancellationToken cancellation) where T : class
    {
        using var deadline = cancellation.WithTimeout(timeout);
        var self = daemon.RequireMember().Membership.NodeId;
        var answers = nodes.OrderBy(node => node.Name, StringComparer.Ordinal).Select(node => (Node: node, Answer: (T?)null)).ToArray();
        await Parallel.ForAsync(0, answers.Length, new ParallelOptions { MaxDegreeOfParallelism = MaxParallel }, async (index, _) =>
            answers[index].Answer = answers[index].Node is var node && node.Id == self ? here()
                : node.State == NodeState.Ready ? await AskAsync(daemon.NodeHttp, node, operation, deadline.Token)
                : null);
        return answers;
    }

    private static async Task<T?> AskAsync<T>(HttpClient http, Node node, ApiOperation<NoBody, T> operation, CancellationToken stop)
        where T : class
    {
        try
        {
            return JsonSerializer.Deserialize(await http.GetByteArrayAsync(HostPort.Of(node).ToUri(operation.Target), stop),
                operation.Response!);
        }
        catch (Exception e) when (e is HttpRequestException or IOException or OperationCanceledException or JsonException)
        {
            return null;
        }
    }
}
