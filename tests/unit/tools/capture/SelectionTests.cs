using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Capture.Cluster;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Capture.Filters;
using OverlayNet.Tools.Capture.Live;
using OverlayNet.Tools.Capture.Selections;

namespace OverlayNet.UnitTests.Tools.Capture;

/// <summary>Which packets are an object's. web1 (.6) serves web and metrics; db1 (.7) serves db, which forwards every port.</summary>
public sealed class SelectionTests
{
    private static readonly CaptureOrigin Origin = new("test", isLive: true);
    private static readonly CaptureInterface Port = new(Origin, "client", LinkType.Ethernet) { NetworkLink = "ve1" },
        Tunnel = new(Origin, "app/vxlan", LinkType.Ethernet) { NetworkLink = ObjectNames.Tunnel },
        Host = new(Origin, "underlay", LinkType.Ethernet) { HostLink = "eth0" };

    private static readonly RegistrySnapshot Registry = Traffic.Registry with
    {
        Services =
        [
            Traffic.Registry.Services[0] with
            {
                Ports = [new() { Port = 80, Target = 80, Published = 8080 }],
                Backends = [new() { Host = "198.51.100.1", Port = 81, Servers = [new() { Address = IPAddress.Parse("198.51.100.1") }] }],
            },
            new Service { Id = "s2", Name = "db", NetworkId = "w1", Vip4 = IPAddress.Parse("10.10.0.3") },
            new Service
            {
                Id = "s3", Name = "metrics", NetworkId = "w1", Ports = [new() { Port = 9100, Target = 9100, Published = 9100 }],
                Health = new() { Port = 9101 },
            },
        ],
        Endpoints =
        [
            Traffic.Registry.Endpoints[0] with
            {
                FurtherServices = [new() { ServiceId = "s3" }],
                Labels = new Dictionary<string, string> { [HostPorts.Label] = "8888:80,8889:9100" },
            },
            new Endpoint
            {
                Id = "e2", Name = "db1", NodeId = "n1", NetworkId = "w1", ServiceId = "s2", Mac = "02:00:00:00:00:07",
                Address4 = IPAddress.Parse("10.10.0.7"), Labels = new Dictionary<string, string> { [HostPorts.Label] = "8888:5432" },
            },
        ],
        Vips =
        [
            new FloatingVip
            {
                Id = "v1", Name = "front", Addresses = ["192.0.2.100/24"], Excluded = ["192.0.2.101/24"], Vrid = 51, Interface = "eth0",
                ServiceId = "s1", Ports = [new() { Port = 443, Target = 80 }, new() { Port = 5432, Target = 5432, ServiceId = "s2" }],
            },
        ],
    };

    private static readonly ClusterView View = new(Registry);

    [Theory]
    [InlineData("10.10.0.5", "10.10.0.2", 80, "web")]
    [InlineData("10.10.0.5", "10.10.0.6", 80, "web")]
    [InlineData("10.10.0.5", "10.10.0.6", 9100, "metrics")]
    [InlineData("10.10.0.5", "10.10.0.6", 9101, "metrics")]
    [InlineData("192.0.2.254", "169.254.64.1", 8080, "web")]
    [InlineData("192.0.2.254", "169.254.64.1", 443, "web")]
    [InlineData("10.10.0.5", "10.10.0.6", 22, "web metrics")]
    [InlineData("10.10.0.6", "10.10.0.7", 5432, "db")]
    [InlineData("10.10.0.6", "10.10.0.3", 5432, "db")]
    [InlineData("10.10.0.7", "10.10.0.6", 80, "web")]
    [InlineData("10.10.0.7", "203.0.113.1", 443, "db")]
    [InlineData("10.10.0.7", "192.0.2.2", 8080, "web")]
    [InlineData("10.10.0.7", "192.0.2.100", 443, "web")]
    [InlineData("10.10.0.6", "192.0.2.100", 5432, "db")]
    [InlineData("10.10.0.7", "198.51.100.1", 81, "web")]
    [InlineData("10.10.0.5", "198.51.100.1", 22, "")]
    [InlineData("10.10.0.5", "10.10.0.9", 80, "")]
    [InlineData("10.10.0.7", "192.0.2.2", 8888, "web")]
    [InlineData("10.10.0.7", "192.0.2.2", 8889, "metrics")]
    [InlineData("10.10.0.6", "192.0.2.1", 8888, "db")]
    [InlineData("192.0.2.254", "169.254.64.1", 8888, "db")]
    public void A_connection_belongs_to_its_servers_service(string client, string server, int port, string services)
    {
        var syn = Frames.Tcp(client, server, 40000, port, Traffic.Syn);
        byte[][] frames =
        [
            syn, Frames.Tcp(server, client, port, 40000, Traffic.PushAck), Frames.Tcp(client, server, 40000, port, Traffic.Ack),
            Frames.IcmpError("10.10.0.1", client, 3, 1, syn),
        ];
        // Each alone, as when the capture starts in the middle of the connection.
        foreach (var frame in frames)
        {
            Assert.Equal(services, ServicesOf(frame, Port));
            Assert.Equal(services, ServicesOf(Frames.Vxlan("192.0.2.1", "192.0.2.2", 4096, frame), Host));
            Assert.Equal("", ServicesOf(Frames.Vxlan("192.0.2.1", "192.0.2.2", 4097, frame), Host));
        }
    }

