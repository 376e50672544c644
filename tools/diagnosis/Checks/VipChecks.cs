using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Live;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;
using OverlayNet.Vip.Fence;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>Floating VIPs: who has the address, and who else advertises the virtual router.</summary>
internal static class VipChecks
{
    private const int SnapLength = 256;
    private static readonly TimeSpan Longest = TimeSpan.FromSeconds(3), Margin = TimeSpan.FromMilliseconds(300);

    public static IEnumerable<Diagnosed> Run(CheckupInput input)
    {
        if (input.Node.Snapshot.Vips.Count == 0)
            return [];
        // A witness is on another network, where the same addresses and VRIDs may be somebody else's.
        if (input.Node.Self is { Witness: true })
            return Reported(input.Vips);
        List<FloatingVip> vips =
            [.. input.Node.Snapshot.Vips.Select(vip => input.Node.Self is { } self ? vip with { Interface = vip.InterfaceOn(self) } : vip)];
        var heard = Listen(input, vips);
        return [.. vips.SelectMany(vip => Addresses(vip, input)), .. Alarms(input.Vips), .. Fallbacks(input.Vips),
            .. ForeignRouters(vips, input.Node.Snapshot, input.Host, heard), .. Reported(input.Vips)];
    }

    /// <summary>What any node can tell: no holder, failing takeover programs, split brain, and single points of failure.</summary>
    public static IEnumerable<Diagnosed> Reported(IEnumerable<VipExplanation> vips)
    {
        foreach (var vip in vips)
        {
            if (vip.Unheld)
                yield return DoctorChecks.VipUnheld.Diagnose(vip.Name,
                    "no node holds the floating VIP, so its addresses do not answer" +
                        (vip.Mode == FloatingVipMode.Fenced ? "" : " unless a VRRP router outside the cluster holds them") +
                        (vip.HasEgress ? ", and the traffic of its egress rules is dropped" : ""),
                    vip.Failure,
                    $"run 'overlaynet floating-vip explain {vip.Name}' on each of its nodes, and fix the cause on one of them");
            foreach (var failure in vip.Ownership?.TakeoverFailures ?? [])
                yield return DoctorChecks.VipTakeover.Diagnose(vip.Name,
                    $"the takeover program is failing on {failure.Node}, so traffic for the floating VIP may not reach that node",
                    failure.Reason, $"fix {vip.OnTakeover ?? "the program"} on {failure.Node}; the daemon runs it again until it succeeds");
            if (vip.Ownership?.Holders is [_, _, ..] holders)
                yield return DoctorChecks.VipTwoOwners.Diagnose(vip.Name,
                    $"{string.Join(" and ", holders)} each hold the floating VIP (split brain)", null,
                    "check that VRRP (IP protocol 112) passes between them; " +
                        $"'overlaynet floating-vip update --mode fenced {vip.Name}' prevents two holders")
                    .Concerning([Subjects.SplitBrain]);
            foreach (var node in vip.Ownership?.Unconverted ?? [])
                yield return DoctorChecks.VipUnconverted.Diagnose(vip.Name, node.ToString(), null, VipUnconvertedNode.Remedy);
            foreach (var risk in vip.Risks)
                yield return DoctorChecks.VipSinglePoint.Diagnose(vip.Name, risk.Message, null, risk.Remedy);
        }
    }

