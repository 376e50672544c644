using System.Net;

namespace OverlayNet.Contracts;

/// <summary>The probes that test a floating VIP: for each address, a ping and a connection to each TCP port.</summary>
public static class VipProbes
{
    public static IEnumerable<ProbePacket> Of(FloatingVip vip) =>
        from address in vip.AllAddresses.Select(text => IPAddress.Parse(text.Split('/')[0]))
        where !address.IsIPv6LinkLocal
        from port in vip.Ports.Where(port => port is { Protocol: PortProtocol.Tcp, Further: 0 }).Select(port => port.Port).Prepend(0)
        select new ProbePacket(port == 0 ? ProbeProtocol.Icmp : ProbeProtocol.Tcp, null, address, port);
}
