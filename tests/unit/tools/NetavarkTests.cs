using System.Net;
using System.Text.Json.Nodes;
using OverlayNet.Contracts;
using OverlayNet.Tools.Netavark;
using OverlayNet.Tools.Output;

namespace OverlayNet.UnitTests.Tools;

public sealed class NetavarkTests
{
    // As podman 5.4 passes them through netavark 1.14 for a network of driver overlaynet.
    private const string Created =
        """{"name":"front","id":"aa11","driver":"overlaynet","network_interface":"","subnets":null,"ipv6_enabled":false,"internal":false,"dns_enabled":true,"ipam_options":{"driver":"none"},"options":{"network":"app","service":"web"}}""";

    private const string Call =
        """
        {"container_id":"752947ff91f961eb3cb47ffe9315016979f3ffbec09e4d96a4fae3fb03391697","container_name":"My_Web.1","port_mappings":[],
         "network":{"name":"front","id":"aa11","driver":"overlaynet","options":{"network":"app","service":"web"}},
         "network_options":{"aliases":["752947ff91f9","db"],"interface_name":"eth1","static_ips":["10.10.0.50","fd00:10::50"],"static_mac":"0a:00:00:00:00:01"}}
        """;

    private static readonly Network App = new()
    {
        Id = "n",
        Name = "app",
        Vni = 4097,
        Subnet4 = IPNetwork.Parse("10.10.0.0/24"),
        Subnet6 = IPNetwork.Parse("fd00:10::/64"),
        Gateway4 = IPAddress.Parse("10.10.0.1"),
        Gateway6 = IPAddress.Parse("fd00:10::1"),
        GatewayMac = "02:00:00:00:00:01",
    };

    [Fact]
    public void Create_completes_the_network_and_leaves_podman_no_addresses_to_give()
    {
        var result = NetavarkPlugin.Create(NetavarkPlugin.Parse(Created), App);

        Assert.Equal(("front", "aa11", "overlaynet"), ((string)result["name"]!, (string)result["id"]!, (string)result["driver"]!));
        Assert.Equal("none", (string)result["ipam_options"]!["driver"]!);
        Assert.Equal("""[{"subnet":"10.10.0.0/24","gateway":"10.10.0.1"},{"subnet":"fd00:10::/64","gateway":"fd00:10::1"}]""",
            result["subnets"]!.ToJsonString());
        Assert.True((bool)result["ipv6_enabled"]!);
    }

    [Theory]
    [InlineData("""{"name":"app","options":{"colour":"blue"}}""", "colour=blue")]
    [InlineData("""{"name":"app","routes":[{"destination":"10.5.0.0/16"}]}""", "10.5.0.0/16")]
    [InlineData("""{"name":"app","network_dns_servers":["10.5.0.53"]}""", "10.5.0.53")]
    [InlineData("""{"name":"app","subnets":[{"subnet":"10.10.0.0/24","lease_range":{"start_ip":"10.10.0.9"}}]}""", "ip-range")]
    [InlineData("""{"name":"app","network_interface":"br7"}""", "interface-name 'br7'")]
    [InlineData("""{"name":"app","ipam_options":{"driver":"dhcp"}}""", "ipam-driver 'dhcp'")]
    [InlineData("""{"name":"app","ipam_options":{"driver":"host-local"}}""", "ipam-driver 'host-local'")]
    [InlineData("""{"name":"app","options":{"dns":"maybe"}}""", "dns=maybe")]
    public void Create_refuses_options_that_would_have_no_effect(string podman, string named) =>
        Assert.Contains(named, Assert.Throws<CommandFailure>(() => NetavarkPlugin.Requirements(NetavarkPlugin.Parse(podman))).Message,
            StringComparison.Ordinal);

    [Theory]
    [InlineData("""{"name":"app","subnets":[{"subnet":"10.99.0.0/24"}]}""", "10.99.0.0/24")]
    [InlineData("""{"name":"app","subnets":[{"subnet":"fd00:99::/64"}]}""", "fd00:99::/64")]
    [InlineData("""{"name":"app","subnets":[{"subnet":"fd00:10::/64","gateway":"fd00:10::9"}]}""", "fd00:10::9")]
    [InlineData("""{"name":"app","internal":true}""", "not internal")]
    public void Create_refuses_what_the_overlay_network_is_not(string podman, string named) =>
        Assert.Contains(named, NetworkMatch.Mismatch(NetavarkPlugin.Requirements(NetavarkPlugin.Parse(podman)), App)!.Message,
            StringComparison.Ordinal);

