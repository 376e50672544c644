using System.Globalization;
using System.Text.RegularExpressions;
using OverlayNet.Kernel;

namespace OverlayNet.Tools.Diagnosis.Probing;

/// <summary>A rule or policy of iptables-legacy, with the number of packets that it has matched.</summary>
/// <param name="Specification">Empty for a policy.</param>
internal sealed record LegacyRule(string Family, string Table, string Chain, string Specification, string Target, long Packets);

/// <summary>iptables-legacy reports no trace events. Its counters show which rules matched while a probe was on its way.</summary>
internal static partial class LegacyCounters
{
    public static List<LegacyRule> Read(NetworkNamespace netns) =>
        [.. new[] { "ip", "ip6" }.SelectMany(family => Parse(family, IptablesSave.Legacy(netns, family == "ip6", counters: true) ?? ""))];

    /// <param name="saved">The output of <c>iptables-save -c</c>.</param>
    public static IEnumerable<LegacyRule> Parse(string family, string saved)
    {
        var table = "";
        foreach (var line in saved.Split('\n', StringSplitOptions.TrimEntries))
        {
            if (line.StartsWith('*'))
                table = line[1..];
            if (Counted().Match(line) is not { Success: true, Groups: var parts })
                continue;
            var target = IptablesSave.Words(parts["rule"].Value).SkipWhile(word => word is not ("-j" or "-g")).ElementAtOrDefault(1);
            yield return new LegacyRule(family, table, parts["chain"].Value, parts["rule"].Value, target ?? parts["policy"].Value,
                long.Parse(parts["packets"].Value, CultureInfo.InvariantCulture));
        }
    }

    public static List<LegacyRule> Increased(List<LegacyRule> before, List<LegacyRule> after) =>
        [.. after.Except(before).Where(rule => rule.Packets > 0)];

    /// <summary>Those of the increased rules that a packet can have reached from a hook, by jumps that were counted too.</summary>
    public static IEnumerable<LegacyRule> At(List<LegacyRule> increased, string family, string hook)
    {
        var chains = increased.Where(rule => rule.Family == family).ToLookup(rule => (rule.Table, rule.Chain));
        var reached = chains.Select(chain => chain.Key).Where(key => key.Chain.Equals(hook, StringComparison.OrdinalIgnoreCase)).ToList();
        for (var i = 0; i < reached.Count; i++)
            reached.AddRange([.. chains[reached[i]].Select(rule => (rule.Table, rule.Target)).Where(chains.Contains).Except(reached)]);
        return reached.SelectMany(key => chains[key]);
    }

    [GeneratedRegex(@"^(\[(?<packets>\d{1,18}):\d+\] -A (?<chain>\S+) (?<rule>.+)|:(?<chain>\S+) (?<policy>\S+) \[(?<packets>\d{1,18}):)")]
    private static partial Regex Counted();
}
