using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Policy;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Api;

/// <summary>Routes about network policy. Those that only read need no manager.</summary>
internal static class PolicyRoutes
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(10);

    public static ApiRoute Manager { get; } = PolicyApi.Change.Answer((call, change) =>
        call.Registry.Networks.ChangePolicyAsync(call.Route("ref"), change, call.By, call.Aborted));

    public static IEnumerable<ApiRoute> Local(INodeControl daemon) =>
    [
        PolicyApi.Flows.Answer(call => CollectAsync(call, daemon)),
        PolicyApi.Check.Answer(call => PolicyQuery.Check(
            daemon.RequireMember().Follower.Current, call.Query("network"), call.Query("from") ?? "", call.Query("to") ?? "")),
    ];

    /// <summary>The route by which other nodes ask this one.</summary>
    public static ApiRoute ForOtherNodes(PolicyMonitor monitor) => NodeToNodeApi.Flows.Answer(call => monitor.Read(call.Route("id")));

    private static async Task<List<NetworkFlows>> CollectAsync(ApiCall call, INodeControl daemon)
    {
        var snapshot = daemon.RequireMember().Follower.Current;
        var networks = call.Query("network") is { } reference ? [Resolve.Network(snapshot, reference)]
            : snapshot.Networks.Values.Where(network => network.Policy is not null).OrderBy(network => network.Name, StringComparer.Ordinal)
                .ToList();
        // Also those that no longer have the network, which keep what they recorded there.
        var nodes = snapshot.DataNodes.Where(node => node.Features.Contains(NetworkPolicy.Feature)).ToList();
        return [.. await Task.WhenAll(networks.Select(async network => Merge(network, await AllNodes.AskAsync(daemon, nodes,
            NodeToNodeApi.Flows.For(network.Id), () => daemon.Services.Policy.Read(network.Id), Timeout, call.Aborted))))];
    }

    private static NetworkFlows Merge(Network network, (Node Node, NodeFlows? Answer)[] nodes)
    {
        var rules = PolicyRules.Of(network.Policy);
        return new(network.Name,
            [
                .. nodes.SelectMany(one => one.Answer?.Flows ?? []).GroupBy(flow => flow.Key())
                    .OrderBy(same => same.Key, StringComparer.Ordinal)
                    .Select(same => same.Aggregate((one, other) => one.Merge(other)) with { Verdict = rules.Judge(same.First()) }),
            ],
            [
                .. nodes.Where(one => one.Answer is null).Select(one => $"node {one.Node.Name} does not answer, so its flows are missing"),
                .. nodes.Where(one => one.Answer?.OverflowAtUnixMs > 0)
                    .Select(one => $"node {one.Node.Name} lacked room for more flows at " +
                        $"{DateTimeOffset.FromUnixTimeMilliseconds(one.Answer!.OverflowAtUnixMs):u}, so some are missing"),
            ])
        { LacksNodes = Array.Exists(nodes, one => one.Answer is null) };
    }
}
