using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Capture.Cluster;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Capture.Findings;
using OverlayNet.Tools.Capture.Sources;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture;

/// <summary>The sources of one capture.</summary>
/// <param name="IsLive">They capture now, so they cannot wait for the screen.</param>
internal sealed record CaptureInput(IReadOnlyList<ICaptureSource> Sources, bool IsLive)
{
    /// <summary>Lines for standard error, after the list of capture points.</summary>
    public IReadOnlyList<string> Remarks { get; init; } = [];

    public IReadOnlyList<Finding> Notices { get; init; } = [];

    /// <summary>Called many times a second. It returns sources to add, such as a node that has joined.</summary>
    public Func<IEnumerable<ICaptureSource>> Tick { get; init; } = () => [];
}

/// <summary>One run of <c>overlaynet capture</c>: packets come in, go to the rules, the file and the screen; findings come out.</summary>
internal sealed class CaptureSession(CaptureOptions options, RuleContext context, CaptureScreen screen) : ICaptureListener, IDisposable
{
    private const long LiveQueueBytes = 16 << 20, FileQueueBytes = 1 << 19;
    private const PosixSignal User1 = (PosixSignal)10, User2 = (PosixSignal)12;
    private const string OutputClosed = "standard output was closed";

    // Reading the clock costs as much as a rule.
    private const int PacketsPerLook = 16;
    private static readonly TimeSpan Idle = TimeSpan.FromMilliseconds(20), TickInterval = TimeSpan.FromMilliseconds(50);

    // After the end, how long a source that sends nothing is waited for, and a screen that takes nothing after a signal.
    private static readonly TimeSpan LastPackets = TimeSpan.FromSeconds(2.5), LastLines = TimeSpan.FromSeconds(5);

    private readonly CaptureEnd _end = new();
    private readonly FindingRules _rules = new(context);
    private readonly PacketDecoder _decoder = new(context.VxlanPort);
    private readonly PacketJson _json = new();
    private readonly FileSeries _series = new();
    private readonly Dictionary<CaptureInterface, long> _dropped = [];
    private readonly HashSet<SourceFeed> _silent = [];
    private readonly Stopwatch _running = new(), _sinceTick = Stopwatch.StartNew();
    private readonly List<CaptureInterface> _firstPoints = [];
    private List<Action>? _untilStarted = [];
    private CaptureSink? _sink;
    private bool _isLive;
    private volatile bool _isSignalled;
    private long _packets, _unshown, _lastNs = long.MinValue;

