using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Balancers;

/// <summary>
/// When a namespace loses its last NAT chain, the kernel stops translating the connections that it tracks. A balancer therefore keeps an
/// empty table there until its connections have ended. They include direct connections whose source port the kernel changed because a
/// translated one had the same ports.
/// </summary>
internal static class TranslatedConnections
{
    /// <summary>If all have ended, deletes their entries, which could change a new connection's port before the table is gone.</summary>
    /// <returns>False: the table has to stay.</returns>
    internal static bool TryRelease(NetworkNamespace netns, params IPNetwork?[] subnets)
    {
        using var conntrack = Conntrack.Open(netns);
        var flows = Translated();
        if (flows.Count > 0 && !flows.Exists(flow => flow.IsOpen))
        {
            conntrack.Delete(flows);
            flows = Translated();
        }
        return !flows.Exists(flow => flow.IsOpen);

        List<TrackedFlow> Translated() => conntrack.List().FindAll(flow => flow.Original.Protocol == VipPort.Tcp && (flow.HasDestinationNat
            ? IsInSubnet(flow.Original.Destination)
            : flow.HasSourceNat && flow.Original.Source.Equals(flow.Reply.Destination) && IsInSubnet(flow.Original.Source)));

        bool IsInSubnet(IPAddress address) => subnets.Any(subnet => subnet?.Contains(address) == true);
    }
}