    [Theory]
    [InlineData("192.0.2.1", 8080, "web")]
    [InlineData("203.0.113.1", 9100, "metrics")]
    [InlineData("203.0.113.2", 8080, "")]
    [InlineData("192.0.2.100", 443, "web")]
    [InlineData("192.0.2.100", 5432, "db")]
    [InlineData("198.51.100.1", 81, "web")]
    [InlineData("192.0.2.1", 22, "")]
    [InlineData("10.10.0.6", 22, "")]
    public void On_the_host_only_published_ports_and_external_backends_are_a_services(string server, int port, string services) =>
        Assert.Equal(services, ServicesOf(Frames.Tcp("192.0.2.254", server, 40000, port, Traffic.Syn), Host));

    [Fact]
    public void The_syn_says_which_end_is_the_server_whatever_the_ports()
    {
        var web = Select(new() { Service = "web" });
        Assert.False(web.Contains(Traffic.Captured(Frames.Tcp("10.10.0.6", "10.10.0.7", 80, 50000, Traffic.Syn), Port), View));
        Assert.False(web.Contains(Traffic.Captured(Frames.Tcp("10.10.0.7", "10.10.0.6", 50000, 80, Traffic.Ack), Port), View));
    }

    [Fact]
    public void A_node_that_has_left_the_cluster_does_not_miss_its_underlay()
    {
        var (scope, node) = (new CaptureScope { HasVxlan = true }, Registry.Nodes[0].Id);

        Assert.True(new PointPlanner(scope, View, node, []).Needs(TapKind.Host));
        Assert.False(new PointPlanner(scope, new ClusterView(Registry with { Nodes = [] }), node, []).Needs(TapKind.Host));
    }

    [Fact]
    public void A_connection_stays_the_services_when_its_backend_leaves()
    {
        var (web, without) = (Select(new() { Service = "web" }), new ClusterView(Registry with { Endpoints = [] }));
        Assert.True(web.Contains(Traffic.Captured(Frames.Tcp("10.10.0.5", "10.10.0.6", 40000, 80, Traffic.Syn), Port), View));

        Assert.True(web.Contains(Traffic.Captured(Frames.Tcp("10.10.0.6", "10.10.0.5", 80, 40000, Traffic.Fin), Port), without));
        // A node that still sends requests there has a fault, which this service's capture must show.
        var syn = Frames.Tcp("10.10.0.5", "10.10.0.6", 40000, 80, Traffic.Syn);
        var datagram = Frames.Udp("10.10.0.5", "10.10.0.6", 9, 7, []);
        Assert.All([syn, datagram], frame => Assert.True(web.Contains(Traffic.Captured(frame, Port), without)));
        var reused = new ClusterView(Registry with { Endpoints = [Registry.Endpoints[0] with { Id = "e9", ServiceId = "s2" }] });
        Assert.All([syn, datagram], frame => Assert.False(web.Contains(Traffic.Captured(frame, Port), reused)));
    }

