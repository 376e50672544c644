using System.Collections.Concurrent;
using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Probing;

/// <summary>Repeats a probe that has failed, while the kernels at both ends report where it goes.</summary>
internal sealed class Investigator(NodeView node, RemoteProbes remote)
{
    // One fault often fails hundreds of probes.
    private const int MaxPerCheck = 4, Marks = IPEndPoint.MaxPort - ProbePacket.MinMark;
    private static int _lastMark = Random.Shared.Next(Marks);
    private readonly ConcurrentDictionary<string, int> _counts = [];

    public RemoteProbes Remote => remote;

    public static int NewMark() => ProbePacket.MinMark + Interlocked.Increment(ref _lastMark) % Marks;

    /// <param name="check">Each may follow only a few probes.</param>
    /// <param name="send">Sends the marked probe from this node, if <see cref="ProbeSender.Send"/> will not do.</param>
    /// <inheritdoc cref="ProbeVerdict.Of"/>
    public ProbeVerdict Follow(string check, ProbePacket probe, ProbePath path,
        Func<NetworkNamespace, ProbePacket, SendOutcome>? send = null, bool isPartial = false)
    {
        if (_counts.AddOrUpdate(check, 1, (_, count) => count + 1) > MaxPerCheck)
            return new ProbeVerdict(null, null, [$"only {MaxPerCheck} failures of one kind are followed in a run"]) { IsSkipped = true };
        probe = probe with { Mark = NewMark() };
        var (from, to) = (path.Sender, path.Receiver);
        var sending = new ProbeWatch(probe, from.Places, IsSender: true, path.IsTunnelled ? to!.NodeId : null);
        var receiving = to is null ? null : new ProbeWatch(probe, to.Places, IsSender: false, path.IsTunnelled ? from.NodeId : null);
        var isLocal = from.NodeId == node.NodeId;
        var other = !isLocal ? remote.Start(from.NodeId, new(sending, [probe]))
            : to is null ? null
            : remote.Start(to.NodeId, new(receiving, []));
        var further = SideBySide.Run(path.Further,
            end => remote.Start(end.NodeId, new(new ProbeWatch(probe, end.Places, IsSender: false, null), [])));
        using var observer = new ProbeObserver(node, isLocal ? sending : receiving!);
        var outcome = isLocal ? Send(from.Places[0], probe, send) : (SendOutcome?)null;
        var reports = SideBySide.Run<Func<ProbeReport>?, ProbeReport?>(
            isLocal ? [observer.Finish, other, .. further] : [other, observer.Finish], finish => finish?.Invoke(),
            atOnce: isLocal ? int.MaxValue : 1);
        var verdict = ProbeVerdict.Of(reports[0]!, Joined([.. reports.Skip(1).OfType<ProbeReport>()]), isPartial) with
        {
            IsSkipped = !isLocal && reports[0]!.Outcomes.Count == 0,
            Legs = [.. reports.SelectMany(report => report?.Legs ?? [])],
        };
        if (outcome == SendOutcome.Answered || reports[0]!.Outcomes is [SendOutcome.Answered])
            return new ProbeVerdict(null, null, ["a repeated probe was answered"])
            {
                IsAnswered = true,
                Legs = verdict.Legs,
                Redirects = [.. verdict.Legs.Where(leg => leg is { IsReply: false, Diversion: not null })
                    .Select(leg => new ProbeVerdict(leg, leg.Diversion, []).Summary)],
            };
        if (to is null || verdict is not { HasLeftHost: true, Leg: { } leg } || leg.IsTunnelled != path.IsTunnelled)
            return verdict;
        var (next, watched) = leg.IsReply ? (from, reports[0]!) : (to, reports[1]!);
        var name = node.NodeNameOf(next.NodeId);
        return watched.IsTraced && name != leg.Node ? verdict with { MissedBy = name } : verdict;
    }

    /// <summary>The nodes behind the sender as one. Replies pass them in reverse.</summary>
    private static ProbeReport Joined(List<ProbeReport> reports) => new([],
        [
            .. reports.SelectMany(report => report.Legs).Where(leg => !leg.IsReply),
            .. Enumerable.Reverse(reports).SelectMany(report => report.Legs).Where(leg => leg.IsReply),
        ],
        [.. reports.SelectMany(report => report.Missing)]);

    private SendOutcome Send(ProbePlace place, ProbePacket probe, Func<NetworkNamespace, ProbePacket, SendOutcome>? send)
    {
        try
        {
            using var netns = ProbeNamespace.Of(node, place)!.Open();
            return send is null ? ProbeSender.Send(netns, probe) : send(netns, probe);
        }
        catch (KernelException)
        {
            // The container or network has been removed meanwhile.
            return SendOutcome.Failed;
        }
    }
}
