using OverlayNet.TestHarness;
using static OverlayNet.ClusterTests.FloatingVip.VipBed;

namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>Floating VIPs on other interfaces than the one with the node addresses, and on macvlans.</summary>
public sealed class VipInterfaceTests
{
    private const string Far4 = "203.0.113.100", Far6 = "2001:db8:9::100";

    [Theory]
    [InlineData("vrrp")]
    [InlineData("fenced")]
    public void Unicast_works_in_both_families_on_a_second_link_with_a_different_name_on_each_node(string mode)
    {
        using var bed = new VipBed();
        Ip(bed.First, "link", "add", "lan1", "type", "veth", "peer", "name", "enp7", "netns", bed.Second.Netns);
        foreach (var (node, link) in new[] { (bed.First, "lan1"), (bed.Second, "enp7") })
        {
            Ip(node, "addr", "add", $"203.0.113.{node.Index}/24", "dev", link);
            Ip(node, "link", "set", link, "up");
        }

        bed.Manager.Cli("vip", "create", "--mode", mode, "--unicast", "--address", $"{Far4}/24", "--address", $"{Far6}/64", "--vrid", "51",
            "--interface", "lan1", "--node-interface", "node3=enp7", "--priority", "node2=150", "--priority", "node3=100", "front");
        AwaitSoleOwner(bed.First, bed.Second, "203.0.113.2");

        using (var capture = Capture.Start(bed.Second.Netns, "enp7", "proto 112"))
        {
            // As after a new DHCP lease.
            Ip(bed.First, "addr", "add", "198.18.0.2/24", "dev", "lan1");
            Ip(bed.Second, "addr", "add", "198.18.0.3/24", "dev", "enp7");
            Ip(bed.First, "addr", "del", "203.0.113.2/24", "dev", "lan1");
            AwaitSoleOwner(bed.First, bed.Second, "198.18.0.2");
            Thread.Sleep(4000);
            Assert.False(Has(bed.Second, Far4));
            Assert.Empty(capture.Finish("ip.dst == 224.0.0.18 || ipv6.dst == ff02::12", "frame.number"));
        }
        Assert.Empty(Alarms(bed.Second));

        bed.First.Stop();
        bed.AwaitOwner(bed.Second, Far4);
        Assert.Contains(Far6, Ip(bed.Second, "addr", "show", "enp7"), StringComparison.Ordinal);

        void AwaitSoleOwner(ClusterNode owner, ClusterNode other, string source)
        {
            Wait.Until("the standby hears the owner", () => $"{Explain(other)?["peers"]}".Contains(source, StringComparison.Ordinal));
            bed.AwaitOwner(owner, Far4);
            bed.AwaitOwner(owner, Far6);
        }
    }

    [Theory]
    [InlineData("vrrp")]
    [InlineData("fenced")]
    public void A_floating_VIP_starts_when_its_interface_appears(string mode)
    {
        using var bed = new VipBed();
        bed.Manager.Cli("vip", "create", "--mode", mode, "--address", $"{Far4}/24", "--vrid", "51", "--interface", "lan1",
            "--priority", "node2=150", "front");
        AwaitState(bed.First, "refused");

        Ip(bed.First, "link", "add", "lan1", "up", "type", "veth", "peer", "name", "lan2");
        Ip(bed.First, "link", "set", "lan2", "up");
        Ip(bed.First, "addr", "add", "203.0.113.2/24", "dev", "lan1");

        bed.AwaitOwner(bed.First, Far4);
    }

    [Fact]
    public void A_macvlan_follows_a_change_of_the_nodes_interface()
    {
        using var bed = new VipBed();
        Ip(bed.First, "link", "add", "lan1", "type", "veth", "peer", "name", "lan2");
        Ip(bed.First, "addr", "add", "203.0.113.2/24", "dev", "lan1");
        Ip(bed.First, "link", "set", "lan1", "up");
        Ip(bed.First, "link", "set", "lan2", "up");
        bed.Create("fenced", "--macvlan", "--node-interface", "node2=lan1");
        bed.AwaitOwner(bed.First);

        bed.Manager.Cli("vip", "update", "--node-interface", "", "front");

        Wait.Until("the macvlan is on eth0",
            () => Ip(bed.First, "-br", "link", "show", "type", "macvlan").Contains("@eth0", StringComparison.Ordinal));
        bed.AwaitOwner(bed.First);
        Assert.Equal(0, Commands.In(bed.Cluster.Outside, "ping", "-c", "1", "-W", "3", Vip4).Code);
        Assert.Equal("0", Commands.AsRootIn(bed.First.Netns, "sysctl", "-n", "net.ipv4.conf.lan1.arp_ignore").Text);
    }

