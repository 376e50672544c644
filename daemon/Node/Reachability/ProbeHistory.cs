using System.Numerics;

namespace OverlayNet.Daemon.Reachability;

/// <summary>The recent results of one probe, and whether its target counts as answering. Immutable.</summary>
/// <param name="Results">One bit for each round, the newest lowest; 1: it was answered.</param>
internal readonly record struct ProbeHistory(bool IsUp, uint Results, bool WasEverAnswered)
{
    // With 5 % loss in each direction, one probe in ten is lost, and ten in a row once in 10^10 attempts.
    private const int MissesToFall = 10;

    // One miss is allowed, so that replies which arrive a round late still bring a slow path back.
    private const int AnswersToRise = 3, RoundsToRise = 4;

    public static ProbeHistory Up { get; } = new(true, uint.MaxValue, false);

    public static ProbeHistory Down { get; } = new(false, 0, false);

    /// <summary>Recent results contradict <see cref="IsUp"/>, so the probe is repeated at once.</summary>
    public bool IsUnsettled => IsUp ? AnswersIn(1) == 0 : AnswersIn(RoundsToRise) > 0;

    /// <summary>It answers now. <see cref="IsUp"/> also holds before the first probe, and while it falls.</summary>
    public bool IsAnswering => IsUp && WasEverAnswered && AnswersIn(RoundsToRise) > 0;

    /// <summary>
    /// Whether a path loses about a third of the round trips or more, by its two probes. The misses of an outage follow each other, so
    /// they do not count.
    /// </summary>
    public static bool IsLossy(ProbeHistory one, ProbeHistory other, bool wasLossy)
    {
        const int minMisses = 22, minGaps = 8, roundsToClear = 6;
        static int Gaps(uint results) => BitOperations.PopCount(~results & (results >> 1));
        return one.AnswersIn(roundsToClear) + other.AnswersIn(roundsToClear) < 2 * roundsToClear && one.IsUp && other.IsUp
            && (wasLossy || (BitOperations.PopCount(~one.Results) + BitOperations.PopCount(~other.Results) >= minMisses
                && Gaps(one.Results) + Gaps(other.Results) >= minGaps));
    }

    public ProbeHistory Add(bool isAnswered)
    {
        var next = new ProbeHistory(IsUp, (Results << 1) | (isAnswered ? 1u : 0), WasEverAnswered || isAnswered);
        return next with { IsUp = IsUp ? next.AnswersIn(MissesToFall) > 0 : next.AnswersIn(RoundsToRise) >= AnswersToRise };
    }

    private int AnswersIn(int rounds) => BitOperations.PopCount(Results & ((1u << rounds) - 1));
}
