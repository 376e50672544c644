using System.Net;
using Microsoft.Extensions.Logging.Abstractions;
using OverlayNet.GuestTests.Framework;
using OverlayNet.Kernel.WireGuard;
using OverlayNet.Overlay;
using OverlayNet.TestHarness;
using OverlayNet.Vip;
using OverlayNet.Vip.Balancers;
using OverlayNet.Vip.Balancers.Ipvs;

namespace OverlayNet.GuestTests;

/// <summary>
/// What the host's kernel may lack, in one short test. It drives the overlay and the balancer directly: on an emulated processor, daemons
/// run into their own timeouts.
/// </summary>
[Collection(GuestKernel.Stock)]
public sealed class SmokeTests
{
    private const int TunnelPort = 7374, Client = 10, Server = 11, Vip = 100;
    private const string Device = "ow0";

    [Fact]
    public void A_service_is_reached_through_IPVS_over_kernel_WireGuard()
    {
        using var underlay = new Underlay();
        string[] containers = [underlay.Container("client"), underlay.Container("server")];
        var app = new TestNetwork("app", 100).With(underlay.Hosts[0], containers[0], Client).With(underlay.Hosts[1], containers[1], Server);
        string[] keys = [.. underlay.Hosts.Select(_ => Commands.Run("wg", "genkey").Succeeded().Text)];
        foreach (var (index, host) in underlay.Hosts.Index())
        {
            var network = app.For(host, underlay.Hosts);
            var remotes = network.Remotes.Select(remote => remote with { Vtep = Vtep(1 - index) }).ToList();
            host.Config = host.Config with
            {
                Networks = [network with { Encrypted = true, Remotes = remotes }],
                Tunnel = Tunnel(underlay, index, keys),
            };
            host.Apply();
            using var balancer = new IpvsBalancer(TimeProvider.System);
            Assert.Empty(balancer.Apply(Balanced(app, network)).Errors);
        }
        using var server = BackgroundProcess.In(containers[1], "socat", "TCP6-LISTEN:80,fork,ipv6only=0", "SYSTEM:echo hello; cat");
        Wait.Until("the server listens", () => Commands.In(containers[1], "ss", "-Hltn").Text.Length > 0);

        // They stay open, because IPVS may forget a closed connection before a slow guest has listed it.
        using (Connect(containers[0], app.Address4(Vip)))
        using (Connect(containers[0], app.Address6(Vip)))
        {
            var connections = Commands.In(underlay.Hosts[0].Netns(app.Name), "ipvsadm", "-Lnc").Succeeded().Lines;
            Assert.Equal(2, connections.Count(line => line.StartsWith("TCP", StringComparison.Ordinal)));
        }
        var transfer = Commands.In(underlay.Hosts[0].Config.Tunnel!.Netns, "wg", "show", Device, "transfer").Succeeded().Text;
        Assert.Matches(@"\t[1-9]\d*\t[1-9]\d*$", transfer);

        // The client's node loses its last container, and keeps the network only for published ports.
        var before = Balanced(app, underlay.Hosts[0].Config.Networks[0]);
        using var balancers = new BalancerSet([new IpvsBalancer(TimeProvider.System)], NullLogger.Instance);
        Assert.Empty(balancers.Apply(before with { Networks = [before.Networks[0] with { IngressOnly = true, Tasks = [] }] }).Errors);
        Assert.Empty(Commands.In(underlay.Hosts[0].Netns(app.Name), "ipvsadm", "-Sn").Succeeded().Lines);
    }

    private static BackgroundProcess Connect(string netns, IPAddress vip) =>
        BackgroundProcess.In(netns, "socat", "-u", $"TCP:{new IPEndPoint(vip, 80)},linger=0", "-").Says("hello");

    private static IPAddress Vtep(int host) => IPAddress.Parse(host == 0 ? "fd77::1" : "fd77::2");

    private static TunnelConfig Tunnel(Underlay underlay, int host, string[] keys) => new()
    {
        Netns = underlay.Hosts[host].Netns("_tunnel"),
        Prefix = IPNetwork.Parse("fd77::/64"),
        Devices = [new TunnelDevice(Device, keys[host], TunnelPort, [Vtep(host)], [(new IPNetwork(IPAddress.IPv6Any, 0), Vtep(host))])],
        Peers =
        [
            new WireGuardPeer(KernelWireGuard.PublicKeyOf(keys[1 - host]))
            {
                Endpoint = new IPEndPoint(underlay.Hosts[1 - host].Config.UnderlayAddress, TunnelPort),
                AllowedIps = [new IPNetwork(Vtep(1 - host), 128)],
            },
        ],
    };

    private static VipConfig Balanced(TestNetwork app, OverlayNetwork network)
    {
        var server = new RealServer
        {
            EndpointId = $"{app.Name}-{Server}",
            Address4 = app.Address4(Server),
            Address6 = app.Address6(Server),
            Mac = app.Mac(Server),
            Weight = 1,
        };
        var service = new VipService
        {
            Id = "web",
            Name = "web",
            Addresses = [app.Address4(Vip), app.Address6(Vip)],
            Ports = [new VipPort(VipPort.Tcp, 80, 80)],
            RealServers = [server],
        };
        var tasks = network.Endpoints.Select(endpoint => new VipTask
        {
            EndpointId = endpoint.Id,
            NetnsPath = endpoint.Netns,
            Interface = endpoint.Interface,
            BridgePort = endpoint.HostInterface,
            Address4 = endpoint.Address4,
            Address6 = endpoint.Address6,
            Mac = endpoint.Mac,
        });
        var balanced = new VipNetwork
        {
            Id = app.Name,
            Name = app.Name,
            Vni = app.Vni,
            Netns = network.Netns,
            Subnet4 = network.Subnet4,
            Subnet6 = network.Subnet6,
            NodeAddress4 = network.Node!.Address4,
            NodeAddress6 = network.Node.Address6,
            Tasks = [.. tasks],
            Services = [service],
        };
        return new VipConfig { Networks = [balanced] };
    }
}