    [Fact]
    public void Another_services_backend_stays_that_services_when_it_is_removed()
    {
        var (web, without) = (Select(new() { Service = "web" }), new ClusterView(Registry with { Endpoints = [Registry.Endpoints[0]] }));
        Assert.False(web.Contains(Traffic.Captured(Frames.Tcp("10.10.0.6", "10.10.0.7", 40000, 5432, Traffic.Ack), Port), View));

        Assert.False(web.Contains(Traffic.Captured(Frames.Tcp("10.10.0.6", "10.10.0.7", 40000, 5432, Traffic.Ack), Port), without));
        Assert.False(web.Contains(Traffic.Captured(Frames.Tcp("10.10.0.6", "10.10.0.7", 40001, 5432, Traffic.Syn), Port), without));
    }

    [Fact]
    public void A_backends_connection_is_followed_through_address_translation()
    {
        var web = Select(new() { Service = "web" });
        var uplink = new CaptureInterface(Origin, "app/uplink", LinkType.Ethernet) { NetworkLink = ObjectNames.Uplink };
        bool Has(byte[] frame, CaptureInterface point) => web.Contains(Traffic.Captured(frame, point), View);

        Assert.True(Has(Frames.Tcp("10.10.0.6", "203.0.113.9", 40000, 443, Traffic.Syn, 77), Port));
        Assert.True(Has(Frames.Tcp("169.254.64.1", "203.0.113.9", 50000, 443, Traffic.Syn, 77), uplink));
        Assert.True(Has(Frames.Tcp("203.0.113.9", "169.254.64.1", 443, 50000, Traffic.SynAck, 5), uplink));
        Assert.False(Has(Frames.Tcp("169.254.64.1", "203.0.113.9", 50001, 443, Traffic.Syn, 78), uplink));
        Assert.True(Has(Frames.Udp("10.10.0.6", "203.0.113.9", 40000, 123, [1, 2]), Port));
        Assert.True(Has(Frames.Udp("169.254.64.1", "203.0.113.9", 40000, 123, [1, 2]), uplink));
        Assert.False(Has(Frames.Udp("10.10.0.5", "10.10.0.9", 40000, 123, [1, 2]), Tunnel));
        Assert.False(Has(Frames.Udp("169.254.64.1", "203.0.113.9", 40002, 123, [1, 2]), uplink));
        Assert.False(Has(Frames.Udp("169.254.64.1", "203.0.113.9", 50001, 123, [1, 3]), uplink));
    }

    [Fact]
    public void Objects_are_followed_when_they_are_created_again()
    {
        var again = new ClusterView(Registry with
        {
            Networks = [Registry.Networks[0] with { Id = "w2", Vni = 5000 }],
            Services = [Registry.Services[0] with { Id = "s9", NetworkId = "w2" }],
            Endpoints =
                [Registry.Endpoints[0] with { Id = "e9", NetworkId = "w2", ServiceId = "s9", Address4 = IPAddress.Parse("10.10.0.60") }],
        });
        var frame = Frames.Vxlan("192.0.2.1", "192.0.2.2", 5000, Frames.Tcp("10.10.0.5", "10.10.0.60", 40000, 80, Traffic.Syn));
        CaptureTarget[] targets = [new() { Service = "web" }, new() { Network = "app" }, new() { Endpoint = "web1" }];
        foreach (var selection in targets.Select(Select))
        {
            Assert.False(selection.Contains(Traffic.Captured(frame, Host), View));
            Assert.True(selection.Contains(Traffic.Captured(frame, Host), again));
            Assert.NotNull(selection.ScopeIn(new ClusterView(Registry with { Networks = [], Services = [], Endpoints = [] })).Missing);
        }
    }

    [Fact]
    public void A_remote_endpoint_is_known_by_its_addresses_or_with_IPVS_by_its_MAC()
    {
        var web1 = Select(new() { Endpoint = "web1" });
        bool Has(string server, MacAddress mac) =>
            web1.Contains(Traffic.Captured(Frames.Tcp("10.10.0.5", server, 1, 80, Traffic.Syn, destinationMac: mac), Tunnel), View);

        Assert.Equal([true, true, false], [Has("10.10.0.6", Frames.MacA), Has("10.10.0.2", Frames.MacB), Has("10.10.0.7", Frames.MacA)]);
    }

