using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Tools.Capture.Cluster;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Capture.Selections;
using OverlayNet.Tools.Capture.Sources;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture.Live;

/// <param name="NodeName">Set in a capture on several nodes, whose points have it in front.</param>
/// <param name="Waits">It also starts where the object's network is not set up.</param>
internal sealed record LiveOptions(CaptureTarget Target, string NodeId, string? NodeName, int SnapLength, int VxlanPort, bool Waits);

/// <summary>
/// The capture on this node. Packets are held for a moment before they are selected: that puts those of different rings in time order,
/// and lets the registry's news about a container arrive before its first packets are judged.
/// </summary>
internal sealed class LiveSource : ICaptureSource, IDisposable
{
    private const long OrderNs = 3 * PacketRing.BlockTimeoutMs * 1_000_000, HoldNs = 250_000_000;

    // Docker tells a restarted container's name only after its process has started.
    private const long NamingNs = 15_000_000_000;

    // Longer than a busy host delays a thread.
    private const long MaxPauseNs = 5_000_000_000;
    private const long RefreshNs = 250_000_000, CountNs = 50_000_000;
    private const int MaxHeldBytes = 16 << 20, HeldPacketBytes = 128, MaxAtOnce = 256;

    // However short the snap length, an object needs the inner headers, and a filter may look at the payload.
    private const int HeaderBytes = 256, FilterBytes = 1664;

    private readonly PriorityQueue<(Tap Tap, RingPacket Frame), (long TimeNs, long Number)> _held = new();
    private readonly List<Action<ICaptureListener>> _news = [];
    private readonly CaptureOrigin _origin;
    private readonly LiveOptions _options;
    private readonly PickOptions _pick;
    private readonly ClusterHistory _history;
    private readonly Selection _selection;
    private readonly LiveTaps _taps;
    private readonly LivePoints _points;
    private (ClusterView View, CaptureScope Scope) _current;
    private CaptureInterface? _unnamed;
    private long _heldBytes, _number, _refreshedNs, _countedNs;
    private bool _hasUnknownLink;

    // From when to when the captured endpoint was last missing.
    private (long SinceNs, long UntilNs) _unnamedSpan;

    /// <summary>Starts to capture.</summary>
    /// <exception cref="CommandFailure">There is no such object, nothing of it is on this node, or there is no permission.</exception>
    public LiveSource(LiveOptions options, PickOptions pick, ClusterHistory history)
    {
        (_options, _pick, _history, _origin) = (options, pick, history, new CaptureOrigin(options.NodeName ?? "this node", isLive: true));
        var excluded = pick.ExcludedPorts.Count == 0 ? null
            : string.Join(" or ", pick.ExcludedPorts.Select(port => $"tcp port {Text.Number(port)}"));
        _taps = new LiveTaps(new KernelFilters(pick.Filter, options.VxlanPort, excluded),
            Math.Max(options.SnapLength, pick.Filter is null ? HeaderBytes : FilterBytes));
        _selection = Selection.Of(options.Target, history.Latest, options.NodeId, new SecondaryAddresses(_taps, history).Contains);
        var view = history.Latest;
        _current = (view, _selection.ScopeIn(view));
        _points = new LivePoints(options.NodeName is { } node ? $"{node}:" : "", new CaptureInterface(_origin, "", LinkType.Ethernet)
        {
            // A reader of the file must know if it has only one host's packets.
            Filter = CaptureInterface.BothFilters(_current.Scope.IsOneHost ? _current.Scope.HostFilter : null, pick.Filter?.Text),
            Comment = options.NodeName is null ? null : "timestamps of all nodes are relative to this node's clock",
        }, _news.Add);
        try
        {
            Refresh(WallClock.Nanoseconds);
            Verify();
        }
        catch
        {
            _taps.Dispose();
            throw;
        }
    }

    public string Name => _origin.Name;

    public bool MayFallSilent => false;

