using System.Globalization;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>The way to every other node, tried out: small and full-sized echo through VXLAN, and a segment with a checksum.</summary>
internal static class PathChecks
{
    private const int Small = 84;

    // RFC 863: nobody listens there, so a node answers a connection with a reset at once.
    private const int Discard = 9;

    public static IEnumerable<Diagnosed> Run(CheckupInput input)
    {
        // Nothing is sent to a node that is switched off on purpose.
        var off = input.Node.Snapshot.Nodes.Where(node => node is { Availability: NodeAvailability.Drain, State: not NodeState.Ready })
            .Select(node => node.Id).ToHashSet();
        var ways = input.Networks.Where(network => network is { Reading: not null, Own: not null })
            .SelectMany(network => network.Remote.Where(other => other.Kind == EndpointKind.Node && !off.Contains(other.NodeId))
                .SelectMany(
                    other => new[] { (network, other, From: network.Own!.Address4, To: other.Address4),
                        (network, other, From: network.Own.Address6, To: other.Address6) }))
            .Where(way => way is { From: not null, To: not null }).ToList();
        return SideBySide.Run(ways, way => Probe(input, way.network, way.other, way.From!, way.To!)).OfType<Diagnosed>()
            // Both families fail together: said once.
            .GroupBy(finding => (finding.Finding.Check, finding.Finding.Object)).Select(group => group.First()).ToList();
    }

    private static Diagnosed? Probe(CheckupInput input, NetworkView network, Endpoint other, IPAddress from, IPAddress to)
    {
        var peer = input.Node.Snapshot.Nodes.FirstOrDefault(known => known.Id == other.NodeId);
        var node = peer?.Name ?? other.NodeId;
        using var netns = NamedNamespaces.OpenPinned(network.Netns);
        var tunnel = network.Reading!.Link(ObjectNames.Tunnel);
        var port = (network.Network.Encrypted ? peer?.Tunnel?.Active.Port : tunnel?.Vxlan?.Port) ?? 4789;
        var mtu = tunnel?.Mtu ?? 0;
        var @object = $"{network.Network.Name} to {node}";
        if (!Attempt.Echo(netns, from, to, Small))
        {
            if (!input.Remains(network, other))
                return null;
            PathReport? way = null;
            IReadOnlyList<Finding>? theirs = null;
            (string Said, string? Remedy) underlay = ("", null);
            // A daemon that takes no connections need not be waited for.
            var listens = new Lazy<bool>(
                () => peer is not null && input.Node.Self is { } self
                    && Attempt.IsAnswered(input.Node.Host, self.Address, peer.Address, peer.ApiPort));
            // Each waits for answers that may not come.
            SideBySide.Run<Action, bool>(
                [
                    () => underlay = Underlay(input, peer),
                    () => way = !listens.Value
                        ? null
                        : input.Way(node, network.Network.Name, to.AddressFamily == AddressFamily.InterNetworkV6 ? 6 : 4),
                    () => theirs = !listens.Value ? null : input.Theirs(node),
                ],
                ask =>
                {
                    ask();
                    return true;
                });
            // One that was drained, and answers to nothing any more, was switched off just now.
            if (peer?.Availability == NodeAvailability.Drain && way is null && theirs is null)
                return null;
            var (lost, counted, open) = Lost(way, input.Node.Name, node);
            var cause = theirs?.FirstOrDefault(finding => StopsTunnels(finding, input.Node.Name));
            return Diagnosed.Error("vxlan.path", @object,
                $"{to} on node {node} does not answer through VXLAN{lost}{(cause is null ? "" : $"; on {node}: {cause.Message}")}",
                $"no ping from {from} was answered within {Text.Number((int)Attempt.Moment.TotalMilliseconds)} ms" +
                    $"{underlay.Said}{counted}{(cause?.Evidence is { Length: > 0 } evidence ? $"; {node}: {evidence}" : "")}",
                cause is null && way is null && underlay.Remedy is { } mend ? mend
                    : cause is null
                        ? $"allow UDP port {Text.Number(port)} {open} ({input.Node.Self?.Address} and {peer?.Address}); " + (theirs is null
                            ? $"the firewall rules of {node} could not be checked"
                            : "neither node has a firewall rule that blocks it, so check the network between them")
                        : $"on {node}: {cause.Remedy}");
        }
        if (mtu > 0 && !Attempt.Echo(netns, from, to, mtu))
            return Diagnosed.Error("vxlan.mtu", @object,
                $"packets of {Text.Number(mtu)} bytes do not reach node {node}, but small packets do: the path MTU is too small",
                $"a ping of {Text.Number(Small)} bytes was answered, a ping of {Text.Number(mtu)} bytes was not",
                "re-create the network with a smaller --mtu, or raise the MTU of the switches and routers between the nodes");
        var before = ChecksumErrors(netns);
        if (Attempt.IsAnswered(netns, from, to, Discard) || !input.Remains(network, other))
            return null;
        return Diagnosed.Error("vxlan.checksum", @object,
            $"ping reaches node {node} through VXLAN but TCP does not: TCP checksums are corrupted in transit, or a firewall drops TCP",
            $"a test SYN to port {Text.Number(Discard)} of {to} got no reply (RST expected); TCP checksum errors " +
                $"on this node: {Text.Number(before)} before, {Text.Number(ChecksumErrors(netns))} after",
                $"ip netns exec {network.Netns} ethtool -K {ObjectNames.Tunnel} tx off (turns off checksum offload; " +
                    "do the same on the underlay interface, and on both nodes)");
    }

