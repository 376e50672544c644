using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Vip.Health;

namespace OverlayNet.Daemon.Health;

/// <summary>Tracks which other nodes are asked to probe each suspect, and counts their votes. Not thread-safe.</summary>
internal sealed class PeerConfirmations(TimeProvider time)
{
    // For the task to reach a peer, and its result to come back.
    private static readonly TimeSpan Grace = TimeSpan.FromMilliseconds(500);
    private readonly Dictionary<string, Request> _requests = [];

    /// <summary>Opens the requests that the suspects need, and closes all others.</summary>
    /// <returns>The suspects with their <see cref="Suspect.Peers"/>.</returns>
    public List<Suspect> Update(HealthInput input, List<Suspect> suspects)
    {
        var needed = suspects.Where(suspect => suspect.NeedsPeers).Select(suspect => suspect.Backend.Id).ToHashSet();
        foreach (var (id, closed) in _requests.Where(request => !needed.Contains(request.Key)).ToList())
        {
            _requests.Remove(id);
            closed.Peers.ForEach(peer => input.Reports.ForgetResult(peer, id));
        }
        var candidates = new ProbingPeers(input.Snapshot, input.Snapshot.Nodes.Values.Where(CanProbe).Select(node => node.Id));
        return suspects.ConvertAll(suspect => suspect.NeedsPeers ? suspect with { Peers = Ask(input, suspect, candidates) } : suspect);

        bool CanProbe(Node node) => node.State == NodeState.Ready && input.SinceHeartbeat(node.Id) < HealthInput.ProbeAfter
            && input.Reports.IsReporting(node.Id) && !input.Reports.IsDistrusted(node.Id);
    }

    public ILookup<string, ProbeTask> TasksByNode() => _requests.Values
        .SelectMany(request => request.Peers, (request, peer) => (Peer: peer, request.Task)).ToLookup(one => one.Peer, one => one.Task);

    private PeerVotes Ask(HealthInput input, Suspect suspect, ProbingPeers candidates)
    {
        var (id, check) = (suspect.Backend.Id, suspect.Check);
        var since = _requests.TryGetValue(id, out var open) ? open.Since : time.GetTimestamp();
        var peers = candidates.For(id, suspect.Backend.Endpoint, suspect.Silence?.LastUpdateUnixMs ?? long.MaxValue,
            suspect.IsNodeSilent ? Math.Max(1, check.Peers) : check.Peers);
        _requests[id] = new(since, peers,
            new ProbeTask { EndpointId = id, Reach = suspect.ConfiguredCheck is null || !HealthTargets.NeedsPort(check.Kind) });
        var results = peers.Select(peer => input.Reports.Result(peer, id, since)).OfType<CheckStanding>().ToList();
        var passing = results.Count(result => RiseFall.IsSuccess((ProbeOutcome)result.Outcome));
        return new(peers.Count, passing, results.Count - passing,
            Overdue: time.GetElapsedTime(since) > TimeSpan.FromMilliseconds(check.TimeoutMs) + Grace);
    }

    private readonly record struct Request(long Since, List<string> Peers, ProbeTask Task);
}
