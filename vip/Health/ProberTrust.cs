namespace OverlayNet.Vip.Health;

/// <summary>If most of a prober's targets time out at once, its own path is more likely at fault, and its results are ignored.</summary>
public static class ProberTrust
{
    /// <summary>With fewer targets, a single failed host can be the majority.</summary>
    public const int MinTargets = 3;

    /// <param name="silent">Targets whose last probe got no answer at all; refusals and wrong answers prove that the path works.</param>
    public static bool Distrusted(int targets, int silent) => targets >= MinTargets && silent * 2 > targets;
}
