namespace OverlayNet.Daemon.Reachability;

/// <summary>The sockets of one cycle. They are closed after it, because they would keep a removed namespace alive.</summary>
internal interface IProbeSender<TKey> : IDisposable
{
    /// <returns>The probes that were sent. The others say nothing: this node is not ready for them.</returns>
    List<TKey> Send(List<TKey> probes);

    /// <returns>The probes with a reply since the last call, to any of this cycle's rounds.</returns>
    IEnumerable<TKey> ReadAnswered();
}

/// <summary>
/// One round of all chosen probes, then quick rounds of the unsettled ones. Misses are counted in rounds, not in time, so a daemon that
/// was not scheduled for a while misses nothing. A target that stops answering is down after 8 s at most.
/// </summary>
internal static class ProbeCycle
{
    public static readonly TimeSpan Period = TimeSpan.FromSeconds(3);

    private static readonly TimeSpan FirstTimeout = TimeSpan.FromMilliseconds(800), RetryTimeout = TimeSpan.FromMilliseconds(400);

    // On a healthy LAN, the cycle is over after this.
    private static readonly TimeSpan UsualRoundTrip = TimeSpan.FromMilliseconds(20);

    /// <param name="publish">Called after each round, and once if there is nothing to probe.</param>
    public static async Task RunAsync<TKey>(ProbeSchedule<TKey> schedule, List<TKey> probes, IProbeSender<TKey> sender, Action publish,
        TimeProvider time, CancellationToken stop) where TKey : notnull
    {
        var started = time.GetTimestamp();
        if (probes.Count == 0)
            publish();
        for (var timeout = FirstTimeout; probes.Count > 0 && time.GetElapsedTime(started) < Period; timeout = RetryTimeout)
        {
            probes = sender.Send(probes);
            await Task.Delay(UsualRoundTrip, time, stop);
            var answered = sender.ReadAnswered().ToHashSet();
            if (!answered.IsSupersetOf(probes))
            {
                await Task.Delay(timeout - UsualRoundTrip, time, stop);
                answered.UnionWith(sender.ReadAnswered());
            }

            probes.ForEach(probe => schedule.Record(probe, answered.Contains(probe)));
            publish();
            probes = probes.FindAll(probe => schedule[probe].IsUnsettled);
        }
    }
}