    /// <summary>Runs until the sources end, a limit is reached, a signal arrives, or nobody reads the output.</summary>
    /// <returns>The exit code, which says whether an error was found.</returns>
    /// <exception cref="CommandFailure">The input is invalid, or the output cannot be written. Findings have been printed
    /// before.</exception>
    public int Run(CaptureInput input, CancellationToken cancellation)
    {
        _isLive = input.IsLive;
        using var interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, OnSignal);
        using var terminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, OnSignal);
        using var hangUp = PosixSignalRegistration.Create(PosixSignal.SIGHUP, OnSignal);
        // Scripts send these to tcpdump for statistics and for a flush. They must not end the capture.
        using var statistics = PosixSignalRegistration.Create(User1, signal => signal.Cancel = true);
        using var flush = PosixSignalRegistration.Create(User2, signal => signal.Cancel = true);
        using var cancelled = cancellation.Register(() => _end.RequestNow());
        using var merge = new SourceMerge(this, TimeProvider.System, _isLive ? LiveQueueBytes : FileQueueBytes);
        foreach (var source in input.Sources)
            merge.Start(source, _end);
        CommandFailure? failure = null;
        var isComplete = false;
        try
        {
            Start(merge, input);
            isComplete = Pump(merge, input);
            _sink?.Finish(isComplete ? long.MaxValue : _lastNs);
        }
        catch (IOException) when (options.Write == "-" && Descriptor.IsBroken(Descriptor.StandardOutput))
        {
            _end.RequestNow(OutputClosed);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException && _sink is not null)
        {
            failure = new CommandFailure(ExitCodes.Failed,
                $"cannot write the capture to {(options.Write == "-" ? "standard output" : $"'{options.Write}'")}: {e.Message}", null);
        }
        _sink?.Dispose();
        var code = merge.Failure is not null && _packets == 0 ? ExitCodes.Failed : Report(merge, isComplete);
        while (!screen.TryFinish(LastLines) && !_isSignalled)
        {
            // The reader may be a pager.
        }
        merge.Failure?.Throw();
        return failure is null ? code : throw failure;
    }

    public void Described(CaptureInterface point)
    {
        if (_untilStarted is null)
            screen.Say($"also capturing at {point.Name}");
        else
            _firstPoints.Add(point);
        OnceStarted(() => _sink?.Describe(point));
    }

    public void Counted(CaptureCounts counts)
    {
        _series.See(counts);
        if (counts.Dropped > 0)
            _dropped[counts.Interface] = counts.Dropped;
        OnceStarted(() => _sink?.Count(counts));
    }

    public void Say(string line) => screen.Say(line);

    public void Notice(Finding notice)
    {
        if (context.Log.Notice(notice))
            OnceStarted(() => _sink?.Notice(notice));
    }

    public void Dispose()
    {
        _sink?.Dispose();
        _json.Dispose();
    }

    // The second signal ends the program at once. A hang-up often comes twice, from the terminal and from the shell.
    private void OnSignal(PosixSignalContext signal)
    {
        signal.Cancel = !_isSignalled || signal.Signal == PosixSignal.SIGHUP || _end.Elapsed < LastPackets;
        _isSignalled = true;
        _end.RequestNow();
    }

    private void OnceStarted(Action action)
    {
        if (_untilStarted is null)
            action();
        else
            _untilStarted.Add(action);
    }

    /// <summary>Creates the file only when every input has proved valid, and says so once every node is capturing.</summary>
    private void Start(SourceMerge merge, CaptureInput input)
    {
        for (merge.DeliverNews(); !merge.Feeds.All(feed => feed.HasStarted || IsOverdue(feed)); merge.DeliverNews())
            merge.Wait(Idle / 4);
        if (merge.Failure is not null && merge.Feeds.Any(feed => feed.HasEnded))
            merge.Failure.Throw();
        _sink = options.Write is null ? null : new CaptureSink(options, _isLive ? null : context.Filter?.Text, screen.Say);
        var deferred = _untilStarted!;
        _untilStarted = null;
        deferred.ForEach(action => action());
        _sink?.Flush(long.MinValue);
        var names = _firstPoints.OrderBy(point => point.Origin.Name, StringComparer.Ordinal).Select(point => point.Name).Distinct();
        if (_isLive)
            screen.Say($"capturing at {string.Join(", ", names)}");
        foreach (var line in input.Remarks)
            screen.Say(line);
        foreach (var notice in input.Notices)
            Notice(notice);
        _running.Start();
    }

    // A pipe's writer may send nothing before its first packet. A node has answered already, and is only slow.
    private bool IsOverdue(SourceFeed feed) => feed.IsSilent && (!_isLive || feed.Silence > 4 * LastPackets);

    /// <returns>False: packets were left unread.</returns>
    private bool Pump(SourceMerge merge, CaptureInput input)
    {
        while (_packets != options.MaxPackets)
        {
            var hasPacket = merge.TryTake(out var captured);
            if (hasPacket)
                Take(captured, merge, input);
            else if (merge.HasEnded)
                return !_end.IsRequested || _isLive || merge.Feeds.All(feed => feed.Source.MayFallSilent);
            else if (_end.Elapsed > LastPackets && merge.Feeds.All(feed => feed.HasEnded || feed.IsSilent))
                return GiveUp(merge);
            else
                merge.Wait(Idle);
            if ((!hasPacket || _packets % PacketsPerLook == 0) && _sinceTick.Elapsed >= TickInterval)
                Tick(merge, input, hasPacket ? _lastNs : merge.ReachedNs);
        }
        _end.RequestNow($"reached --count {Text.Number(_packets)}");
        return false;
    }

    private bool GiveUp(SourceMerge merge)
    {
        foreach (var feed in merge.Feeds.Where(feed => _isLive && !feed.HasEnded && feed.ReachedNs < _end.TimeNs))
            Notice(CaptureNotice.Warning(CaptureNotice.PointLost, feed.Source.Name,
                "this node stopped responding, so its last packets are missing", "check the node with 'overlaynet node ls'"));
        return true;
    }

    private void Tick(SourceMerge merge, CaptureInput input, long reachedNs)
    {
        _sinceTick.Restart();
        _sink?.Flush(reachedNs);
        if (_running.Elapsed >= options.Duration)
            _end.RequestNow($"reached --duration {Text.Seconds(options.Duration.Value.TotalSeconds)}");
        if (screen.IsBroken && options.Write != "-")
            _end.RequestNow(OutputClosed);
        if (merge.Failure is not null)
            _end.RequestNow();
        foreach (var feed in merge.Feeds.Where(feed => _isLive && (feed.IsSilent ? _silent.Add(feed) : _silent.Remove(feed))))
            screen.Say(feed.IsSilent
                ? $"node {feed.Source.Name} stopped responding; the capture continues without it"
                : $"node {feed.Source.Name} is responding again");
        foreach (var source in _end.IsRequested ? [] : input.Tick())
            merge.Start(source, _end);
    }

    private void Take(in CapturedPacket captured, SourceMerge merge, CaptureInput input)
    {
        (_packets, _lastNs) = (_packets + 1, captured.TimeNs);
        _rules.See(captured);
        var isCut = captured.Record.Data.Length > options.SnapLength;
        var record = isCut ? captured.Record with { Data = captured.Record.Data[..options.SnapLength] } : captured.Record;
        _sink?.Write(record, captured.Packet.Malformed);
        if (!options.Lines || options.Write == "-")
            return;
        var packet = isCut ? record.Decode(_decoder) : captured.Packet;
        var line = options.Json ? _json.Line(packet) : new PacketText(NamesAt(captured.TimeNs)).Line(packet);
        // A live capture's file must not fall behind for the screen's sake.
        var mayWait = !_isLive || _sink is null;
        while (!screen.TryLine(line, mayWait && !_isSignalled ? TickInterval : TimeSpan.Zero))
        {
            if (!mayWait || _isSignalled)
            {
                _unshown++;
                return;
            }
            Tick(merge, input, _lastNs);
        }
    }

    // A container's first packets may be a moment ahead of its entry in this process's copy of the registry.
    private IPacketNames NamesAt(long timeNs) =>
        context.Cluster is { } cluster ? cluster.At(timeNs + ClusterHistory.GraceNs / 50).Names : NoNames.Instance;

    private int Report(SourceMerge merge, bool isComplete)
    {
        // Each file of a series has the totals since the start of the capture.
        var dropped = _dropped.Where(one => one.Key.Origin.Next is null).Sum(one => one.Value);
        if (dropped > 0)
            context.Log.Notice(
                CaptureNotice.Info("capture.dropped", "kernel", $"{Text.Count(dropped, "packet")} did not fit into the capture's buffer",
                "capture less with --snap or --filter"));
        var findings = _rules.End(isComplete ? long.MaxValue : _lastNs);
        if (_end.Reason is { } reason)
            screen.Say($"stopped: {reason}");
        if (merge.Late > 0)
            screen.Say($"{Text.Number(merge.Late)} packets arrived late and may be out of timestamp order");
        if (_unshown > 0)
            screen.Say($"{Text.Number(_unshown)} packets were captured but not printed, because standard output did not keep up");
        using var text = new StringWriter();
        if (options.Json)
            text.WriteLine(
                JsonSerializer.Serialize(new DoctorReport { Node = Environment.MachineName, Checked = ["capture"], Findings = findings },
                OverlayNetJson.Default.DoctorReport));
        else
            FindingsView.Write(text, findings);
        screen.Write(text.ToString(), isError: options.Write == "-" || screen.IsBroken);
        var places = string.Concat(_dropped.Select(one => $" ({one.Key.Name}: {Text.Number(one.Value)})"));
        var drops = _isLive ? $", {Text.Number(dropped)} dropped by the kernel{places}" : "";
        screen.Say($"{Text.Number(_packets)} packets{drops}, {FindingsView.Totals(findings)}");
        return findings.Any(finding => finding.Severity == "error") ? ExitCodes.Failed : ExitCodes.Ok;
    }
}
