using OverlayNet.Contracts;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Capture.Sources;

namespace OverlayNet.Tools.Capture.Live;

/// <summary>Gives links their capture points, and reports points that appear, that are lost, and that were captured too late.</summary>
/// <param name="prefix">Before each name: the node's, in a capture on several nodes.</param>
/// <param name="template">Has the origin, filter and comment of all points.</param>
internal sealed class LivePoints(string prefix, CaptureInterface template, Action<Action<ICaptureListener>> tell)
{
    // A link that is replaced, or is removed with its last container, is no fault.
    private const long GraceNs = 1_000_000_000;
    private readonly Dictionary<string, Watched> _watched = [];
    private readonly HashSet<Finding> _noticed = [];
    private bool _hasStarted;
    private string? _missing;

    /// <param name="opened">Taps that have been opened since the last call.</param>
    public void Update(IReadOnlyCollection<Tap> taps, PointPlanner planner, IReadOnlyCollection<Tap> opened, long nowNs)
    {
        var planned = taps.SelectMany(tap => tap.Present.Select(link => (Tap: tap, Link: link, Plan: planner.Plan(tap, link.Link))))
            .OrderBy(one => one.Plan?.Order).ThenBy(one => one.Plan?.Name, StringComparer.Ordinal).ToList();
        foreach (var (tap, link, plan) in planned)
        {
            // It keeps the name of its removed endpoint. A new one is announced when it has a name.
            var isUnknown = planner.IsUnknownPort(tap.Kind, link.Link);
            if (plan is null)
                Retire(link, isDeliberate: !isUnknown, nowNs);
            if (plan is null || (isUnknown && link.Point is not null))
                continue;
            if (link.Point?.Name != prefix + plan.Name)
                (link.Point, link.IsAnnounced) = (Create(tap, link.Link, plan), false);
            var hasMissed = link.IsFilteredOut || opened.Contains(tap);
            if (!isUnknown)
                Watch(tap, link, plan, isLate: (plan.IsContainer || tap.Kind == TapKind.WireGuard) && hasMissed, nowNs);
        }
        // Drops belong to a ring. They stand under the point that carries everybody's packets, not under some container.
        foreach (var (tap, link, _) in planned.OrderBy(one =>
            one.Plan is { IsEssential: true } ? 0 : one.Plan is { IsContainer: false } ? 1 : 2))
            tap.CountPoint ??= link.IsAnnounced ? link.Point : null;
        foreach (var tap in taps)
            tap.SetPromiscuous(
                [.. planned.Where(one => one.Tap == tap && one.Plan?.IsPromiscuous == true).Select(one => one.Link.Link.Index)]);
        ReportLost(planner, nowNs);
        _hasStarted = true;
    }

    /// <summary>For the packets of a link that was gone before it could be listed.</summary>
    public CaptureInterface Unnamed(string network) =>
        new(template.Origin, $"{prefix}{network}/removed-port", LinkType.Ethernet) { Filter = template.Filter, NetworkLink = "" };

    /// <param name="missing">The captured object, if it does not exist now.</param>
    public void Follow(string? missing)
    {
        var (before, now) = (_missing, _missing = missing);
        if (now != before)
            tell(listener => listener.Say(now is null ? $"{before} exists again" : $"{now} has been removed; waiting for it to return"));
    }

    public void Notice(Finding notice)
    {
        if (_noticed.Add(notice))
            tell(listener => listener.Notice(notice));
    }

    public void End()
    {
        if (_missing is { } missing)
            tell(listener => listener.Notice(CaptureNotice.Info(CaptureNotice.PointLost, missing, "it was removed during the capture")));
    }

    /// <summary>A link that is not wanted any more keeps its point for the packets that are still waiting.</summary>
    private void Retire(TapLink link, bool isDeliberate, long nowNs)
    {
        if (link.Point is not { } point)
            return;
        // The underlay stops being a point when it loses the node's address, which is a loss.
        if (isDeliberate && point.Name != prefix + PointPlanner.Underlay)
            _watched.Remove(point.Name);
        point.LostNs ??= nowNs;
        link.Point = nowNs - point.LostNs > GraceNs ? null : point;
    }

    private CaptureInterface Create(Tap tap, Link link, PointPlan plan) =>
        new(template.Origin, prefix + plan.Name, LinkType.Ethernet)
        {
            Description = plan.Description,
            Filter = template.Filter,
            Comment = template.Comment,
            NetworkLink = tap.Kind == TapKind.Network ? link.Name : null,
            HostLink = tap.Kind == TapKind.Host ? link.Name : null,
        };

    private void Watch(Tap tap, TapLink link, PointPlan plan, bool isLate, long nowNs)
    {
        var point = link.Point!;
        var isNew = !link.IsAnnounced;
        link.IsAnnounced = true;
        if (isNew)
            tell(listener => listener.Described(point));
        if (isNew && isLate && _hasStarted)
            tell(listener => listener.Notice(CaptureNotice.Info(CaptureNotice.Late, point.Name,
                $"it was captured from {PacketText.TimeOf(nowNs)} on, so its first packets may be missing")));
        var isWorking = link.Link.IsUp && (tap.Kind != TapKind.Host || link.Link.Flags.HasFlag(LinkFlags.LowerUp));
        if (!_watched.TryGetValue(point.Name, out var watched))
        {
            // A new link is down for a moment.
            if (!isWorking && !plan.IsEssential)
                return;
            _watched[point.Name] = watched = new Watched { Tap = tap.Kind, Point = point, Plan = plan, WorkingNs = nowNs };
        }
        if (!isWorking)
            return;
        if (watched.IsReported)
            tell(listener => listener.Say($"capture point {point.Name} is back"));
        (watched.Point, watched.Plan, watched.WorkingNs, watched.IsReported, point.LostNs) = (point, plan, nowNs, false, null);
    }

    private void ReportLost(PointPlanner planner, long nowNs)
    {
        if (_watched.Values.Any(watched => watched.WorkingNs != nowNs && watched.Tap == TapKind.Host && planner.Needs(watched.Tap)))
            template.Origin.InterruptedNs = nowNs;
        foreach (var (name, watched) in _watched.Where(one => one.Value.WorkingNs != nowNs && !one.Value.IsReported).ToList())
        {
            watched.Point.LostNs ??= watched.WorkingNs;
            if (!watched.Plan.IsContainer && nowNs - watched.WorkingNs < GraceNs)
                continue;
            tell(listener => listener.Say($"capture point {name} is gone"));
            if (watched.Plan.IsEssential && planner.Needs(watched.Tap))
            {
                watched.IsReported = true;
                tell(listener => listener.Notice(CaptureNotice.Warning(CaptureNotice.PointLost, name,
                    $"the interface was down or missing after {PacketText.TimeOf(watched.WorkingNs)}",
                        "run 'overlaynet doctor' on this node")));
                continue;
            }
            _watched.Remove(name);
        }
    }

    private sealed class Watched
    {
        public required TapKind Tap { get; init; }

        public required CaptureInterface Point { get; set; }

        public required PointPlan Plan { get; set; }

        /// <summary>When a link with this point's name was last seen working.</summary>
        public long WorkingNs { get; set; }

        public bool IsReported { get; set; }
    }
}
