using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Sync;

/// <summary>The last answer of each node, kept for a few rounds of probes, so that one timeout does not make a manager look lost.</summary>
internal sealed class RecentViews(TimeProvider time)
{
    private static readonly TimeSpan MaxAge = TimeSpan.FromSeconds(12);

    private volatile (ManagersView View, long At)[] _answers = [];

    public IEnumerable<ManagersView> All => _answers.Select(answer => answer.View);

    /// <summary>Takes the answers to one round.</summary>
    public void Update(IEnumerable<ManagersView> views) => _answers =
    [
        .. views.Select(view => (View: view, At: time.GetTimestamp()))
            .UnionBy(_answers.Where(answer => time.GetElapsedTime(answer.At) < MaxAge), answer => answer.View.Node),
    ];
}
