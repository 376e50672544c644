using System.Net;
using System.Net.Sockets;

namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>A packet as rules see it: what is asked of them is whether it would get through.</summary>
/// <param name="Protocol">IP protocol number.</param>
/// <param name="Input">Interface it comes in by; null: it begins here, or any.</param>
/// <param name="Output">Interface it leaves by; null: it ends here, or any.</param>
internal sealed record FilteredPacket(IPAddress Source, IPAddress Destination, byte Protocol, int SourcePort = 0, int DestinationPort = 0,
    string? Input = null, string? Output = null)
{
    public const byte Icmp = 1, Tcp = 6, Udp = 17, Icmp6 = 58, Vrrp = 112;

    /// <summary>Stands for a client's ephemeral port.</summary>
    public const int AnyPort = 49152;

    /// <summary>As connection tracking has it: <c>new</c> for a packet that begins a flow, <c>established</c> for an answer,
    /// <c>untracked</c> for VXLAN.</summary>
    public string State { get; init; } = "new";

    /// <summary>Its destination was translated, as that of a published port is.</summary>
    public bool Translated { get; init; }

    /// <summary>As the routing table has it: local, multicast or unicast.</summary>
    public string DestinationType => Destination.IsIPv6Multicast || (!IPv6 && Destination.GetAddressBytes()[0] >> 4 == 0xe) ? "multicast"
        : Output is null ? "local" : "unicast";

    /// <summary>Stands for any host on the internet in a simulation. Nothing is sent to it.</summary>
    public static IPAddress Outside(bool ipv6) => IPAddress.Parse(ipv6 ? "2001:db8:ffff::1" : "203.0.113.1");

    public bool IPv6 => Destination.AddressFamily == AddressFamily.InterNetworkV6;
}
