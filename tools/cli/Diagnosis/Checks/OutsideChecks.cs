using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>
/// Whether containers reach what is outside, tried out from inside each network: the host's gateways and name servers, which
/// somebody has configured. Only what the host itself reaches can be missing in a network.
/// </summary>
internal static class OutsideChecks
{
    private const uint MainTable = 254;
    private const int Small = 84;

    public static IEnumerable<Diagnosed> Run(CheckupInput input)
    {
        var networks = input.Networks.Where(network => network is { Reading: not null, Own: not null, Network.Internal: false }).ToList();
        if (networks.Count == 0)
            return [];
        var targets = Targets(input).ToList();
        var reached = SideBySide.Run(targets, target => Attempt.Succeeds(timeout => target.Reach(input.Node.Host, null, timeout)))
            .Zip(targets).Where(pair => pair.First).Select(pair => pair.Second).ToList();
        var attempts = networks.SelectMany(
            network => reached.Where(target => Source(network, target.Address) is not null).Select(target => (network, target))).ToList();
        return SideBySide.Run(attempts, attempt =>
            {
                using var netns = NamedNamespaces.OpenPinned(attempt.network.Netns);
                var source = Source(attempt.network, attempt.target.Address);
                return (attempt, Reached: Attempt.Succeeds(timeout => attempt.target.Reach(netns, source, timeout))
                    || !input.Remains(attempt.network));
            })
            .GroupBy(answer => (answer.attempt.network.Network.Name, answer.attempt.target.Address.AddressFamily))
            .Where(network => network.All(answer => !answer.Reached))
            .Select(network => Diagnosed.Error(
                "outside.lost", network.Key.Name, $"containers of network {network.Key.Name} cannot reach external addresses " +
                    $"over {(network.Key.AddressFamily == AddressFamily.InterNetwork ? "IPv4" : "IPv6")}, although this host can",
                $"{string.Join(", ", network.Select(answer => answer.attempt.target.What))}: reachable from the host, " +
                    "but not from the network",
                "look for a rule or setting on this host that blocks forwarding: " +
                    "'nft list ruleset' (hooks ingress, prerouting, forward), 'ip rule', 'sysctl -a -r forwarding'"));
    }

    private static IEnumerable<Target> Targets(CheckupInput input)
    {
        foreach (var route in input.Host.Routes.Where(
            route => route is { Table: MainTable, Destination.PrefixLength: 0, Gateway: { IsIPv6LinkLocal: false } })
            .DistinctBy(route => route.Gateway))
        {
            if (input.Host.Addresses.FirstOrDefault(
                entry => entry.Interface == route.Interface
                    && entry.Address.AddressFamily == route.Gateway!.AddressFamily && !entry.Address.IsIPv6LinkLocal)?.Address is { } own)
                yield return new Target(route.Gateway!, $"gateway {route.Gateway}",
                    (netns, source, timeout) => EchoProbe.Send(netns, source ?? own, route.Gateway!, Small, timeout) is not null);
        }
        foreach (var server in (input.Upstreams ?? []).Select(text => IPEndPoint.TryParse(text, out var known) ? known.Address : null)
            .OfType<IPAddress>().Distinct())
        {
            // Those of the host's own loopback are not outside.
            if (!IPAddress.IsLoopback(server) && !server.IsIPv6LinkLocal && input.Host.Having(server) is null)
                yield return new Target(server, $"name server {server}",
                    (netns, source, timeout) => DnsProbe.Ask(netns, source, server, ".", DnsProbe.Ns, timeout).Message is not null);
        }
    }

    private static IPAddress? Source(NetworkView network, IPAddress destination) =>
        destination.AddressFamily == AddressFamily.InterNetwork ? network.Own!.Address4 : network.Own!.Address6;

    /// <param name="Reach">From a namespace and an address (null: whichever the host takes), within a time.</param>
    private sealed record Target(IPAddress Address, string What, Func<NetworkNamespace, IPAddress?, TimeSpan, bool> Reach);
}
