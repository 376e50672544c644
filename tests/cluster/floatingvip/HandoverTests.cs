using OverlayNet.ClusterTests.Health;
using OverlayNet.ClusterTests.Readable;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>A holder that cannot serve hands over, and what the probes of a floating VIP find shows in the health summary.</summary>
public sealed class HandoverTests
{
    [Fact]
    public void A_fenced_holder_hands_over_when_it_alone_loses_the_gateway_and_takes_the_address_back_afterwards()
    {
        using var cluster = Cluster.Start(2);
        var (first, second) = (cluster.Nodes[0], cluster.Nodes[1]);
        AddSegment(cluster, gateway: true);
        Create(first, "203.0.113.100/24", "eth1");
        cluster.Nodes.UntilHealth("vip front", "ok", "held by node1");

        Plug(cluster, first.Netns, false);
        cluster.Nodes.UntilHealth("vip front", "degraded", "held by node2, but node1 cannot take over");
        Commands.In(cluster.Outside, "ping", "-c", "1", "-w", "5", "203.0.113.100").Succeeded();
        Assert.Contains("lost the clients' network", first.Cli("vip", "explain", "front").Output, StringComparison.Ordinal);

        // Neither a restart nor a fault that now affects both members moves the address back.
        first.Kill();
        first.Start();
        Plug(cluster, cluster.Outside, false);
        Thread.Sleep(TimeSpan.FromSeconds(22));
        Assert.Single(first.Cli("events").Lines, line => line.Contains("acquired the lease", StringComparison.Ordinal));
        Assert.Contains("203.0.113.100", Commands.In(second.Netns, "ip", "address").Output, StringComparison.Ordinal);

        Plug(cluster, cluster.Outside, true);
        Plug(cluster, first.Netns, true);
        cluster.Nodes.UntilHealth("vip front", "ok", "held by node1");
    }

    [Fact]
    public void Without_a_gateway_a_third_member_shows_who_has_lost_the_segment()
    {
        using var cluster = Cluster.Start();
        AddSegment(cluster, gateway: false);
        Create(cluster.Nodes[0], "2001:db8:113::100/64", "eth1", "--priority", "node3=50");
        cluster.Nodes.UntilHealth("vip front", "ok", "held by node1");

        Plug(cluster, cluster.Nodes[0].Netns, false);

        cluster.Nodes.UntilHealth("vip front", "ok", "held by node2");
    }

    [Fact]
    public void A_plain_master_that_reaches_no_backend_hands_over_without_a_manager()
    {
        using var cluster = Cluster.Start();
        cluster.Nodes[0].Cli("network", "create", "app");
        cluster.Nodes[0].Cli("service", "create", "--network", "app", "--port", "80", "web");
        cluster.AddBackend("web1", cluster.Nodes[0], "app", "web");
        cluster.Nodes[0].Cli("vip create --address 192.0.2.100/24 --interface eth0 --vrid 9 --mode vrrp --priority node3=200".Split(' ')
            .Concat(["--priority", "node2=100", "--service", "web", "--port", "80", "front"]));
        cluster.Nodes.UntilHealth("vip front", "ok", "held by node3");

        cluster.Nodes[0].Kill();
        ReachabilityTests.Drop(cluster.Nodes[2], "udp dport 4789");

        ReachabilityTests.UntilServedBy(cluster.Outside, "http://192.0.2.100/", "web1");
    }

