using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Capture.Cluster;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture.Findings;

/// <summary>
/// Damaged inner packets, and VXLAN that contradicts the registry: hosts that are no nodes, VNIs that are no networks, frames to the wrong
/// node. Nodes learn of a change at different times, so a packet is wrong only if every state around its time says so.
/// </summary>
internal sealed class TunnelRule(RuleContext context) : FindingRule(context)
{
    private const int MaxSuspects = 4096;
    private readonly Dictionary<Route, Suspect> _suspects = [];
    private long _judgedNs;

    public override void See(in CapturedPacket captured)
    {
        if (_suspects.Count > 0 && captured.TimeNs - _judgedNs > ClusterHistory.GraceNs / 5)
            Judge((_judgedNs = captured.TimeNs) - ClusterHistory.GraceNs);
        if (!captured.IsEncapsulated || captured.Packet is not { Vxlan: { } vxlan, Ip: { } ip, Udp: { } udp } packet)
            return;
        if (packet.Inner is { } inner && (inner.Tcp?.Checksum ?? inner.Udp?.Checksum ?? inner.Icmp?.Checksum) == ChecksumState.Wrong)
            Log.Error("vxlan.inner-checksum", $"{ip.Source} to {ip.Destination}",
                "packets inside VXLAN arrive with a wrong checksum, so receivers drop them silently",
                "turn off tunnel offload on the sender's network card: " +
                    "ethtool -K IFACE tx-udp_tnl-csum-segmentation off tx-udp_tnl-segmentation off", captured);
        // Another port is another overlay's, such as flannel's.
        if (Context.Cluster is not { } cluster || udp.DestinationPort != Context.VxlanPort)
            return;
        var route = new Route(ip.Source, ip.Destination, vxlan.Vni, packet.Inner?.Ethernet?.Destination, captured.Place);
        if (Fault(route, cluster.At(captured.TimeNs)) is null)
            return;
        if (_suspects.TryGetValue(route, out var suspect))
            suspect.Packets++;
        else if (_suspects.Count < MaxSuspects)
            _suspects[route] = new Suspect(captured.TimeNs, FindingLog.LineOf(packet));
    }

    public override void End() => Judge(long.MaxValue);

    /// <returns>Null: this state of the registry explains the packet.</returns>
    private static Finding? Fault(Route route, ClusterView view)
    {
        var foreign = !view.NodesAt.Contains(route.Source) ? route.Source
            : !view.NodesAt.Contains(route.Destination) ? route.Destination
            : null;
        if (foreign is not null)
        {
            // Containers may run a VXLAN of their own.
            return view.EndpointsAt.Contains(route.Source) || view.EndpointsAt.Contains(route.Destination) ? null
                : Error("vxlan.vtep", foreign.ToString(),
                    $"VXLAN traffic {(foreign.Equals(route.Source) ? "from" : "to")} {foreign}, which is not a node of this cluster",
                    "if another cluster on this segment uses the same UDP port, change vxlan.port in one cluster; " +
                        "if a node's address changed, make that node leave and join again");
        }
        if (view.NetworksByVni[route.Vni].FirstOrDefault() is not { } network)
            return Error("vxlan.vni", $"VNI {Text.Number(route.Vni)}", "no network of this cluster has this VNI",
                "run 'overlaynet doctor' on the sending node: it may still have a removed network, " +
                    "or another cluster may use the same hosts or UDP port");
        // During a key rotation, a node has two addresses in the tunnel.
        return route.Mac is { } mac && view.OwnerOf(network, mac) is var (endpoint, vtep)
            && !view.NodesAt[route.Destination].Any(node => node.Id == endpoint.NodeId)
            ? Error("vxlan.wrong-vtep", $"{mac} in {network.Name}",
                $"frames are sent to VTEP {route.Destination}, but the endpoint is on {vtep}",
                $"run 'overlaynet doctor' on node {view.NodesAt[route.Source].First().Name}: " +
                    "that node's forwarding (FDB) entry is out of date; a running overlaynetd corrects it within seconds")
            : null;
    }

    private static Finding Error(string check, string subject, string message, string remedy) =>
        new() { Severity = "error", Check = check, Object = subject, Message = message, Remedy = remedy };

    /// <summary>An endpoint never changes its node, so one that existed at the packet's time was where it is now.</summary>
    private static bool IsProvenByAge(Route route, ClusterView view, long timeNs) =>
        view.NodesAt.Contains(route.Source) && view.NodesAt.Contains(route.Destination)
        && view.NetworksByVni[route.Vni].FirstOrDefault() is { } network && route.Mac is { } mac
        && view.OwnerOf(network, mac)?.Endpoint.CreatedAtUnixMs * 1_000_000 < timeNs - ClusterHistory.GraceNs;

    private void Judge(long beforeNs)
    {
        foreach (var (route, suspect) in _suspects)
        {
            if (suspect.TimeNs > beforeNs)
                continue;
            _suspects.Remove(route);
            var cluster = Context.Cluster!;
            var view = cluster.At(suspect.TimeNs);
            if (cluster.Around(suspect.TimeNs).Any(other => Fault(route, other) is null) || Fault(route, view) is not { } fault)
                continue;
            if (cluster.Knows(suspect.TimeNs) || IsProvenByAge(route, view, suspect.TimeNs))
                Log.Add(fault with { Evidence = suspect.Line }, route.Place, suspect.Packets);
            else
                Log.Doubt("registry", "some VXLAN packets do not match the cluster state that this node has now, but the state at their " +
                    $"time is not known, as for {fault.Object}", "capture live on a node whose daemon reaches the managers");
        }
    }

    private readonly record struct Route(IPAddress Source, IPAddress Destination, int Vni, MacAddress? Mac, CapturePlace Place);

    private sealed record Suspect(long TimeNs, string Line)
    {
        public int Packets { get; set; } = 1;
    }
}
