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
        var (subnets, undecided) = (new List<IPNetwork>(), new HashSet<Ruleset.Rule>());
        var (first, end, comparisons) = (UInt128.Zero, Prefixes.LastOffset(all), 0);
        UInt128? acceptedFrom = null;
        while (comparisons <= MaxComparisons && subnets.Count <= ServiceOptions.MaxAllowedSubnets)
        {
            var walks = probes.Select(probe => new AdmissionWalk(probe.For(Prefixes.At(all, first)))).ToList();
            var refused = walks.Find(walk => !walk.IsAccepted());
            var last = walks.Select(walk => UInt128.Min(walk.Matcher.LastEquivalentClient, refused?.RefusedUntil ?? walk.AcceptedUntil))
                .Append(end).Min();
            if (refused is null)
                acceptedFrom ??= first;
            else
                EndRun(first - 1);
            if (refused?.Undecided is { } rule)
                undecided.Add(rule);
            if (last == end)
            {
                EndRun(end);
                return new(subnets, [.. undecided]);
            }
            comparisons += walks.Sum(walk => walk.Matcher.Comparisons + walk.Lookups);
            first = last + 1;
        }
        return null;

        void EndRun(UInt128 through)
        {
            if (acceptedFrom is { } from)
                subnets.AddRange(Prefixes.Covering(Prefixes.At(all, from), Prefixes.At(all, through)));
            acceptedFrom = null;
        }
    }
}