    [Theory]
    [InlineData("vrrp")]
    [InlineData("fenced")]
    public void Advertisements_come_from_the_virtual_MAC_and_announcements_have_the_router_flag(string mode)
    {
        using var bed = new VipBed();
        using var capture = Capture.Start(bed.Cluster.Outside, "eth0", "proto 112 or icmp6");
        bed.Create(mode, "--macvlan", "--address", $"{Vip6}/64");
        bed.AwaitOwner(bed.First, Vip6);
        Wait.Until("the standby hears both families", () => Explain(bed.Second)?["peers"]?.AsArray().Count >= 2);

        Assert.Equal(["00:00:5e:00:01:33\t1", "00:00:5e:00:02:33\t1"],
            capture.Finish("vrrp", "eth.src", "vrrp.checksum.status").Distinct().Order(StringComparer.Ordinal));
        Assert.Single(capture.Finish($"icmpv6.nd.na.target_address == {Vip6} && icmpv6.nd.na.flag.r == 1", "eth.src").Distinct());
        Assert.Empty(Alarms(bed.Second));
    }

    [Fact]
    public void The_virtual_MAC_stands_for_the_floating_VIP_and_for_nothing_else()
    {
        using var bed = new VipBed();
        Commands.AsRootIn(bed.First.Netns, "sysctl", "net.ipv6.conf.default.accept_ra=1").Succeeded();
        bed.Create("vrrp", "--macvlan");
        bed.AwaitOwner(bed.First);
        using var capture = Capture.Start(bed.Cluster.Outside, "eth0", "arp");
        // The client may have learned the address from an ARP packet before the capture, and would not ask for it.
        Commands.AsRootIn(bed.Cluster.Outside, "ip", "neigh", "flush", "all").Succeeded();

        Commands.In(bed.Cluster.Outside, "ping", "-c", "1", "-W", "3", Vip4).Succeeded();
        Ip(bed.First, "neigh", "flush", "all");
        // The holder has to ask for the client's MAC address before it can reply.
        Commands.In(bed.Cluster.Outside, "ping", "-c", "1", "-W", "3", Vip4).Succeeded();
        Commands.AsRootIn(bed.Cluster.Outside, "ip", "neigh", "flush", "all").Succeeded();
        Commands.In(bed.Cluster.Outside, "ping", "-c", "1", "-W", "3", bed.First.Address).Succeeded();

        Assert.Equal([$"00:00:5e:00:01:33\t{Vip4}"], capture.Finish(
            $"arp.src.hw_mac == 00:00:5e:00:01:33 || arp.src.proto_ipv4 == {Vip4}", "arp.src.hw_mac", "arp.src.proto_ipv4").Distinct());
        var macvlan = Ip(bed.First, "-br", "link", "show", "type", "macvlan").Split('@')[0];
        Assert.Empty(Ip(bed.First, "-6", "addr", "show", "dev", macvlan));
        Assert.Equal("0", Commands.AsRootIn(bed.First.Netns, "sysctl", "-n", $"net.ipv6.conf.{macvlan}.accept_ra").Text);
    }

    [Fact]
    public void Two_masters_with_the_virtual_MAC_hear_each_other()
    {
        using var bed = new VipBed();
        bed.Create("vrrp", "--macvlan", "--address", $"{Vip6}/64");
        bed.AwaitOwner(bed.First);
        bed.Separate(true);
        Wait.Until("there are two masters", () => Has(bed.Second));

        bed.Separate(false);

        bed.AwaitOwner(bed.First);
        bed.AwaitOwner(bed.First, Vip6);
    }

    [Fact]
    public void The_switch_keeps_the_virtual_MAC_of_a_unicast_router()
    {
        using var bed = new VipBed();
        bed.Create("vrrp", "--macvlan", "--unicast");
        bed.AwaitOwner(bed.First);

        // Announcements would teach it the address twice at most.
        for (var i = 0; i < 4; i++)
        {
            Wait.Until("the switch knows the port", () => Commands.AsRootIn(bed.Cluster.Lan, "bridge", "fdb", "show", "dev", "n2").Output
                .Contains("00:00:5e:00:01:33", StringComparison.Ordinal));
            Commands.AsRootIn(bed.Cluster.Lan, "bridge", "fdb", "del", "00:00:5e:00:01:33", "dev", "n2", "master").Succeeded();
        }
    }

