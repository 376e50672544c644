namespace OverlayNet.Daemon.Agent;

/// <summary>
/// Finds the largest packet that the tunnel carries on one route, from the echoes that return: routers may drop both ICMP and fragments
/// (compare RFC 8899). It does no I/O. The prober sends <see cref="Probes"/> in each round, and reports the answers.
/// </summary>
/// <param name="max">The MTU of this node's tunnel.</param>
internal sealed class PathMtuSearch(int max)
{
    /// <summary>Leaves containers the 576 bytes that every IPv4 host accepts.</summary>
    public const int Min = 656;

    // WireGuard pads packets to a multiple of this, so the sizes in between tell nothing more.
    private const int Step = 16;

    // In rounds.
    private const int MaxMissed = 3, ConfirmEvery = 4, RaiseEvery = 60;

    // The largest size that has returned in the running search; null: none is running.
    private int? _best = Min;
    private int _largestInRound, _missed, _rounds;

    public int Max => max;

    /// <summary>Null until the first search has ended.</summary>
    public int? Mtu { get; private set; }

    /// <summary>The sizes to send in this round. Steps double, so each round of a search at least halves the distance to the MTU.</summary>
    public IEnumerable<int> Probes() => _best is { } best
        ? Enumerable.Range(0, 12).Select(power => best + (Step << power)).TakeWhile(size => size < max).Append(max)
        : IsConfirming ? [Mtu!.Value] : [];

    public void Answered(int size) => _largestInRound = Math.Max(_largestInRound, Math.Min(size, max));

    /// <param name="isReachable">The round's small echo has returned. Otherwise a loss says nothing about sizes.</param>
    public void EndRound(bool isReachable)
    {
        var largest = _largestInRound;
        _largestInRound = 0;
        if (!isReachable)
            return;
        if (_best is { } best)
        {
            (_best, _missed) = largest > best ? (largest, 0) : (best, _missed + 1);
            if (_best == max || _missed == MaxMissed)
                (Mtu, _best, _missed, _rounds) = (_best, null, 0, 1);
            return;
        }
        _missed = IsConfirming && largest < Mtu ? _missed + 1 : 0;
        if (_missed == MaxMissed)
            (_best, _missed) = (Min, 0);
        else if (++_rounds > RaiseEvery && _missed == 0 && Mtu < max)
            _best = Mtu;
    }

    private bool IsConfirming => _missed > 0 || _rounds % ConfirmEvery == 0;
}