    [Fact]
    public void Create_accepts_matching_options_and_adopts_those_that_were_not_given()
    {
        var completed = NetavarkPlugin.Create(NetavarkPlugin.Parse(Created), App);

        Assert.Null(NetworkMatch.Mismatch(NetavarkPlugin.Requirements(completed), App));
        Assert.Null(NetworkMatch.Mismatch(NetavarkPlugin.Requirements(NetavarkPlugin.Parse(Created)), App with { Internal = true }));
        Assert.Equal("no-such-family", NetworkMatch.Mismatch(
            NetavarkPlugin.Requirements(new JsonObject { ["name"] = "app", ["ipv6_enabled"] = true }), App with { Subnet6 = null })!.Code);
    }

    [Theory]
    [InlineData("'host_ip':'','host_port':8080,'container_port':80,'protocol':'tcp','range':1", "8080:80")]
    [InlineData("'host_ip':'','host_port':8080,'container_port':80,'protocol':'','range':0", "8080:80")]
    [InlineData("'host_ip':'::1','host_port':53,'container_port':5353,'protocol':'tcp,udp','range':2",
        "[::1]:53-54:5353-5354,[::1]:53-54:5353-5354/udp")]
    public void A_published_port_is_passed_on_as_a_label(string mapping, string label) =>
        Assert.Equal(label, NetavarkPlugin.Attach(Publishing(mapping), "/run/netns/x").Labels![HostPorts.Label]);

    [Fact]
    public void A_port_of_an_unsupported_protocol_is_refused() => Assert.Contains("'sctp'", Assert.Throws<CommandFailure>(
        () => NetavarkPlugin.Attach(Publishing("'host_port':80,'container_port':80,'protocol':'sctp'"), "/run/netns/x")).Message,
        StringComparison.Ordinal);

    [Fact]
    public void A_start_warns_of_what_it_cannot_refuse()
    {
        var call = Publishing("'host_port':8080,'container_port':80");
        Assert.Empty(NetavarkPlugin.Warnings(call, App));
        Assert.Contains("is internal", Assert.Single(NetavarkPlugin.Warnings(call, App with { Internal = true })),
            StringComparison.Ordinal);

        call["network"]!["network_dns_servers"] = new JsonArray("10.5.0.53");
        Assert.Contains("10.5.0.53", Assert.Single(NetavarkPlugin.Warnings(call, App)), StringComparison.Ordinal);
    }

    private static JsonObject Publishing(string mapping) =>
        NetavarkPlugin.Parse(Call.Replace("[],", $"[{{{mapping.Replace('\'', '"')}}}],", StringComparison.Ordinal));

    [Fact]
    public void Setup_asks_for_what_podman_was_asked_for()
    {
        var request = NetavarkPlugin.Attach(NetavarkPlugin.Parse(Call), "/run/netns/x");

        Assert.Equal(("app", "web", "/run/netns/x", "my-web-1", "eth1"),
            (request.Network, request.Service, request.Netns, DnsLabel.From(request.Container!.Name!), request.Interface));
        Assert.Equal(("10.10.0.50", "fd00:10::50", "0a:00:00:00:00:01"), (request.Ip, request.Ip6, request.Mac));
        Assert.Equal("752947ff91f9,db", string.Join(',', request.Container.Aliases!));
    }

    [Fact]
    public void Setups_answer_is_a_status_block()
    {
        var status = NetavarkPlugin.Status(new AttachResponse
        {
            Endpoint = new Endpoint
            {
                Id = "e",
                Name = "web",
                NodeId = "a",
                NetworkId = "n",
                Mac = "0a:00:00:00:00:01",
                Interface = "eth1",
                Address4 = IPAddress.Parse("10.10.0.50"),
                Address6 = IPAddress.Parse("fd00:10::50"),
            },
            Network = App,
            Dns = [App.Gateway4!, App.Gateway6!],
            ClusterDomain = "overlay.internal",
        });

        Assert.Equal(
            """{"dns_search_domains":["any-net.overlay.internal","app.overlay.internal"],"dns_server_ips":["10.10.0.1","fd00:10::1"],"interfaces":{"eth1":{"mac_address":"0a:00:00:00:00:01","subnets":[{"ipnet":"10.10.0.50/24","gateway":"10.10.0.1"},{"ipnet":"fd00:10::50/64","gateway":"fd00:10::1"}]}}}""",
            status.ToJsonString());
    }

    [Theory]
    [InlineData("")]
    [InlineData("[]")]
    public void Input_that_is_no_object_is_said_so(string input) => Assert.Throws<CommandFailure>(() => NetavarkPlugin.Parse(input));

    [Fact]
    public void The_network_is_podmans_name_where_no_option_says_another() =>
        Assert.Equal("app", NetavarkPlugin.NetworkOf(new JsonObject { ["name"] = "app", ["options"] = null }));
}