    public void Run(SourceFeed feed, CaptureEnd end)
    {
        using var taps = _taps;
        using var poll = new PollSet();
        var picker = new PacketPicker(_pick, feed, IsOfObject);
        for (var reachedNs = long.MinValue; reachedNs < end.TimeNs;)
        {
            var nowNs = WallClock.Nanoseconds;
            var readNs = Read(nowNs);
            if (_hasUnknownLink || Math.Abs(nowNs - _refreshedNs) > RefreshNs || _history.Latest != _current.View)
                Refresh(nowNs);
            else if (_taps.IsWaiting && _taps.Reconcile(Planner().Taps, _current.Scope, Close))
                Refresh(nowNs);
            Deliver(feed);
            var orderedNs = Math.Min(readNs, nowNs - OrderNs);
            reachedNs = Release(picker, end.IsRequested ? orderedNs : Math.Min(readNs, DueNs(nowNs)), orderedNs, end);
            if (Math.Abs(nowNs - _countedNs) > CountNs)
                Count(Math.Min(reachedNs, end.TimeNs), nowNs);
            Deliver(feed);
            feed.Reach(reachedNs);
            if (readNs == nowNs)
                poll.Wait([.. _taps.Open.Select(tap => tap.Ring.Fd)], TimeSpan.FromMilliseconds(PacketRing.BlockTimeoutMs));
        }
        Count(end.TimeNs, end.TimeNs);
        _points.End();
        Deliver(feed);
    }

    /// <summary>Only if it is not run.</summary>
    public void Dispose() => _taps.Dispose();

    private void Verify()
    {
        var (view, scope) = _current;
        if (view.Node(_options.NodeId) is not { } self)
            throw new CommandFailure(ExitCodes.Failed, "this node is not in the cluster's node list",
                "check with 'overlaynet status' that this node is a member of the cluster");
        if (!_options.Waits && scope.Network is { } network && _taps.Open.All(tap => tap.Kind != TapKind.Network))
            throw new CommandFailure(ExitCodes.BadInput, $"network {network.Name} is not set up on this node",
                "capture on a node that has endpoints in this network ('overlaynet endpoint ls' lists them), or add --wait");
        if (_taps.Open.Any(tap => tap.Kind == TapKind.Host) && !_taps.LocalAddresses.Contains(self.HostAddress))
            throw new CommandFailure(ExitCodes.Failed, $"no interface of this host has the node's address {self.HostAddress}",
                "run the command on the node itself, in the same network namespace as overlaynetd");
    }

    private long DueNs(long nowNs) =>
        Math.Min(nowNs - HoldNs, _current.Scope.AwaitsName ? Math.Max(_unnamedSpan.SinceNs, nowNs - NamingNs) : long.MaxValue);

    private PointPlanner Planner() => new(_current.Scope, _current.View, _options.NodeId, _taps.HostAddresses);

    private void Refresh(long nowNs)
    {
        var awaited = _current.Scope.AwaitsName;
        var hasChanged = _refreshedNs == 0 || _history.Latest != _current.View;
        if (_refreshedNs != 0 && nowNs - _refreshedNs > MaxPauseNs)
            _points.Notice(CaptureNotice.Info(CaptureNotice.Incomplete, "pause",
                "the capture was suspended or blocked, and may lack the packets of containers that came or went meanwhile"));
        if (_history.Latest is var view && view != _current.View)
            _current = (view, _selection.ScopeIn(view));
        if (awaited || _current.Scope.AwaitsName)
            _unnamedSpan = (awaited ? _unnamedSpan.SinceNs : nowNs, nowNs);
        _taps.Reconcile(Planner().Taps, _current.Scope, Close);
        var opened = _taps.Open.Where(tap => tap.ReadNs == 0).ToList();
        _taps.ReadLinks(nowNs);
        var planner = Planner();
        _points.Follow(_current.Scope.Missing);
        foreach (var hint in hasChanged && _pick.Filter is { } filter ? FilterHints.Of(filter, _current.Scope, _current.View) : [])
            _points.Notice(hint);
        if (_current.Scope.Caveat is { } caveat)
            _points.Notice(caveat);
        _points.Update(_taps.Open, planner, opened, nowNs);
        foreach (var tap in _taps.Open)
            _taps.SetFilter(tap, _current.Scope, link => link.Point is null && !planner.IsUnknownPort(tap.Kind, link.Link)
                && !(_current.Scope.AwaitsName && tap.Kind == TapKind.Network && link.FirstSeenNs >= _unnamedSpan.SinceNs
                    && nowNs - link.FirstSeenNs < NamingNs));
        (_refreshedNs, _hasUnknownLink) = (nowNs, false);
    }

    /// <returns>Every packet from before this time has been read, or is in a block that the kernel has not handed over yet.</returns>
    private long Read(long nowNs)
    {
        var readNs = nowNs;
        foreach (var tap in _taps.Open)
        {
            for (var count = 1; tap.Ring.TryRead(out var frame); count++)
            {
                Hold(tap, frame);
                // A ring with more to read may have earlier packets than the others' latest.
                if (count < MaxAtOnce && _heldBytes < 2 * MaxHeldBytes)
                    continue;
                readNs = Math.Min(readNs - 1, frame.TimeNs);
                break;
            }
        }
        return readNs;
    }