    /// <summary>Whether a finding of another node is about the tunnels between it and this one.</summary>
    public static bool StopsTunnels(Finding finding, string self) => finding.Check switch
    {
        "firewall.vxlan" or "firewall.tunnel" or "host.rp-filter" or "host.route" =>
            $"{finding.Object} {finding.Message}".Split([' ', ',', ':']).Contains(self),
        "vxlan.port" or "host.underlay" or "vxlan.clash" => true,
        _ => false,
    };

    /// <summary>Whether the other node's own address answers; empty where that cannot be asked.</summary>
    /// <returns>For the evidence, and what to do where nothing gets there.</returns>
    private static (string Said, string? Remedy) Underlay(CheckupInput input, Node? peer)
    {
        if (peer is null || input.Node.Self is not { } self || self.Address.AddressFamily != peer.Address.AddressFamily)
            return ("", null);
        if (Attempt.Echo(input.Node.Host, self.Address, peer.Address, Small))
            return ($"; underlay address {peer.Address} answers ping, so only VXLAN is blocked", null);
        var host = NamespaceReading.Of(input.Node.Host);
        var neighbour = host.Neighbours.FirstOrDefault(entry => entry.Address.Equals(peer.Address));
        return neighbour switch
        {
            { Mac: { } mac } when neighbour.State.HasFlag(NeighbourState.Permanent) =>
                ($"; underlay address {peer.Address} does not answer either: a static neighbour entry maps it to {mac}",
                    $"ip neigh del {peer.Address} dev {host.NameOf(neighbour.Interface)}, " +
                        "and remove the configuration that adds this entry"),
            not null when neighbour.State.HasFlag(NeighbourState.Failed) || neighbour.State.HasFlag(NeighbourState.Incomplete) =>
                ($"; underlay address {peer.Address} does not answer either: no reply to ARP or ND",
                    $"check the power, cable and VLAN of {peer.Name}; if it is meant to stay off, run 'overlaynet node drain {peer.Name}'"),
            _ => ($"; underlay address {peer.Address} does not answer either: the underlay is down or blocks ping",
                $"fix connectivity between the hosts {self.Address} and {peer.Address}: " +
                    $"neither VXLAN nor the API (TCP port {Text.Number(peer.ApiPort)}) gets through"),
        };
    }

    /// <summary>Which way is lost, by what both nodes counted.</summary>
    /// <returns>For the message, for the evidence, and which way has to be opened.</returns>
    public static (string Lost, string Counted, string Open) Lost(PathReport? way, string self, string node)
    {
        if (way is null)
            return ("", "", $"in both directions between {self} and {node}");
        var counted = string.Create(CultureInfo.InvariantCulture,
            $"; test packets received: {way.There} of {way.Sent} from {self} to {node}, {way.Back} of {way.Sent} from {node} to {self}");
        return (way.There, way.Back) switch
        {
            (0, > 0) => ($": packets from {self} to {node} are lost, but the reverse direction works", counted, $"from {self} to {node}"),
            ( > 0, 0) => ($": packets from {node} to {self} are lost, but the reverse direction works", counted, $"from {node} to {self}"),
            (0, 0) => (": packets are lost in both directions", counted, $"in both directions between {self} and {node}"),
            _ => (": ping is blocked, but other packets pass", counted, $"and ICMP echo in both directions between {self} and {node}"),
        };
    }

    /// <summary>InCsumErrors of TCP, of the namespace.</summary>
    private static int ChecksumErrors(NetworkNamespace netns) => netns.Run(() =>
    {
        var lines = File.ReadAllLines("/proc/thread-self/net/snmp").Where(line => line.StartsWith("Tcp:", StringComparison.Ordinal))
            .ToArray();
        var at = lines.Length == 2 ? Array.IndexOf(lines[0].Split(' '), "InCsumErrors") : -1;
        return at > 0 && int.TryParse(lines[1].Split(' ')[at], NumberStyles.None, CultureInfo.InvariantCulture, out var count) ? count : 0;
    });
}
