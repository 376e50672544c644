using System.Net;
using System.Text.Json;
using OverlayNet.Contracts;

namespace OverlayNet.UnitTests.Policy;

public sealed class PolicyRulesTests
{
    private static readonly Network App =
        new() { Id = "n", Name = "app", GatewayMac = "", Vni = 7, Subnet4 = IPNetwork.Parse("10.1.0.0/24") };

    [Theory]
    [InlineData("Web  DB:5432/tcp", "web db:5432")]
    [InlineData("web dns:53/udp", "web dns:53/udp")]
    [InlineData("shop.web vpn/routed:8000-8010", "shop.web vpn/routed:8000-8010")]
    [InlineData("any db:icmp", "any db:icmp")]
    [InlineData("web 192.0.2.7/32:443", "web 192.0.2.7:443")]
    [InlineData("web 10.0.0.0/8:53/udp", "web 10.0.0.0/8:53/udp")]
    [InlineData("web [2001:DB8:0::/32]:443", "web [2001:db8::/32]:443")]
    [InlineData("web [2001:db8::1]", "web 2001:db8::1")]
    public void A_rule_has_one_spelling(string text, string expected) =>
        Assert.Equal((expected, expected), ($"{PolicySyntax.Rule(text)}", $"{PolicySyntax.Rule(expected)}"));

    [Theory]
    [InlineData("web", "a source and a destination")]
    [InlineData("web db:0", "not a port")]
    [InlineData("web db:80/sctp", "not a port")]
    [InlineData("web db:1-2000", "more than 1024")]
    [InlineData("web 10.0.0.1/8", "without host bits")]
    [InlineData("web 10.0.1", "is not a group")]
    [InlineData("web 10.1.0.5:80", "inside the network")]
    [InlineData("internet web:80", "cannot be a source")]
    [InlineData("multicast web", "is not a group")]
    [InlineData("any/routed web", "is not a group")]
    [InlineData("host internet", "own egress")]
    public void A_bad_rule_is_refused_with_the_reason(string text, string reason) => Assert.Contains(reason,
        Assert.Throws<PolicyException>(() => PolicySyntax.Apply(App, new() { Allow = [text] }, 0)).Message, StringComparison.Ordinal);

    [Fact]
    public void A_change_keeps_what_it_does_not_name_and_an_empty_policy_is_none()
    {
        var network = Changed(App, new() { Allow = ["web db", "a b"], Ingress = ["db=enforce", "audit"], Egress = ["open"] });
        Assert.Equal(["audit", "db=enforce"], network.Policy!.Ingress);
        Assert.Same(network.Policy, Changed(network, new() { Allow = ["WEB db"] }).Policy);
        Assert.Throws<PolicyException>(() => Changed(network, new() { Remove = ["web db:80"] }));
        Assert.Throws<PolicyException>(() => Changed(network, new() { Ingress = ["db=open", "db=audit"] }));
        Assert.Throws<PolicyException>(() => Changed(network, new() { Ingress = ["inherit"] }));

        Assert.Null(Changed(network, new() { Remove = ["web db", "a b"], Ingress = ["db=inherit", "open"] }).Policy);
    }

    [Theory]
    [InlineData("web", "db", 6, 5432, "Enforce web db:5432")]
    [InlineData("web", "db", 17, 5432, "Enforce ")]
    [InlineData("web", "db", 1, 0, "Enforce web db:5432")]
    [InlineData("other,web", "x,db", 6, 5432, "Enforce web db:5432")]
    [InlineData("web/routed", "db", 6, 5432, "Enforce ")]
    [InlineData("web", "cache,shop.cache", 6, 1, "Open ")]
    [InlineData("web", "cache,db", 6, 1, "Enforce ")]
    [InlineData("web", "new", 6, 1, "Audit ")]
    [InlineData("proxy", "db", 47, 0, "Enforce proxy any")]
    [InlineData("proxy", "db/routed", 6, 1, "Enforce ")]
    [InlineData("proxy", "198.51.100.1,internet", 6, 1, "Open ")]
    [InlineData("host", "new", 6, 9100, "Audit any any:9100")]
    [InlineData("web", "cache/routed", 6, 1, "Enforce ")]
    [InlineData("web", "198.51.100.1,internet", 6, 443, "Enforce web internet:443")]
    [InlineData("web", "10.9.0.1", 6, 443, "Enforce ")]
    [InlineData("web", "10.9.0.1", 6, 25, "Enforce web 10.0.0.0/8:25")]
    [InlineData("web", "multicast", 17, 5353, "Enforce ")]
    public void The_verdict_names_the_mode_and_the_rule(string from, string to, int protocol, int port, string expected)
    {
        var verdict = PolicyRules.Of(Changed(App, new()
        {
            Allow = ["web db:5432", "proxy any", "any any:9100", "web internet:443", "web 10.0.0.0/8:25"],
            Ingress = ["audit", "db=enforce", "cache=open"],
            Egress = ["web=enforce"],
        }).Policy).Judge(new(from.Split(','), to.Split(','), protocol, port));

        Assert.Equal(expected, $"{verdict.Mode} {verdict.Rule}");
    }

    [Theory]
    [InlineData("198.51.100.1", "internet")]
    [InlineData("2001:db8::1", "internet")]
    [InlineData("203.0.113.1", "host")]
    [InlineData("203.0.114.9", "")]
    [InlineData("169.254.169.254", "")]
    [InlineData("100.100.0.1", "")]
    [InlineData("64:ff9b::a00:1", "")]
    public void The_internet_is_neither_private_nor_the_clusters(string address, string expected) => Assert.Equal(expected,
        new OutsideAddresses([new Node { Id = "", Name = "", Dc = "", Address = IPAddress.Parse("203.0.113.1") }], [],
            [App with { Subnet4 = IPNetwork.Parse("203.0.114.0/24") }]).NamesOf(IPAddress.Parse(address)).ElementAtOrDefault(1) ?? "");

    [Theory]
    [InlineData("audit", false)]
    [InlineData("db=enforce", true)]
    public void An_earlier_release_reads_no_valid_VNI_of_an_enforced_network(string mode, bool isHidden)
    {
        var json = JsonSerializer.SerializeToElement(Changed(App, new() { Ingress = [mode] }), OverlayNetJson.Default.Network);

        Assert.Equal((isHidden, 7), (json.GetProperty("vni").GetInt32() >= 1 << 25, json.Deserialize(OverlayNetJson.Default.Network)!.Vni));
    }

    private static Network Changed(Network network, PolicyChange change) =>
        network with { Policy = PolicySyntax.Apply(network, change, 1) };
}