    private void Hold(Tap tap, in RingPacket frame)
    {
        if (!tap.Links.TryGetValue(frame.Interface, out var link))
            _hasUnknownLink |= frame.TimeNs > tap.ReadNs;
        // A loopback interface shows each packet twice.
        else if (link.IsFilteredOut || (frame.IsOutgoing && link.Link.Flags.HasFlag(LinkFlags.Loopback)))
            return;
        _held.Enqueue((tap, frame), (frame.TimeNs, _number++));
        _heldBytes += frame.Data.Length + HeldPacketBytes;
    }

    /// <param name="dueNs">Packets from before this time are released.</param>
    /// <param name="orderedNs">And from before this time, while too much is held.</param>
    /// <returns>Every packet from before this time has been released.</returns>
    private long Release(PacketPicker picker, long dueNs, long orderedNs, CaptureEnd end)
    {
        // A packet from the future was stamped before the clock was set back.
        var futureNs = WallClock.Nanoseconds + HoldNs;
        while (_held.TryPeek(out var next, out var key) && (key.TimeNs <= dueNs || key.TimeNs > futureNs
            || (_heldBytes > MaxHeldBytes && key.TimeNs <= orderedNs) || _heldBytes >= 2 * MaxHeldBytes))
        {
            var (tap, frame) = _held.Dequeue();
            _heldBytes -= frame.Data.Length + HeldPacketBytes;
            if (key.TimeNs > dueNs && _current.Scope is { AwaitsName: true, Missing: { } missing })
                _points.Notice(CaptureNotice.Info(CaptureNotice.Late, missing,
                    "there was too much traffic to hold while it was missing, so its first packets after that may be missing"));
            dueNs = key.TimeNs > futureNs ? dueNs : Math.Max(dueNs, key.TimeNs);
            if (frame.TimeNs <= end.TimeNs && PointOf(tap, frame.Interface) is { } point)
                picker.Pick(RecordOf(frame, point));
        }
        return dueNs;
    }

    /// <summary>A bare IP packet gets an Ethernet header, because tcpdump cannot read a file with two link types.</summary>
    private static CaptureRecord RecordOf(in RingPacket frame, CaptureInterface point)
    {
        var type = frame.Data is [>= 0x60, ..] ? PacketDecoder.EtherTypeIpv6 : PacketDecoder.EtherTypeIpv4;
        var data = frame.IsEthernet ? frame.Data : [.. new byte[12], (byte)(type >> 8), (byte)type, .. frame.Data];
        return new(point, frame.TimeNs, frame.Length + data.Length - frame.Data.Length, data) { IsOutgoing = frame.IsOutgoing };
    }

    private CaptureInterface? PointOf(Tap tap, int index) => tap.Links.TryGetValue(index, out var link) ? link.Point
        : tap.Kind == TapKind.Network && _current.Scope is { OnlyLinks: null, Network: { } network }
            ? _unnamed ??= _points.Unnamed(network.Name)
        : null;

    private bool IsOfObject(in CapturedPacket captured)
    {
        var wasUnnamed = captured.TimeNs >= _unnamedSpan.SinceNs && captured.TimeNs <= _unnamedSpan.UntilNs;
        var (then, soon) = (_history.At(captured.TimeNs), _history.At((wasUnnamed ? _unnamedSpan.UntilNs : captured.TimeNs) + HoldNs));
        return _selection.Contains(captured, then) || (soon != then && _selection.Contains(captured, soon));
    }

    private void Close(Tap tap)
    {
        Thread.Sleep(TimeSpan.FromTicks(OrderNs / 100));
        for (var until = WallClock.Nanoseconds; tap.Ring.TryRead(out var frame) && frame.TimeNs < until;)
            Hold(tap, frame);
        Count(tap, _origin.LastNs);
    }

    private void Count(long reachedNs, long nowNs)
    {
        _countedNs = nowNs;
        _origin.Cover(reachedNs);
        foreach (var tap in _taps.Open)
            Count(tap, reachedNs);
    }

    private void Count(Tap tap, long reachedNs)
    {
        var (received, dropped) = tap.Counts;
        _origin.HasDrops |= dropped > 0;
        if (tap.CountPoint is { } point)
            _news.Add(listener => listener.Counted(new CaptureCounts(point, reachedNs, received, dropped)));
    }

    private void Deliver(SourceFeed feed)
    {
        _news.ForEach(feed.Tell);
        _news.Clear();
    }
}
