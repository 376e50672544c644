using System.Net;

namespace OverlayNet.Contracts;

/// <summary>What an egress rule selects. It names groups and outside addresses as a policy does.</summary>
public static class EgressSelection
{
    /// <summary>The cluster's own addresses among them are not covered.</summary>
    public static IReadOnlyList<IPNetwork> Destinations(this EgressRule rule) =>
        PolicySyntax.RangeOf(rule.To) is { } range ? [range] : OutsideAddresses.Internet;

    public static bool Overlaps(this EgressRule rule, EgressRule other) => rule.NetworkId == other.NetworkId
        && rule.Destinations().Any(ours => other.Destinations().Any(theirs => Prefixes.Overlap(ours, theirs)));

    public static bool Selects(this EgressRule rule, IEnumerable<string> groups) =>
        rule.From == PolicyNames.Any || groups.Contains(rule.From);
}
