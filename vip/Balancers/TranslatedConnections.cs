using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Balancers;

/// <summary>
/// When a namespace loses its last NAT chain, the kernel stops translating the connections that it tracks. A balancer therefore keeps an
/// empty table there until its connections have ended.
/// </summary>
internal static class TranslatedConnections
{
    internal static bool Exist(NetworkNamespace netns, params IPNetwork?[] subnets)
    {
        using var conntrack = Conntrack.Open(netns);
        return conntrack.List().Exists(flow => flow is { HasDestinationNat: true, IsOpen: true, Original.Protocol: VipPort.Tcp }
            && subnets.Any(subnet => subnet?.Contains(flow.Original.Destination) == true));
    }
}
