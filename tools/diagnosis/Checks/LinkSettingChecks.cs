using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>Settings of single links of the host that stop what the host as a whole allows: forwarding, and the check of where answers come
/// in.</summary>
/// <remarks>IPv4 only: IPv6 forwards by the setting for all links, and has no reverse path filter but the packet filter's.</remarks>
internal static class LinkSettingChecks
{
    /// <summary>The value by which the daemon knows that forwarding is on only for its own traffic (overlay/HostForwarding.cs).</summary>
    public const string OnlyOurTraffic = "2";

    private const string Strict = "1";

    public static IEnumerable<Diagnosed> Run(CheckupInput input)
    {
        string? Read(string name) => input.Node.Host.Run(() => Sysctl.Read(name));
        bool Answers(Node node) => Attempt.IsAnswered(input.Node.Host, input.Node.Self!.HostAddress, node.Address, node.ApiPort);
        var path = input.Node.Host.Path;
        void Write(string name, string value)
        {
            using var host = NetworkNamespace.Open(path);
            host.SetSysctl(name, value);
        }
        return
        [
            .. input.Networks.Any(network => network.Network is { Internal: false, Subnet4: not null })
                ? Forwarding(input.Host, Read, Write)
                : [],
            .. input.Node.Self is not { } self ? []
                : ReversePath(input.Host, self, input.Node.Snapshot.Nodes, Read, Write, Answers).Concat(DroppedClients(input, self, Read))
                    .Take(1),
        ];
    }

    /// <summary>The links that containers' packets come in by: our own from the networks, and the one that answers from outside
    /// take.</summary>
    public static IEnumerable<Diagnosed> Forwarding(NamespaceReading host, Func<string, string?> read, Action<string, string> write)
    {
        var all = read("net/ipv4/ip_forward");
        var uplinks = host.Routes.Where(
            route => route.Table == Route.MainTable
                && route.Destination is { PrefixLength: 0, BaseAddress.AddressFamily: AddressFamily.InterNetwork })
                .Select(route => host.NameOf(route.Interface));
        var ours = host.Links.Where(link => link.Alias?.StartsWith("overlaynet:", StringComparison.Ordinal) == true)
            .Select(link => link.Name);
        foreach (var link in uplinks.Concat(ours).Distinct())
        {
            var value = all == "0" && !ours.Contains(link) ? OnlyOurTraffic : "1";
            var name = $"net/ipv4/conf/{link}/forwarding";
            if (read(name) != "0")
                continue;
            var dotted = $"net.ipv4.conf.{link}.forwarding";
            yield return DoctorChecks.HostSysctl.Diagnose(dotted,
                $"{dotted} is 0: packets that arrive on {link} are not forwarded, so egress from containers fails",
                $"net.ipv4.ip_forward is {all}", $"sysctl -w {dotted}={value}, and check /etc/sysctl.d for a setting that resets it",
                () => write(name, value));
        }
    }

    /// <summary>Nodes that are reached by one link and answer by another, where the kernel drops such answers.</summary>
    public static IEnumerable<Diagnosed> ReversePath(NamespaceReading host, Node self, IEnumerable<Node> nodes, Func<string, string?> read,
        Action<string, string> write, Func<Node, bool> answers)
    {
        if (self.Address.AddressFamily != AddressFamily.InterNetwork
            || host.Having(self.HostAddress) is not { CarriesTraffic: true } arrival)
            yield break;
        var name = $"net/ipv4/conf/{arrival.Name}/rp_filter";
        var (all, own) = (read("net/ipv4/conf/all/rp_filter"), read(name));
        if (!IsStrict(arrival.Name, read))
            yield break;
        var away = nodes.Where(
            node => node.Id != self.Id && host.RouteTo(node.Address) is { Type: RouteType.Unicast } route
                && route.Interface != arrival.Index).ToList();
        // Packets need not arrive on the interface that has the address, least of all on a loopback interface.
        away = arrival.Name == "lo" || arrival.Kind == "dummy" ? []
            : [.. away.Zip(SideBySide.Run(away, answers)).Where(pair => !pair.Second).Select(pair => pair.First)];
        if (away.Count == 0)
            yield break;
        var dotted = $"net.ipv4.conf.{arrival.Name}.rp_filter";
        yield return DoctorChecks.HostRpFilter.Diagnose(dotted,
            $"the strict reverse path filter on {arrival.Name} drops packets " +
                $"from {string.Join(", ", away.Select(node => node.Name))}, because the route back goes " +
                    $"through {string.Join(", ", away.Select(node => host.NameOf(host.RouteTo(node.Address)!.Interface)).Distinct())}",
            $"rp_filter is {Text.Or(own)} for {arrival.Name}, {Text.Or(all)} for " +
                $"all; {string.Join(", ", away.Select(node => $"{node.Address} matches route {host.RouteTo(node.Address)!.Destination}"))}",
            $"sysctl -w {dotted}=2 (loose), or route traffic to these nodes through {arrival.Name}", () => write(name, "2"))
            .Concerning(away.Select(node => Subjects.Node(node.Name)));
    }

    /// <summary>No probe can stand for an outside client, so this goes by the kernel's counter.</summary>
    private static IEnumerable<Diagnosed> DroppedClients(CheckupInput input, Node self, Func<string, string?> read)
    {
        var snapshot = input.Node.Snapshot;
        if ((snapshot.Vips.Count == 0 && !snapshot.Services.Any(service => service.Ports.Any(port => port.Published > 0)))
            || input.Host.Having(self.HostAddress) is not { CarriesTraffic: true } arrival || !IsStrict(arrival.Name, read))
            yield break;
        var routes = input.Host.Routes.Where(route => route.Interface != arrival.Index
            && route.Gateway is { AddressFamily: AddressFamily.InterNetwork } gateway && !ObjectNames.IsTransit(gateway)).Take(3).ToList();
        if (routes.Count == 0 || KernelCounters.ReversePathDrops(input.Node.Host) is not (> 0 and var drops))
            yield break;
        var dotted = $"net.ipv4.conf.{arrival.Name}.rp_filter";
        yield return DoctorChecks.HostRpFilter.Diagnose(dotted,
            $"the strict reverse path filter drops clients that arrive on {arrival.Name} and are routed through another interface: " +
            string.Join(", ", routes.Select(route => $"{route.Destination} dev {input.Host.NameOf(route.Interface)}")),
            $"it has dropped {Text.Number(drops)} packets on this host since boot (counter IPReversePathFilter)",
            $"if such clients use published ports or floating VIPs, route them through {arrival.Name}, or run 'sysctl -w {dotted}=2'")
                .AsWarning();
    }

    // The kernel takes the higher of the two (Documentation/networking/ip-sysctl.rst).
    private static bool IsStrict(string link, Func<string, string?> read) =>
        new[] { "all", link }.Select(name => read($"net/ipv4/conf/{name}/rp_filter")).Max(StringComparer.Ordinal) == Strict;
}
