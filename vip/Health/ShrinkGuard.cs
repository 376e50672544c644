namespace OverlayNet.Vip.Health;

/// <summary>One member of a service, for protection against shrinking.</summary>
/// <param name="Serving">Takes new connections at present.</param>
/// <param name="Subsets">What clients may select by, such as <c>zone=a</c> or <c>tag=blue</c>.</param>
public sealed record GuardedMember(string Id, bool Serving, IReadOnlyList<string> Subsets);

/// <summary>
/// Finds the withdrawals that need confirmation, because too much of the service, or of one of its subsets, would leave at once. Subsets
/// count separately: clients that select one have no other backends. Pure.
/// </summary>
public static class ShrinkGuard
{
    /// <param name="leaving">The ids that would be withdrawn in one revision.</param>
    /// <param name="percent">The share that may leave without confirmation, 0-100.</param>
    /// <returns>The ids that need confirmation, each with the subset that would shrink; "" stands for the whole service.</returns>
    public static IReadOnlyDictionary<string, string> Questioned(IReadOnlyList<GuardedMember> members, IReadOnlySet<string> leaving,
        int percent)
    {
        var questioned = new Dictionary<string, string>();
        Check("", members);
        foreach (var subset in members.SelectMany(member => member.Subsets).Distinct())
            Check(subset, [.. members.Where(member => member.Subsets.Contains(subset))]);
        return questioned;

        void Check(string subset, IReadOnlyList<GuardedMember> group)
        {
            var serving = group.Count(member => member.Serving);
            var withdrawn = group.Where(member => member.Serving && leaving.Contains(member.Id)).ToList();
            if (withdrawn.Count * 100 <= serving * percent)
                return;
            foreach (var member in withdrawn)
                questioned.TryAdd(member.Id, subset);
        }
    }
}
