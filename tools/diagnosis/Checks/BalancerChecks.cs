using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Diagnosis.Trace;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>Compares each VIP's nftables or IPVS entries with its backends, in the containers and the network's namespace.</summary>
internal static class BalancerChecks
{
    private const string Remedy =
        "run 'overlaynet doctor --fix' to repair the load balancer now; a running daemon also repairs it within seconds";

    public static IEnumerable<Diagnosed> Run(CheckupInput input)
    {
        var reachability = input.Node.Reachability;
        foreach (var network in input.Networks)
        {
            var vips = (
                from service in input.Node.Snapshot.Services
                where service.NetworkId == network.Network.Id && service.EndpointMode == EndpointMode.Vip
                // Backends in other data centres depend on this node's routes there: the daemon compares those itself.
                where service.Peering is not { Remotes.Count: > 0 }
                from vip in new[] { service.Vip4, service.Vip6 }.OfType<IPAddress>()
                select new ServiceVip(service, TraceDestination.Of(input.Node.Snapshot, network.Network.Id, vip, input.Node.NodeId),
                    input.Node.Status?.BalancerOf(service, network.Network.Name))).ToList();
            var clients = network.Local.Where(local => local.Reading is not null).Select(local => local.Endpoint).ToList();
            var findings = clients.SelectMany(client => InClient(client, network.Network, vips, reachability))
                .Concat(network.Reading is null ? [] : InNetwork(network, vips, clients.Count > 0, reachability));
            foreach (var finding in findings.OfType<Diagnosed>())
                yield return finding;
        }
    }

    private static IEnumerable<Diagnosed?> InClient(Endpoint client, Network network, List<ServiceVip> vips, NodeReachability reachability)
    {
        using var netns = NamespaceReading.Open(client.Netns);
        foreach (var (service, destination, path) in vips.Where(vip => vip.Path is null || BalancerReading.IsInClients(vip.Path)))
        {
            var reading = BalancerReading.Of(netns, network, destination.Address);
            if (path is not null || reading.Known || service.Balancer == BalancerKind.Nft)
                yield return JudgeNft($"{service.Name} at {client.Name}", client.Netns, destination.AsRoutedBy(reachability, reading),
                    reading);
        }
    }

    private static IEnumerable<Diagnosed?> InNetwork(NetworkView network, List<ServiceVip> vips, bool hasClients,
        NodeReachability reachability)
    {
        using var netns = NamedNamespaces.OpenPinned(network.Netns);
        foreach (var (service, destination, path) in vips)
        {
            if (path is not null && BalancerReading.IsIpvs(path))
            {
                var reading = BalancerReading.OfIpvs(netns, destination);
                if (TraceWalk.Balancer(destination.AsRoutedBy(reachability, reading), reading, path) is { Ok: false } hop
                    && destination.Backends.Count > 0)
                    yield return DoctorChecks.BalancerIpvs.Diagnose(service.Name,
                        $"{hop.Message} ({destination.Address} in {network.Netns})", hop.Evidence, Remedy);
            }
            else if (hasClients && (path?.Contains("nft", StringComparison.Ordinal) ?? !BalancerReading.OfIpvs(netns, destination).Known))
            {
                var reading = BalancerReading.Of(netns, network.Network, destination.Address);
                yield return JudgeNft(service.Name, network.Netns, destination.AsRoutedBy(reachability, reading), reading);
            }
        }
    }

    private static Diagnosed? JudgeNft(string @object, string netns, TraceDestination destination, BalancerReading reading)
    {
        if (reading.Table.Length == 0)
            return DoctorChecks.BalancerTable.Diagnose(@object,
                $"{netns} has no nftables load-balancer table for service VIP {destination.Address}",
                "there is no nftables table overlaynet-vip-*", Remedy);
        if (!reading.Known)
            return DoctorChecks.BalancerElement.Diagnose(@object,
                $"nftables table {reading.Table} in {netns} has no entry for service VIP {destination.Address}",
                "the nftables map 'services' has no element for this address", Remedy);
        var hop = TraceWalk.Balancer(destination, reading, null);
        // Without any backend all may be used, or the last good ones: that is the daemon's decision.
        return hop.Ok || destination.Backends.Count == 0
            ? null
            : DoctorChecks.BalancerServers.Diagnose(@object, $"{hop.Message} ({destination.Address} in {netns})", hop.Evidence, Remedy);
    }

    /// <param name="Path">The service's balancers, as the daemon reports them; null: it does not answer.</param>
    private sealed record ServiceVip(Service Service, TraceDestination Destination, string? Path);
}
