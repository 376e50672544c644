using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>Other machines that answer for this node's address, or for a floating VIP that it holds.</summary>
internal static class ConflictChecks
{
    public static IEnumerable<Diagnosed> Run(CheckupInput input)
    {
        var host = input.Host;
        var floating = input.Node.Snapshot.Vips.SelectMany(VipProbes.Of).Select(probe => probe.Destination);
        var links = floating.Prepend(input.Node.Self?.HostAddress).OfType<IPAddress>().Distinct().GroupBy(host.Having)
            .Where(link => link.Key is not null).ToList();
        // A cloud's router may answer for every address.
        var routers = host.Neighbours.IntersectBy(host.Routes.Select(route => route.Gateway), entry => entry.Address)
            .Select(entry => entry.Mac).ToHashSet();
        return
            from owners in SideBySide.Run(links, link => NeighbourEvidence.Owners(input.Node.Host, host, link.Key!, [.. link]))
            from address in owners
            let others = string.Join(", ", address.Where(mac => !routers.Contains(mac)))
            where others.Length > 0
            select DoctorChecks.HostAddressConflict.Diagnose(address.Key.ToString(),
                $"another machine answers for {address.Key}, so traffic for this node may go there",
                $"{others} answered an ARP or neighbour discovery probe on {host.Having(address.Key)!.Name}",
                $"find the machine with the MAC address {others}, and remove {address.Key} from it");
    }
}
