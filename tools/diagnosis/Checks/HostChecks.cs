using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>The host's own settings: forwarding, routes that networks overlap, other VXLAN devices.</summary>
internal static class HostChecks
{
    // What a network's namespace has to have (overlay/NamespaceSysctls.cs), and what goes wrong without.
    private static readonly (string Name, string Wanted, string Why)[] Inside =
    [
        ("net/bridge/bridge-nf-call-iptables", "0", "bridged packets go through the firewall and are dropped as martians"),
        ("net/bridge/bridge-nf-call-ip6tables", "0", "bridged packets go through the firewall"),
        ("net/ipv4/ip_forward", "1", "containers have no IPv4 egress"),
        ("net/ipv6/conf/all/forwarding", "1", "containers have no IPv6 egress"),
        ("net/ipv4/conf/all/rp_filter", "0", "the reverse path filter drops packets that arrive on the bridge"),
        ("net/ipv4/conf/all/arp_ignore", "1", "the wrong interface answers ARP for the gateway's and the node's addresses"),
    ];

    public static IEnumerable<Diagnosed> Run(CheckupInput input)
    {
        foreach (var finding in Forwarding(input))
            yield return finding;
        foreach (var network in input.Networks.Where(network => network.Reading is not null))
        {
            using var netns = NamedNamespaces.OpenPinned(network.Netns);
            var values = netns.Run(() => Inside.ToDictionary(setting => setting.Name, setting => Sysctl.Read(setting.Name)));
            foreach (var finding in Settings(network, values))
                yield return finding;
        }
        foreach (var finding in RouteChecks.Overlaps(input))
            yield return finding;
        foreach (var finding in OtherTunnels(input.Networks, input.Host))
            yield return finding;
        foreach (var finding in PortOwner(input.Networks, input.Host,
            port => SocketTable.Udp(input.Node.Host).Where(socket => socket.Port == port)
                .Select(socket => SocketTable.OwnerOf(socket.Inode)).FirstOrDefault(owner => owner is not null)))
            yield return finding;
    }

    /// <summary>Who has the UDP port of tunnels that cannot come up: another VXLAN device, which shares it only with equal settings, or a
    /// program.</summary>
    /// <param name="program">The program that has a UDP port; null: none.</param>
    public static IEnumerable<Diagnosed> PortOwner(IEnumerable<NetworkView> networks, NamespaceReading host, Func<int, string?> program)
    {
        foreach (var network in networks)
        {
            if (network.Reading?.Link(ObjectNames.Tunnel) is { IsUp: true })
                continue;
            var port = network.Reading?.Link(ObjectNames.Tunnel)?.Vxlan?.Port
                ?? networks.Select(other => other.Reading?.Link(ObjectNames.Tunnel)?.Vxlan?.Port).FirstOrDefault(known => known is not null)
                    ?? PacketDecoder.IanaVxlanPort;
            var device = host.Links.FirstOrDefault(
                link => link.Vxlan is { } options && options.Port == port && options.Vni != network.Network.Vni);
            if ((device is null ? program(port) : $"VXLAN device {device.Name}") is not { } owner)
                continue;
            yield return DoctorChecks.VxlanPort.Diagnose($"UDP {Text.Number(port)}",
                $"{owner} already uses UDP port {Text.Number(port)} on this host, " +
                    $"so the VXLAN device of network {network.Network.Name} cannot start", null,
                $"{(device is null ? $"stop {owner}" : $"ip link del {device.Name}")}, or move OverlayNet to another port: " +
                    "set vxlan.port in overlaynetd.yaml to the same value on every node")
                .Concerning(Subjects.Network(network.Network.Name));
        }
    }

    public static IEnumerable<Diagnosed> Settings(NetworkView network, IReadOnlyDictionary<string, string?> values)
    {
        foreach (var (name, wanted, why) in Inside)
        {
            if (values.GetValueOrDefault(name) is not { } value || value == wanted)
                continue;
            var dotted = name.Replace('/', '.');
            yield return DoctorChecks.NamespaceSysctl.Diagnose(dotted,
                $"this sysctl is {value} instead of {wanted} in namespace {network.Netns} of network {network.Network.Name}, so {why}",
                null, $"ip netns exec {network.Netns} sysctl -w {dotted}={wanted}", () =>
                {
                    using var netns = NamedNamespaces.OpenPinned(network.Netns);
                    netns.SetSysctl(name, wanted);
                });
        }
    }

    /// <summary>The kernel gives a VNI and port to one device in an underlay namespace.</summary>
    public static IEnumerable<Diagnosed> OtherTunnels(IEnumerable<NetworkView> networks, NamespaceReading host)
    {
        foreach (var network in networks)
        {
            foreach (var link in host.Links.Where(link => link.Vxlan is { } options && options.Vni == network.Network.Vni))
                yield return DoctorChecks.VxlanClash.Diagnose(link.Name,
                    $"VXLAN device {link.Name} on this host already uses VNI {Text.Number(network.Network.Vni)}, so the VXLAN device of " +
                        $"network {network.Network.Name} cannot be created", $"port {Text.Number(link.Vxlan!.Port)}",
                        $"ip link del {link.Name}, or re-create the network with another --vni");
        }
    }

    private static IEnumerable<Diagnosed> Forwarding(CheckupInput input)
    {
        // IPv4 is turned on link by link: see LinkSettingChecks.
        const string name = "net/ipv6/conf/all/forwarding", dotted = "net.ipv6.conf.all.forwarding";
        var path = input.Node.Host.Path;
        if (!input.Networks.Any(network => !network.Network.Internal && network.TransitFor(IPAddress.IPv6Any) is not null)
            || input.Node.Host.Run(() => Sysctl.Read(name)) != "0")
            yield break;
        yield return DoctorChecks.HostSysctl.Diagnose(dotted, $"{dotted} is 0, so containers have no IPv6 egress", null,
            $"sysctl -w {dotted}={LinkSettingChecks.OnlyOurTraffic}, and check /etc/sysctl.d for a setting that resets it", () =>
            {
                using var host = NetworkNamespace.Open(path);
                host.SetSysctl(name, LinkSettingChecks.OnlyOurTraffic);
            });
    }
}
