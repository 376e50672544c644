using System.Net;
using System.Net.Sockets;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Filters;
using OverlayNet.Tools.Capture.Selections;

namespace OverlayNet.Tools.Capture.Live;

/// <summary>
/// Socket filters that keep unwanted packets out of the rings. They only save work: they accept in doubt, and every packet is tested
/// again. Pure.
/// </summary>
/// <param name="excluded">A pcap-filter(7) expression for packets on the host that are never wanted.</param>
internal sealed class KernelFilters(CaptureFilter? filter, int vxlanPort, string? excluded)
{
    private const uint EthernetBytes = 14, Ip4Bytes = 20, Ip6Bytes = 40, UdpAndVxlanBytes = 16;

    // Later fragments have no UDP header, and an ICMP error may be about a wanted packet.
    private const string Undecided = "ip[6:2] & 0x1fff != 0 or ip6[6] = 44 or icmp[0] = 3 or icmp[0] = 11 or (icmp6 and ip6[40] < 128)";

    public ClassicFilter OfNetwork(CaptureScope scope)
    {
        var unrelated = Between(scope.Unrelated, AddressFamily.InterNetwork, "ip", EthernetBytes + 12, 4)
            .Or(Between(scope.Unrelated, AddressFamily.InterNetworkV6, "ip6", EthernetBytes + 8, 16));
        return User(LinkType.Ethernet).And(unrelated.Not());
    }

    // The kernel has moved a VLAN tag out of the frame, so a filter's 'vlan' would not find it.
    public ClassicFilter OfHost(CaptureScope scope) => ClassicFilter.HasVlanTag.And(Compile(Wanted(scope), LinkType.Ethernet))
        .Or(ClassicFilter.IsEthernet.Choose(OfHost(scope, LinkType.Ethernet, EthernetBytes), OfHost(scope, LinkType.Raw, 0)));

    public ClassicFilter OfWireGuard(CaptureScope scope) =>
        ClassicFilter.IsEthernet.Not().And(OfHost(scope with { HostFilter = null }, LinkType.Raw, 0));

    private static ClassicFilter Compile(string expression, LinkType link) =>
        ClassicFilter.Compile(expression, link, out _) ?? ClassicFilter.Everything;

    private static ClassicFilter Between(IReadOnlyList<IPAddress> addresses, AddressFamily family, string protocol, uint source,
        uint size) =>
        Compile(protocol, LinkType.Ethernet).And(ClassicFilter.AddressIn(source, family, addresses))
            .And(ClassicFilter.AddressIn(source + size, family, addresses));

    private ClassicFilter User(LinkType link) => filter?.ForKernel(link) ?? ClassicFilter.Everything;

    private string Wanted(CaptureScope scope) =>
        FormattableString.Invariant($"udp dst port {vxlanPort} or {Undecided}{(scope.HostFilter is { } host ? $" or {host}" : "")}");

    private ClassicFilter OfHost(CaptureScope scope, LinkType link, uint linkBytes)
    {
        var wanted = scope.HostFilter is { } host ? Compile(host, link).And(User(link)) : ClassicFilter.Nothing;
        if (excluded is not null)
            wanted = wanted.And(Compile(excluded, link).Not());
        wanted = Compile(Undecided, link).Or(wanted);
        return !scope.HasVxlan ? wanted : Vxlan("ip", "udp[12:4]", Ip4Bytes).Or(Vxlan("ip6", "ip6[52:4]", Ip6Bytes)).Or(wanted);

        ClassicFilter Vxlan(string protocol, string vniField, uint ipBytes)
        {
            var vni = scope.Network is { } network ? FormattableString.Invariant($" and {vniField} >> 8 = {network.Vni}") : "";
            var inner = linkBytes + ipBytes + UdpAndVxlanBytes;
            return Compile(FormattableString.Invariant($"{protocol} and udp dst port {vxlanPort}{vni}"), link)
                .And(filter?.ForKernel(link, inner) ?? ClassicFilter.Everything);
        }
    }
}