    [Theory]
    [InlineData("vrrp")]
    [InlineData("fenced")]
    public void A_macvlan_serves_a_subnet_that_the_node_does_not_have_and_leaves_the_nodes_own_to_the_parent(string mode)
    {
        using var bed = new VipBed();
        Commands.AsRootIn(bed.Cluster.Outside, "ip", "addr", "add", "203.0.113.9/24", "dev", "eth0").Succeeded();
        Commands.AsRootIn(bed.Cluster.Outside, "ip", "addr", "add", "2001:db8:9::9/64", "dev", "eth0", "nodad").Succeeded();

        bed.Create(mode, "--macvlan", "--address", $"{Far4}/24", "--address", $"{Far6}/64", "--address", $"{Vip6}/64",
            "--route", "198.18.0.0/16,via=203.0.113.9");

        bed.AwaitOwner(bed.First, Far6);
        Assert.All([Far4, Far6, Vip4, Vip6],
            address => Commands.In(bed.Cluster.Outside, "ping", "-c", "1", "-W", "3", address).Succeeded());
        Assert.Contains("dev vrrp4-", Ip(bed.First, "route", "get", "198.18.0.1"), StringComparison.Ordinal);
        Assert.All([bed.Manager.Address, bed.Manager.Address6],
            address => Assert.Contains("dev eth0", Ip(bed.First, "route", "get", address), StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("vrrp")]
    [InlineData("fenced")]
    public void A_route_through_another_interface_and_a_rule_come_back_when_they_are_lost(string mode)
    {
        using var bed = new VipBed();
        Ip(bed.First, "link", "add", "lan1", "up", "type", "veth", "peer", "name", "lan2");
        Ip(bed.First, "link", "set", "lan2", "up");
        Ip(bed.First, "addr", "add", "203.0.113.2/24", "dev", "lan1");
        bed.Create(mode, "--route", "198.18.0.0/16,via=203.0.113.9", "--rule", $"from:{Vip4}/32,table=77");
        AwaitBoth();

        Ip(bed.First, "link", "set", "lan1", "down");
        Ip(bed.First, "rule", "del", "table", "77");
        Ip(bed.First, "link", "set", "lan1", "up");
        AwaitBoth();

        bed.Manager.Cli("node", "drain", "node2");
        Wait.Until("the route is gone", () => Ip(bed.First, "route", "show", "198.18.0.0/16").Length == 0);

        void AwaitBoth() => Wait.Until("the route and the rule are there",
            () => Ip(bed.First, "route", "show", "198.18.0.0/16").Contains("dev lan1", StringComparison.Ordinal)
                && Ip(bed.First, "rule").Contains("lookup 77", StringComparison.Ordinal));
    }

    [Fact]
    public void An_IPv4_and_an_IPv6_floating_VIP_share_a_VRID_and_have_their_own_holders()
    {
        using var bed = new VipBed();
        bed.Manager.Cli("vip", "create", "--mode", "vrrp", "--vrrp-version", "2", "--address", $"{Vip4}/24", "--vrid", "51",
            "--interface", "eth0", "--priority", "node2=150", "--priority", "node3=100", "front");

        bed.Manager.Cli("vip", "create", "--address", $"{Vip6}/64", "--vrid", "51", "--interface", "eth0", "--priority", "node2=100",
            "--priority", "node3=150", "six");

        bed.AwaitOwner(bed.First);
        bed.AwaitOwner(bed.Second, Vip6);
        Assert.All([Vip4, Vip6], address => Commands.In(bed.Cluster.Outside, "ping", "-c", "1", "-W", "3", address).Succeeded());
        Assert.Equal(0, bed.First.TryCli("doctor", "--state", bed.First.State, "--only", "vips").Code);
    }

    [Theory]
    [InlineData("vrrp")]
    [InlineData("fenced")]
    public void A_macvlan_that_is_set_down_or_deleted_is_restored(string mode)
    {
        using var bed = new VipBed();
        bed.Create(mode, "--macvlan");
        bed.AwaitOwner(bed.First);
        var macvlan = Ip(bed.First, "-br", "link", "show", "type", "macvlan").Split('@')[0];

        foreach (var damage in new[] { new[] { "set", macvlan, "down" }, ["del", macvlan] })
        {
            Ip(bed.First, ["link", .. damage]);
            Wait.Until("the floating VIP answers", () => Commands.In(bed.Cluster.Outside, "ping", "-c", "1", "-W", "1", Vip4).Code == 0);
            bed.AwaitOwner(bed.First);
        }
    }

    [Theory]
    [InlineData("vrrp")]
    [InlineData("fenced")]
    public void The_nodes_own_address_is_primary_again_after_it_was_replaced_and_survives_the_release(string mode)
    {
        using var bed = new VipBed();
        Ip(bed.First, "link", "add", "lan1", "up", "type", "veth", "peer", "name", "lan2");
        Ip(bed.First, "link", "set", "lan2", "up");
        Ip(bed.First, "addr", "add", "203.0.113.2/24", "dev", "lan1");
        Commands.AsRootIn(bed.First.Netns, "sysctl", "net.ipv4.conf.all.promote_secondaries=0", "net.ipv4.conf.lan1.promote_secondaries=0")
            .Succeeded();
        bed.Manager.Cli("vip", "create", "--mode", mode, "--address", $"{Far4}/24", "--vrid", "51", "--interface", "lan1",
            "--priority", "node2=150", "front");
        bed.AwaitOwner(bed.First, Far4);

        Commands.AsRootIn(bed.First.Netns, "sh", "-c", "ip addr del 203.0.113.2/24 dev lan1; ip addr add 203.0.113.2/24 dev lan1")
            .Succeeded();

        Wait.Until("the node's connections use its own address", () => Has(bed.First, Far4)
            && Ip(bed.First, "route", "get", "203.0.113.9").Contains("src 203.0.113.2 ", StringComparison.Ordinal));
        bed.Manager.Cli("vip", "rm", "front");
        Wait.Until("the sysctl is restored",
            () => Commands.AsRootIn(bed.First.Netns, "sysctl", "-n", "net.ipv4.conf.lan1.promote_secondaries").Text == "0");
        Assert.Equal((true, false), (Has(bed.First, "203.0.113.2"), Has(bed.First, Far4)));
    }
}
