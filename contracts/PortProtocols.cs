using OverlayNet.Vip;

namespace OverlayNet.Contracts;

public static class PortProtocols
{
    /// <summary>The protocol's number in an IP header.</summary>
    public static byte Number(this PortProtocol protocol) => protocol == PortProtocol.Tcp ? VipPort.Tcp : VipPort.Udp;
}
