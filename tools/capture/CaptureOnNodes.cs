using OverlayNet.Contracts;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Capture.Cluster;
using OverlayNet.Tools.Capture.Live;
using OverlayNet.Tools.Capture.Selections;
using OverlayNet.Tools.Capture.Sources;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture;

/// <summary>The sources of a capture on several nodes. This node captures by itself; the others are asked through the daemons.</summary>
/// <param name="closed">Ends the other nodes' captures.</param>
internal sealed class CaptureOnNodes(ApiClient api, ClusterHistory cluster, LiveOptions local, PickOptions pick, CancellationToken closed)
{
    private const string Every = "all";

    /// <param name="names">Names or IDs of nodes, or "all", which includes the nodes that join later.</param>
    /// <exception cref="CommandFailure">There is no such node or object, or no node captures.</exception>
    public async Task<CaptureInput> OpenAsync(IReadOnlyCollection<string> names, int? megabytes, Action<string> say)
    {
        var nodes = names.Contains(Every) ? All() : [.. names.Select(Find).DistinctBy(node => node.Id)];
        // Before any node is asked, so that a wrong name is one error.
        Selection.Of(local.Target, cluster.Latest, local.NodeId, _ => false);
        var request = new NodeRequest(Query(), megabytes ?? NodeRequest.DefaultMegabytes, node => cluster.Latest.Node(node.Id) is not null);
        var remote = nodes.Where(node => node.Id != local.NodeId).Select(Remote).ToList();
        await Task.WhenAll(remote.Select(source => source.TryOpenAsync()));
        var failed = remote.FindAll(source => source.Failure is not null);
        failed.ForEach(source => say($"skipping node {source.Name}: {source.Failure!.Message}"));
        var here = nodes.Find(node => node.Id == local.NodeId);
        if (here is null && failed.Count == remote.Count)
            throw failed[0].Failure!;
        var known = nodes.Select(node => node.Id).ToHashSet();
        var seen = cluster.Latest;
        return new CaptureInput(
            [.. here is null ? [] : (ICaptureSource[])[new LiveSource(local with { NodeName = here.Name, Waits = true }, pick, cluster)],
                .. remote],
            IsLive: true)
        {
            Remarks = [.. remote.Select(source => source.Comment).OfType<string>()],
            Notices = failed.ConvertAll(source => source.Lost(source.Failure!.Message)),
            Tick = Joined,
        };

        NodeSource Remote(Node node) => new(api, node, request, pick.Decoder, closed);

        IEnumerable<ICaptureSource> Joined()
        {
            if (!names.Contains(Every) || seen == cluster.Latest)
                return [];
            seen = cluster.Latest;
            return [.. All().Where(node => known.Add(node.Id)).Select(Remote)];
        }
    }

    private List<Node> All() =>
        [.. cluster.Latest.Snapshot.Nodes.Where(node => !node.Witness).OrderBy(node => node.Name, StringComparer.Ordinal)];

    private Node Find(string name) => cluster.Latest.Snapshot.Nodes is var nodes
        && (nodes.FirstOrDefault(node => node.Name == name)
            ?? nodes.FirstOrDefault(node => node.Id.StartsWith(name, StringComparison.Ordinal)))
        is { } found
        ? found
        : throw new CommandFailure(ExitCodes.BadInput, $"--on '{name}': there is no such node", "see 'overlaynet node ls'");

    private (string Name, string? Value)[] Query() =>
    [
        ("snap", Text.Number(local.SnapLength)), ("service", local.Target.Service),
        ("endpoint", local.Target.Endpoint), ("network", local.Target.Network), ("node", local.Target.Node),
        ("vip", local.Target.Vip?.ToString()), ("filter", pick.Filter?.Text.ReplaceLineEndings(" ").Replace('\t', ' ')),
    ];
}