    [Theory]
    [InlineData("192.0.2.100/24", "ip")]
    [InlineData("2001:db8:2::100/64", "ip6")]
    public void An_address_that_does_not_answer_or_that_another_machine_has_too_is_reported(string address, string family)
    {
        using var cluster = Cluster.Start(2);
        Create(cluster.Nodes[0], address, "eth0");
        cluster.Nodes.UntilHealth("vip front", "ok", "held by node1");

        Commands.In(cluster.Outside, "ip", "neigh", "replace", address.Split('/')[0], "lladdr", "02:00:00:00:00:99", "dev", "eth0")
            .Succeeded();
        UntilReported("its gateway answers only that node's own address");
        Commands.In(cluster.Outside, "ip", "neigh", "del", address.Split('/')[0], "dev", "eth0").Succeeded();
        cluster.Nodes.UntilHealth("vip front", "ok");

        Commands.In(cluster.Outside, "ip", "address", "add", address, "dev", "eth0", "nodad").Succeeded();
        // The machine is not the gateway, whose replies may be proxy ARP.
        cluster.Nodes.ToList().ForEach(node => Commands.In(node.Netns, "sh", "-c", "ip route del default; ip -6 route del default"));
        UntilReported("another machine also answers");
        Commands.In(cluster.Outside, "ip", "address", "del", address, "dev", "eth0").Succeeded();
        cluster.Nodes.UntilHealth("vip front", "ok");

        ReachabilityTests.Drop(cluster.Nodes[0], $"{family} daddr {address.Split('/')[0]}");
        UntilReported("does not answer node2");

        void UntilReported(string reason) => Wait.Until(reason,
            () => cluster.Nodes[1].TryCli("status").Output.Contains(reason, StringComparison.Ordinal), TimeSpan.FromMinutes(1));
    }

    [Fact]
    public void A_holder_that_answers_from_the_virtual_MAC_address_counts_as_answering()
    {
        using var cluster = Cluster.Start(2);
        Create(cluster.Nodes[0], "192.0.2.100/24", "eth0", "--macvlan");
        cluster.Nodes.UntilHealth("vip front", "ok", "held by node1");
        const string drop = "add table arp t { chain in { type filter hook input priority 0; arp daddr ip 192.0.2.100 drop; }; }";
        Commands.In(cluster.Nodes[0].Netns, "nft", drop).Succeeded();
        Wait.Until("it is reported", IsReported, TimeSpan.FromMinutes(1));

        Commands.In(cluster.Nodes[0].Netns, "nft", "delete table arp t").Succeeded();

        Wait.Until("the report ends", () => !IsReported(), TimeSpan.FromMinutes(1));

        bool IsReported() => cluster.Nodes[1].TryCli("status").Output.Contains("does not answer node2", StringComparison.Ordinal);
    }

    private static void Create(ClusterNode manager, string address, string link, params string[] more) => manager.Cli(
        ["vip", "create", "--address", address, "--interface", link, "--vrid", "9", "--priority", "node1=200", "--priority", "node2=100",
            .. more, "front"]);

    /// <summary>The clients' segment, on eth1 of the nodes and of the outside host.</summary>
    private static void AddSegment(Cluster cluster, bool gateway)
    {
        Commands.In(cluster.Lan, "ip", "link add br1 up type bridge mcast_snooping 0".Split(' ')).Succeeded();
        foreach (var (netns, number) in cluster.Nodes.Select(node => (node.Netns, node.Index)).Append((cluster.Outside, 254)))
        {
            var link = $"link add {Port(cluster, netns)} up master br1 type veth peer name eth1 netns {netns}";
            Commands.In(cluster.Lan, "ip", link.Split(' ')).Succeeded();
            Commands.In(netns, "sh", "-ec", $"ip address add 203.0.113.{number}/24 dev eth1; ip link set eth1 up; " +
                $"ip address add 2001:db8:113::{number}/64 dev eth1 nodad" +
                (gateway && number != 254 ? "; ip route replace default via 203.0.113.254" : "")).Succeeded();
        }
    }

    /// <summary>The switch port stops forwarding, and keeps its carrier.</summary>
    private static void Plug(Cluster cluster, string netns, bool forwards) =>
        Commands.In(cluster.Lan, "ip", $"link set {Port(cluster, netns)} {(forwards ? "master br1" : "nomaster")}".Split(' ')).Succeeded();

    private static string Port(Cluster cluster, string netns) => $"x{netns[cluster.Prefix.Length..]}";
}