    /// <summary>The address on a node that is not the holder: two nodes answer for it.</summary>
    public static IEnumerable<Diagnosed> Addresses(FloatingVip vip, CheckupInput input)
    {
        if (vip.Mode != FloatingVipMode.Fenced)
            yield break;
        var holder = input.Node.Snapshot.VipHolders.FirstOrDefault(known => known.Set == vip.LeaseSet);
        foreach (var text in vip.AllAddresses)
        {
            var address = IPAddress.Parse(text.Split('/')[0]);
            if (input.Host.Addresses.FirstOrDefault(entry => entry.Address.Equals(address)) is not { } entry)
            {
                if (holder?.NodeId == input.Node.NodeId
                    && input.Vips.FirstOrDefault(known => known.Name == vip.Name) is { State: "holder", SecondsInState: > 2 })
                    yield return DoctorChecks.VipMissing.Diagnose(vip.Name,
                        $"this node holds the floating VIP, but no interface has its address {address}", null,
                        $"overlaynet floating-vip explain {vip.Name}");
                continue;
            }
            if (holder?.NodeId == input.Node.NodeId)
                continue;
            var link = input.Host.NameOf(entry.Interface);
            var path = input.Node.Host.Path;
            yield return DoctorChecks.VipTwoOwners.Diagnose(vip.Name,
                $"floating VIP address {address} is on {link} of this node, but the floating VIP is assigned to " +
                    $"{(holder?.NodeId is { } id ? input.Node.NodeNameOf(id) : "nobody")}, so two nodes may answer for it",
                $"{entry.Address}/{Text.Number(entry.PrefixLength)} on {link}",
                $"ip addr del {address}/{Text.Number(entry.PrefixLength)} dev {link}", () =>
                {
                    using var host = NetworkNamespace.Open(path);
                    using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, host);
                    new RouteAddresses(socket).Delete(entry);
                });
        }
    }

    public static IEnumerable<Diagnosed> Alarms(IEnumerable<VipExplanation> vips) => vips
        .Where(vip => vip.State == "refused")
        .Select(vip => DoctorChecks.VipRefused.Diagnose(vip.Name, vip.Reason, null, $"overlaynet floating-vip explain {vip.Name}"));

    /// <summary>VIPs whose fence depends on the host's ruleset.</summary>
    public static IEnumerable<Diagnosed> Fallbacks(IEnumerable<VipExplanation> vips) => vips.SelectMany(vip => vip.Alarms
        .Where(alarm => alarm.StartsWith(KernelGate.FallbackPrefix, StringComparison.Ordinal))
        .Select(alarm => DoctorChecks.VipNftFence.Diagnose(vip.Name, alarm, vip.Gate,
            "fix the reported cause; until then, drain this node before reloading its firewall")));

    /// <summary>Routers that are none of the cluster's and use a VRID of ours.</summary>
    public static IEnumerable<Diagnosed> ForeignRouters(IReadOnlyList<FloatingVip> vips, RegistrySnapshot snapshot, NamespaceReading host,
        IEnumerable<(string Interface, DecodedPacket Packet)> heard)
    {
        var said = new HashSet<(string, IPAddress)>();
        foreach (var (@interface, packet) in heard)
        {
            if (packet is not { Vrrp: { Carp: false } advert, Ip: { } ip }
                || vips.FirstOrDefault(vip => vip.Vrid == advert.VirtualRouterId && vip.Interface == @interface
                    && vip.HasFamily(ip.Source.AddressFamily)) is not { } vip)
                continue;
            if (snapshot.Nodes.Any(node => node.AdvertisesFrom(ip.Source)) || host.Having(ip.Source) is not null
                || snapshot.VipHolders.Any(holder => holder.Sources.Contains(ip.Source)) || IsPartner(vip, advert)
                || !said.Add((vip.Name, ip.Source)))
                continue;
            // Nodes of the cluster speak from an address that the registry has, or from one that the holder announced.
            yield return DoctorChecks.VrrpForeign.Diagnose(vip.Name,
                $"{ip.Source} advertises VRID {Text.Number(advert.VirtualRouterId)} on {@interface} but is not a node of this cluster",
                $"VRRP version {Text.Number(advert.Version)}, priority {Text.Number(advert.Priority)}, " +
                    $"addresses {string.Join(", ", advert.Addresses)}, from {packet.Ethernet?.Source}",
                $"find that router by its MAC address {packet.Ethernet?.Source} and change its VRID, " +
                    "or re-create this floating VIP with another --vrid");
        }
    }

    // In plain VRRP whoever advertises the same addresses in a way that is understood: another node, from its link-local address, or
    // keepalived.
    private static bool IsPartner(FloatingVip vip, VrrpMessage advert) => vip.Mode == FloatingVipMode.Vrrp && advert.Version == vip.Version
        && (advert is { Problem: null, Password: "" } || vip.AuthPass is not null)
        && vip.Addresses.Any(text => advert.Addresses.Contains(IPAddress.Parse(text.Split('/')[0])));

    /// <summary>Adverts on the VIPs' interfaces for a little more than the longest interval.</summary>
    private static List<(string Interface, DecodedPacket Packet)> Listen(CheckupInput input, List<FloatingVip> vips)
    {
        var time = TimeSpan.FromMilliseconds(vips.Max(vip => vip.AdvertMs)) + Margin;
        using var capture = new FixedCapture(SnapLength);
        var names = vips.Select(vip => vip.Interface).Distinct().Where(name => input.Host.Link(name) is { IsUp: true }).ToList();
        foreach (var name in names)
            capture.Open(new CapturePoint(name, Descriptor.PathOf(input.Node.Host.Fd), name, "ip proto 112 or ip6 proto 112"));
        using var stop = new CancellationTokenSource(time < Longest ? time : Longest);
        return names.Count == 0 ? [] : capture.Run(stop.Token).ConvertAll(packet => (packet.Point, packet));
    }
}
