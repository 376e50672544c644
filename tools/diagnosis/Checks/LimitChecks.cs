using System.Globalization;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>Tables of the kernel that have a limit: connections that are followed, neighbours.</summary>
internal static class LimitChecks
{
    private const double Full = 0.95, Near = 0.8;

    public static IEnumerable<Diagnosed> Run(CheckupInput input)
    {
        foreach (var (what, netns) in Places(input))
        {
            using (netns)
            {
                var (count, max) = netns.Run(() => (Read("net/netfilter/nf_conntrack_count"), Read("net/netfilter/nf_conntrack_max")));
                foreach (var finding in Conntrack(what, count, max))
                    yield return finding;
            }
        }
        // One table for all namespaces; permanent entries are not counted.
        var entries = input.Host.Neighbours.Concat(input.Networks.SelectMany(network => network.Reading?.Neighbours ?? [])
            .Concat(input.Networks.SelectMany(network => network.Local).SelectMany(local => local.Reading?.Neighbours ?? [])))
            .Where(entry => !entry.State.HasFlag(NeighbourState.Permanent) && !entry.State.HasFlag(NeighbourState.NoArp)).ToList();
        foreach (var (family, v6) in new[] { ("ipv4", false), ("ipv6", true) })
        {
            foreach (var finding in Neighbours(
                family, entries.Count(entry => entry.Address.AddressFamily == System.Net.Sockets.AddressFamily.InterNetworkV6 == v6),
                Read($"net/{family}/neigh/default/gc_thresh3")))
                yield return finding;
        }
    }

    /// <param name="max">Null: connections are not followed, or it cannot be read.</param>
    public static IEnumerable<Diagnosed> Conntrack(string where, long? count, long? max)
    {
        if (count is not { } used || max is not (> 0 and var limit) || used < limit * Near)
            yield break;
        var message = string.Create(CultureInfo.InvariantCulture, $"the conntrack table of {where} has {used} of {limit} entries in use");
        var remedy = string.Create(CultureInfo.InvariantCulture,
            $"sysctl -w net.netfilter.nf_conntrack_max={limit * 4}, and find the source of the connections with 'conntrack -L'");
        yield return used >= limit * Full
            ? DoctorChecks.LimitConntrack.Diagnose(where, $"{message}; new connections are dropped when it is full", null, remedy)
            : DoctorChecks.LimitConntrack.Diagnose(where, message, null, remedy).AsWarning();
    }

    /// <param name="max">gc_thresh3; null: only the first namespace may read it.</param>
    public static IEnumerable<Diagnosed> Neighbours(string family, long count, long? max)
    {
        if (max is not (> 0 and var limit) || count < limit * Near)
            yield break;
        yield return DoctorChecks.LimitNeighbours.Diagnose(family,
            string.Create(CultureInfo.InvariantCulture,
                $"the neighbour (ARP or ND) table has {count} of {limit} entries in use; new addresses are unreachable when it is full"),
            null, string.Create(CultureInfo.InvariantCulture,
                    $"sysctl -w net.{family}.neigh.default.gc_thresh3={limit * 4} (also raise gc_thresh2 and gc_thresh1)"));
    }

    private static IEnumerable<(string What, NetworkNamespace Netns)> Places(CheckupInput input)
    {
        yield return ("the host", NetworkNamespace.Open(Descriptor.PathOf(input.Node.Host.Fd)));
        foreach (var network in input.Networks.Where(network => network.Reading is not null))
        {
            yield return ($"network {network.Network.Name}", NamedNamespaces.OpenPinned(network.Netns));
            foreach (var (endpoint, _) in network.Local.Where(local => local.Reading is not null))
                yield return ($"endpoint {endpoint.Name}", NamespaceReading.Open(endpoint.Netns));
        }
    }

    private static long? Read(string name) =>
        long.TryParse(Sysctl.Read(name), NumberStyles.None, CultureInfo.InvariantCulture, out var value) ? value : null;
}
