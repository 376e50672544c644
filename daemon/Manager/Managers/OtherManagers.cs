using OverlayNet.Contracts;
using OverlayNet.Daemon.Discovery;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Managers;

/// <summary>Which stores the other managers serve, by their reports and by probes, and how those compare with this manager's.</summary>
/// <param name="http">Has only connections with this manager's certificate.</param>
/// <param name="known">The newest registry that this manager knows.</param>
internal sealed class OtherManagers(string clusterId, ManagerPeers peers, ManagerDirectory directory, IManagersNode node, HttpClient http,
    Func<ManagerStore> own, Func<Snapshot> known) : IOtherManagers
{
    private const double MaxUnconfirmedMs = 3000;

    // Does not expire: that store may go on granting leases and accepting changes while it cannot be reached.
    private volatile Supersession? _seen;

    public IEnumerable<Uri> Addresses => directory.Managers();

    /// <summary>The stores that other managers serve with a majority.</summary>
    public IEnumerable<ServingStore> Serving => peers.Reports.Where(IsServing)
        .Select(r => new ServingStore(known().Nodes.GetValueOrDefault(r.NodeId)?.Name ?? r.NodeId, r.Incarnation, r.StoreToken))
        .Concat(directory.Views.Where(view => view.Serving)
            .Select(view => new ServingStore(view.Node, view.Position.Incarnation, view.StoreToken)));

    public bool Serve => MajorityGeneration() is not null || Serving.Any(other => other.Incarnation >= (Own.Record?.Incarnation ?? 0));

    public long NewestElsewhere => Serving.Where(IsElsewhere).Select(other => other.Incarnation).DefaultIfEmpty().Max();

    /// <summary>The newest store that is served right now and supersedes the one in use; null: there is none.</summary>
    public ServingStore? Newer => Own.IsExternal ? null : Serving
        // While the member is rebuilt, the record already has the other store's token.
        .Where(other => other.Incarnation > Own.Switch?.Identity.Incarnation && (IsElsewhere(other) || Own.Record?.Incarnation == 0))
        .MaxBy(other => other.Incarnation);

    /// <summary>The same, but at any time since the store in use was opened.</summary>
    public ServingStore? NewerSeen => _seen is { } seen && seen.Incarnation == Own.Switch?.Identity.Incarnation ? seen.By : null;

    public bool IsSuperseded => NewerSeen is not null || Newer is not null;

    public bool CanJudge => known().Managers.Any() && !known().Managers.Any(EarlierReleases.IsRunBy);

    private ManagerStore Own => own();

    /// <summary>Remembers the <see cref="Newer"/> store. Call it about once a second.</summary>
    public void Observe()
    {
        if (Own.Switch?.Identity.Incarnation is { } incarnation && Newer is { } newer && newer.Incarnation > incarnation)
            _seen = new Supersession(incarnation, newer);
    }

    /// <summary>Whether the daemon of another manager answers requests from an etcd with a majority.</summary>
    public bool IsServing(string nodeId) =>
        peers.Reports.Any(report => report.NodeId == nodeId && IsServing(report) && report.Revision > 0);

    /// <summary>Whether a node answers, and will serve no store from an incarnation on, so that waiting for it would never end.</summary>
    public bool IsBehind(string name, long incarnation) => directory.Views.Any(view =>
        view.Node == name && !view.Serving && (!view.HasData || view.Stalled || view.Position.Incarnation < incarnation));

    public Task<StoreJoinResponse> JoinAsync(StoreJoinRequest request, CancellationToken cancel) =>
        node.JoinStoreAsync(request, http, MajorityGeneration, cancel);

    private bool IsServing(ManagerReport report) =>
        report is { Store: "etcd", ConfirmedMsAgo: >= 0 and < MaxUnconfirmedMs } && report.ClusterId == clusterId;

    private bool IsElsewhere(ServingStore other) => other.Token is null || other.Token != Own.Record?.Token;

    /// <summary>
    /// What the other members of this manager's store serve, unless another store is newer. A diverged member may have begun a later
    /// generation by itself, and must still be rebuilt from them.
    /// </summary>
    private long? MajorityGeneration() =>
        Serving.MaxBy(other => other.Incarnation) is { } newest && !IsElsewhere(newest) ? newest.Incarnation : null;

    private sealed record Supersession(long Incarnation, ServingStore By);
}
