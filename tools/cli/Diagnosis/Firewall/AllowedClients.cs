using System.Net;
using OverlayNet.Contracts;

namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>The client addresses that firewalls are sure to accept.</summary>
/// <param name="Undecided">Rules that cannot be evaluated, and that keep further addresses off the list.</param>
internal sealed record AllowedClients(List<IPNetwork> Subnets, List<Ruleset.Rule> Undecided)
{
    // About two seconds.
    private const int MaxComparisons = 3_000_000;

    public bool IsEverybody => Subnets is [{ PrefixLength: 0 }];

    /// <summary>Walks the rules once for each run of client addresses that they treat alike. Pure.</summary>
    /// <param name="all">Every address of the probes' family.</param>
    /// <param name="probes">A client must pass each of them.</param>
    /// <returns>Null: the rules name too many addresses.</returns>
    public static AllowedClients? Of(IPNetwork all, IReadOnlyList<FirewallProbe> probes)
    {
        var runs = new List<(UInt128 First, UInt128 Last)>();
        var undecided = new HashSet<Ruleset.Rule>();
        var (first, end, comparisons) = (UInt128.Zero, Prefixes.LastOffset(all), 0);
        while (comparisons <= MaxComparisons)
        {
            var walks = probes.Select(probe => new AdmissionWalk(probe.For(Prefixes.At(all, first)))).ToList();
            var refused = walks.Find(walk => !walk.IsAccepted());
            var last = walks.Select(walk => walk.Matcher.LastEquivalentClient).Append(end).Min();
            if (refused is null && runs.Count > 0 && runs[^1].Last == first - 1)
                runs[^1] = (runs[^1].First, last);
            else if (refused is null)
                runs.Add((first, last));
            else if (refused.Undecided is { } rule)
                undecided.Add(rule);
            if (last == end)
                return new([.. runs.SelectMany(run => Prefixes.Covering(Prefixes.At(all, run.First), Prefixes.At(all, run.Last)))],
                    [.. undecided]);
            comparisons += walks.Sum(walk => walk.Matcher.Comparisons);
            first = last + 1;
        }
        return null;
    }
}