    [Theory]
    [InlineData("tcp port 80", "port 80")]
    [InlineData("port 80 or 8000", null)]
    [InlineData("udp port 53", "port 53")]
    [InlineData("port 53 or 10053", null)]
    [InlineData("host 10.10.0.2", "10.10.0.2")]
    [InlineData("port 8080", "port 8080")]
    [InlineData("host 192.0.2.2", "192.0.2.2")]
    public void A_filter_for_what_containers_translate_gets_a_hint(string filter, string? subject)
    {
        var web = Registry.Services[0] with { Ports = [new() { Port = 80, Target = 8000, Published = 8080 }] };
        var view = new ClusterView(Registry with { Services = [web], Networks = [Registry.Networks[0] with { Encrypted = true }] });
        var hints = FilterHints.Of(new CaptureFilter(filter, isLive: true), Select(new() { Network = "app" }).ScopeIn(view), view);
        Assert.Equal(subject, hints.SingleOrDefault()?.Object);
    }

    [Fact]
    public void Requests_to_an_external_backend_without_a_port_are_followed_to_the_underlay()
    {
        var service = Registry.Services[0] with { Ports = [], Backends = [Registry.Services[0].Backends![0] with { Port = 0 }] };
        var (web, view) = (Select(new() { Service = "web" }), new ClusterView(Registry with { Services = [service] }));
        bool Has(string client, int port, CaptureInterface point) =>
            web.Contains(Traffic.Captured(Frames.Tcp(client, "198.51.100.1", port, 22, Traffic.Syn, (uint)port), point), view);
        Assert.Equal([true, true, false], [Has("10.10.0.5", 40000, Port), Has("192.0.2.1", 40000, Host), Has("192.0.2.1", 40001, Host)]);
        Assert.Contains("host 198.51.100.1", web.ScopeIn(view).HostFilter, StringComparison.Ordinal);
    }

    [Fact]
    public void A_port_that_two_services_have_on_different_addresses_is_followed_to_the_uplink()
    {
        var second = Registry.Vips[0] with { Id = "v2", Addresses = ["192.0.2.102/24"], Excluded = [], ServiceId = "s2" };
        var (web, view) = (Select(new() { Service = "web" }), new ClusterView(Registry with { Vips = [Registry.Vips[0], second] }));
        bool Has(string server, int port, uint connection, CaptureInterface point) =>
            web.Contains(Traffic.Captured(Frames.Tcp("192.0.2.254", server, (int)connection, port, Traffic.Syn, connection), point), view);
        Assert.Equal([false, false], [Has("192.0.2.102", 443, 40000, Host), Has("169.254.64.1", 443, 40000, Port)]);
        Assert.Equal([true, true], [Has("192.0.2.100", 443, 40001, Host), Has("169.254.64.1", 65535, 40001, Port)]);
        Assert.Equal([true, true], [Has("192.0.2.100", 443, 40002, Host), Has("169.254.64.1", 443, 40002, Port)]);
    }

    [Theory]
    [InlineData("192.0.2.100")]
    [InlineData("192.0.2.101")]
    public void A_floating_VIP_has_its_own_advertisements_and_neighbours_only(string address)
    {
        var vip = Select(new() { Vip = IPAddress.Parse(address) });
        bool Has(byte[] frame) => vip.Contains(Traffic.Captured(frame, Host), View);

        Assert.All([Frames.Vrrp("192.0.2.1", 51, 100), Frames.Vrrp("192.0.2.9", 51, 100, address: "192.0.2.9"),
            Frames.Arp(1, Frames.MacA, "192.0.2.7", address), Frames.Tcp("192.0.2.7", address, 1, 22, Traffic.Syn)], frame =>
                Assert.True(Has(frame)));
        Assert.All([Frames.Vrrp("192.0.2.1", 52, 100, address: "192.0.2.102"), Frames.Arp(1, Frames.MacA, "192.0.2.7", "192.0.2.1"),
            Frames.Tagged(20, Frames.Vrrp("10.0.20.1", 51, 100, address: "10.0.20.100"))], frame => Assert.False(Has(frame)));
    }

    private static Selection Select(CaptureTarget target) => Selection.Of(target, View, "n1", IPAddress.Parse("203.0.113.1").Equals);

    private static string ServicesOf(byte[] frame, CaptureInterface point) =>
        string.Join(' ', Registry.Services.Select(service => service.Name)
        .Where(name => Select(new() { Service = name }).Contains(Traffic.Captured(frame, point), View)));
}
