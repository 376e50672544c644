using System.Net;
using System.Net.Sockets;

namespace OverlayNet.Kernel;

/// <summary>What encapsulation leaves of the underlay's MTU.</summary>
public static class OverlayMtu
{
    /// <summary>What IPv6 needs of every link (RFC 8200 section 5).</summary>
    public const int MinIPv6 = 1280;

    /// <summary>What every IPv4 host accepts (RFC 791).</summary>
    public const int MinIPv4 = 576;

    // Outer IPv4 20 (IPv6 40) + UDP 8 + VXLAN 8 + the inner Ethernet header 14 (RFC 7348 section 5).
    private const int Overhead4 = 50, Overhead6 = 70;

    // Outer IPv4 20 (IPv6 40) + UDP 8 + WireGuard's header 16 and tag 16.
    private const int WireGuard4 = 60, WireGuard6 = 80;

    /// <summary>Bytes that fit a frame's payload inside the overlay. The tunnel always leaves room for VXLAN over IPv6.</summary>
    public static int Of(IPAddress underlayAddress, int underlayMtu, bool encrypted = false) => encrypted
        ? InTunnel(OfTunnel(underlayAddress, underlayMtu))
        : underlayMtu - (underlayAddress.AddressFamily == AddressFamily.InterNetworkV6 ? Overhead6 : Overhead4);

    /// <summary>Bytes that fit a frame's payload, if the tunnel carries packets of this size.</summary>
    public static int InTunnel(int tunnelMtu) => tunnelMtu - Overhead6;

    /// <summary>
    /// The same where senders have a wider underlay than the receiver. WireGuard pads to a multiple of 16 bytes, up to the sender's MTU.
    /// </summary>
    public static int InPaddedTunnel(int tunnelMtu) => InTunnel(tunnelMtu / 16 * 16);

    /// <summary>The size of the packet in the tunnel that carries this payload.</summary>
    public static int TunnelFor(int networkMtu) => networkMtu + Overhead6;

    /// <summary>Bytes of a packet that fits the tunnel.</summary>
    public static int OfTunnel(IPAddress underlayAddress, int underlayMtu) =>
        underlayMtu - (underlayAddress.AddressFamily == AddressFamily.InterNetworkV6 ? WireGuard6 : WireGuard4);
}
