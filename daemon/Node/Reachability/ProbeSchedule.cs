namespace OverlayNet.Daemon.Reachability;

/// <summary>A probe that a node wants to send in a cycle.</summary>
/// <param name="IsUrgent">Traffic depends on its result.</param>
/// <param name="Period">It is due in every so many cycles.</param>
internal readonly record struct WantedProbe<TKey>(TKey Key, ProbeHistory Initial, bool IsUrgent = true, int Period = 1);

/// <summary>Keeps the history of each probe, and chooses the probes of a cycle within a fixed budget. Not thread-safe.</summary>
/// <param name="maxProbes">In one cycle. An eighth is kept for those that are not urgent, so that they are not starved.</param>
internal sealed class ProbeSchedule<TKey>(int maxProbes) where TKey : notnull
{
    private Dictionary<TKey, (ProbeHistory History, long LastCycle)> _probes = [];
    private long _cycle;

    public ProbeHistory this[TKey key] => _probes[key].History;

    /// <summary>Begins a cycle, and forgets the probes that are no longer wanted.</summary>
    /// <returns>The unsettled probes first, then those that have waited longest.</returns>
    public List<TKey> NextCycle(IReadOnlyList<WantedProbe<TKey>> wanted)
    {
        _cycle++;
        _probes = wanted.ToDictionary(probe => probe.Key, probe => _probes.GetValueOrDefault(probe.Key, (probe.Initial, int.MinValue)));
        var due = wanted.Where(probe => _probes[probe.Key] is var known
                && (known.History.IsUnsettled || known.History.IsUp != probe.Initial.IsUp || _cycle - known.LastCycle >= probe.Period))
            .OrderByDescending(probe => this[probe.Key].IsUnsettled).ThenBy(probe => _probes[probe.Key].LastCycle)
            .ToLookup(probe => probe.IsUrgent, probe => probe.Key);
        List<TKey> chosen = [.. due[true].Take(maxProbes - Math.Min(due[false].Count(), maxProbes / 8)).Concat(due[false]).Take(maxProbes)];
        chosen.ForEach(key => _probes[key] = (this[key], _cycle));
        return chosen;
    }

    public void Record(TKey key, bool isAnswered) => _probes[key] = (this[key].Add(isAnswered), _cycle);
}
