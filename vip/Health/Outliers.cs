namespace OverlayNet.Vip.Health;

/// <summary>The current connections of one node's clients to one backend.</summary>
/// <param name="Observer">The clients' node.</param>
/// <param name="Troubled">How many of the <paramref name="Flows"/> are unanswered, retransmitting or were reset.</param>
public readonly record struct PassiveSample(string Observer, string Id, int Flows, int Troubled);

/// <summary>A backend to which many client connections fail.</summary>
public readonly record struct Outlier(string Id, int Flows, int Troubled)
{
    public double FailureRate => (double)Troubled / Flows;
}

/// <summary>Outlier detection: finds the backends to which connections fail while those to the others work. Pure.</summary>
public static class Outliers
{
    /// <summary>Fewer failed connections prove nothing: clients also end connections for reasons of their own.</summary>
    public const int MinTroubled = 5;

    /// <summary>The largest share of a service that can be ejected, because the clients' view is no proof.</summary>
    public const int MaxPercent = 10;

    /// <summary>
    /// The backends to which at least half of the connections fail, the worst first. A node that sees this for most of the service is
    /// ignored, since its own path is at fault. Backends without a sample count as working: most connections end before they are sampled.
    /// </summary>
    /// <param name="members">How many backends the service has.</param>
    public static IReadOnlyList<Outlier> Find(int members, IEnumerable<PassiveSample> samples)
    {
        var trusted = samples.GroupBy(sample => sample.Observer).Where(node => node.Count(IsBad) * 2 <= members).SelectMany(node => node);
        return
        [
            .. trusted.GroupBy(sample => sample.Id)
                .Select(backend => new Outlier(backend.Key, backend.Sum(sample => sample.Flows), backend.Sum(sample => sample.Troubled)))
                .Where(outlier => outlier.Troubled >= MinTroubled && outlier.Troubled * 2 >= outlier.Flows)
                .OrderByDescending(outlier => outlier.FailureRate).ThenBy(outlier => outlier.Id, StringComparer.Ordinal),
        ];

        static bool IsBad(PassiveSample sample) => sample.Troubled > 0 && sample.Troubled * 2 >= sample.Flows;
    }

    /// <summary>Backends that are withdrawn for other reasons count against the limit, so that ejection never deepens an outage.</summary>
    /// <param name="members">The service's backends that would serve if they were healthy.</param>
    /// <param name="withdrawn">How many of those do not serve.</param>
    /// <param name="percent">The limit, from 0 to <see cref="MaxPercent"/>.</param>
    public static int MaxEjections(int members, int withdrawn, int percent) =>
        Math.Max(0, (members * Math.Min(percent, MaxPercent) / 100) - withdrawn);
}
