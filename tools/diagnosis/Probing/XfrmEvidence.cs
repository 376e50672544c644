using System.Globalization;
using System.Net;
using System.Text.RegularExpressions;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Tools.Diagnosis.Probing;

/// <summary>Blames IPsec if one of its error counters rose during the probe and one of its policies covers the packet.</summary>
/// <param name="before">From <see cref="Counters"/>.</param>
internal sealed partial class XfrmEvidence(ProbeNamespace place, NetworkNamespace netns, Dictionary<string, long> before)
{
    private const string Statistics = "/proc/thread-self/net/xfrm_stat";
    private readonly List<string> _risen =
        [.. Counters(netns).Where(counter => counter.Value > before.GetValueOrDefault(counter.Key)).Select(counter => counter.Key)];

    public static Dictionary<string, long> Counters(NetworkNamespace netns) =>
        netns.Run(() => File.Exists(Statistics) ? File.ReadAllLines(Statistics) : [])
            .Select(line => line.Split([' ', '\t'], StringSplitOptions.RemoveEmptyEntries))
            .ToDictionary(words => words[0], words => long.Parse(words[1], CultureInfo.InvariantCulture));

    public ProbeCause? Stop(FlowTuple flow) =>
        _risen.Count > 0 && Covering(netns.Run(() => Launcher.Run(Tool.Ip, ["-o", "xfrm", "policy"])).Output, flow) is { } policy
            ? new ProbeCause($"dropped by the IPsec policy '{policy}' (counter {string.Join(", ", _risen)})",
                $"bring up the IPsec connection of this policy; if the policy is left over: {place.Enter}ip xfrm policy delete {policy}")
            : null;

    /// <summary>The selector and direction of the first policy that blocks or transforms the packet. Pure.</summary>
    /// <param name="policies">The output of <c>ip -o xfrm policy</c>.</param>
    public static string? Covering(string policies, FlowTuple flow) => (
        from policy in Policy().Matches(policies)
        where IPNetwork.TryParse(policy.Groups["src"].Value, out var sources) && sources.Contains(flow.Source)
        where IPNetwork.TryParse(policy.Groups["dst"].Value, out var destinations) && destinations.Contains(flow.Destination)
        where !policy.Groups["port"].Success || policy.Groups["port"].Value == flow.DestinationPort.ToString(CultureInfo.InvariantCulture)
        select $"{policy.Groups["selector"].Value.Trim()} {policy.Groups["dir"].Value}").FirstOrDefault();

    [GeneratedRegex(@"^(?<selector>src (?<src>\S+) dst (?<dst>\S+)(?: dport (?<port>\d+)|[^\\\n])*)\\\s*(?<dir>dir \w+).*(?:tmpl|block)",
        RegexOptions.Multiline)]
    private static partial Regex Policy();
}
