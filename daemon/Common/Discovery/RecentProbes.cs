namespace OverlayNet.Daemon.Discovery;

/// <summary>The last answer from each address, kept for a few rounds, so that one timeout does not make a manager look lost.</summary>
internal sealed class RecentProbes(TimeProvider time)
{
    private static readonly TimeSpan MaxAge = TimeSpan.FromSeconds(12);

    private volatile (ProbedNode Node, long At)[] _answers = [];

    public IEnumerable<ProbedNode> All => _answers.Select(answer => answer.Node);

    /// <summary>Takes the results of one round.</summary>
    public void Update(IEnumerable<ProbedNode> round) => _answers =
    [
        .. round.Where(node => node != new ProbedNode(node.Address, null)).Select(node => (Node: node, At: time.GetTimestamp()))
            .UnionBy(_answers.Where(answer => time.GetElapsedTime(answer.At) < MaxAge), answer => answer.Node.Address),
    ];

    public void Clear() => _answers = [];
}
