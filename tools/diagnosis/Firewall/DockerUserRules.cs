using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>
/// Compares what the chain DOCKER-USER does to Docker's containers and to ours. Rules that were written for Docker know containers by
/// their private addresses, whereas ours appear with the link-local address of their network's link. Pure.
/// </summary>
/// <param name="uplink">The link with the default route.</param>
/// <param name="transit">A network's link on the host.</param>
/// <param name="inside">The address at the other end of that link.</param>
internal sealed class DockerUserRules(Ruleset ruleset, Ruleset.Chain chain, string? uplink, string transit, IPAddress inside)
{
    public const string Chain = "DOCKER-USER";
    private const string DockerBridge = "docker0";
    private const int Https = 443;
    private static readonly IPAddress DockerContainer = IPAddress.Parse("172.17.0.2");
    private static readonly IPAddress[] PrivateMachines = [.. new[] { "10.0.0.2", "172.31.0.2", "192.168.0.2" }.Select(IPAddress.Parse)];

    public static IEnumerable<Ruleset.Chain> ChainsOf(Ruleset ruleset) =>
        new[] { ruleset.Find("ip", "filter", Chain, legacy: false), ruleset.Find("ip", "filter", Chain, legacy: true) }
            .OfType<Ruleset.Chain>();

    /// <returns>The command that closes a port which is closed to the public for Docker's containers only; null: both are alike.</returns>
    public string? ToClose(ServicePort port)
    {
        var protocol = port.Protocol == PortProtocol.Udp ? FilteredPacket.Udp : FilteredPacket.Tcp;
        var ours = new FilteredPacket(FilteredPacket.Outside(ipv6: false), inside, protocol, FilteredPacket.AnyPort, port.Published, uplink,
            transit)
        { Translated = true };
        var dockers = ours with { Destination = DockerContainer, DestinationPort = port.Target, Output = DockerBridge };
        var numbers = Text.Number(port.Published) + (port.Further > 0 ? $":{Text.Number(port.Published + port.Further)}" : "");
        return OnlyStops(dockers, ours) is { } index
            ? Insert(index, (uplink is null ? "" : $"-i {uplink} ") +
                $"-o {ObjectNames.TransitPrefix}+ -p {Text.Word(port.Protocol)} --dport {numbers} -j DROP")
            : null;
    }

    /// <returns>The command that lets our containers reach the private machines that Docker's reach; null: they do.</returns>
    public string? ToReachPrivateMachines() => PrivateMachines
        .Select(machine => new FilteredPacket(inside, machine, FilteredPacket.Tcp, FilteredPacket.AnyPort, Https, transit, uplink))
        .Min(ours => OnlyStops(ours, ours with { Source = DockerContainer, Input = DockerBridge })) is { } index
            ? Insert(index, $"-i {ObjectNames.TransitPrefix}+ -j RETURN")
            : null;

    private int? OnlyStops(FilteredPacket stopped, FilteredPacket passing) =>
        RulesetWalk.StopsAt(ruleset, passing, chain) is null ? RulesetWalk.StopsAt(ruleset, stopped, chain) : null;

    /// <summary>After the operator's exceptions, but before the daemon's own, which take our packets past a final DROP.</summary>
    private string Insert(int index, string rule) => $"iptables{(chain.Legacy ? "-legacy" : "-nft")} -I {Chain} " +
        $"{Text.Number(chain.Rules.Take(index).TakeWhile(one => !one.IsOurs).Count() + 1)} {rule}";
}
