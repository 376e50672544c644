using System.Collections.Concurrent;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Probing;

/// <summary>Has other nodes send and watch probes, through this node's daemon.</summary>
internal sealed class RemoteProbes(NodeView node, ApiClient api)
{
    private readonly ConcurrentDictionary<string, Lazy<bool>> _reachable = [];

    /// <summary>Whether a node's API port takes connections. It is tried once, so that no other request waits for a dead node.</summary>
    public bool IsReachable(Node other) =>
        _reachable.GetOrAdd(other.Id, _ => new(() => Attempt.Connect(node.Host, null, other.Address, other.ApiPort) is null)).Value;

    /// <returns>Gets the report. If the node could not take part, it has only the reason.</returns>
    public Func<ProbeReport> Start(string nodeId, ProbeRequest request)
    {
        var problem = node.Condition != DaemonCondition.Running ? "this node's daemon does not answer"
            : node.Snapshot.Nodes.FirstOrDefault(known => known.Id == nodeId) is not { } other || !IsReachable(other)
                ? "its API port is unreachable"
                : null;
        var started = Call(() => api.SendAsync(NodesApi.StartTestPackets.For(nodeId), request, CancellationToken.None));
        var id = started is null ? "" : ApiClient.Parse(started, ProbeJson.Default.ProbeStarted).Id;
        return () => Call(() => api.SendAsync(NodesApi.FinishTestPackets.For(nodeId).For(id), CancellationToken.None)) is { } report
            ? ApiClient.Parse(report, ProbeJson.Default.ProbeReport)
            : new ProbeReport([], [], [$"{node.NodeNameOf(nodeId)} could not watch the probe: {problem}"]);

        byte[]? Call(Func<Task<byte[]>> send)
        {
            try
            {
                return problem is null ? send().GetAwaiter().GetResult() : null;
            }
            catch (Exception e) when (e is DaemonUnreachable or CommandFailure)
            {
                problem = e.Message;
                return null;
            }
        }
    }

    /// <summary>Has the first of some nodes that can do so send probes from its host.</summary>
    /// <returns>Null: none of the first two can.</returns>
    public (Node Sender, IReadOnlyList<SendOutcome> Outcomes)? SendFrom(IEnumerable<Node> candidates, IReadOnlyList<ProbePacket> probes)
    {
        foreach (var sender in candidates.Take(probes.Count == 0 ? 0 : 2))
        {
            var outcomes = sender.Id == node.NodeId
                ? ProbeSender.SendAll(node.Host, probes)
                : Start(sender.Id, new ProbeRequest(null, probes))().Outcomes;
            if (outcomes.Count == probes.Count)
                return (sender, outcomes);
        }
        return null;
    }
}
