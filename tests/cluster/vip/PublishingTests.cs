using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Balancing;
using static OverlayNet.TestHarness.Balancing.ServiceCluster;

namespace OverlayNet.ClusterTests.Vip;

/// <summary>Where ports are published, and for whom.</summary>
public sealed class PublishingTests : IDisposable
{
    private readonly ServiceCluster _lab = new();

    private string Outside => _lab.Cluster.Outside;

    public void Dispose() => _lab.Dispose();

    [Fact]
    public void An_address_at_which_a_port_could_never_answer_is_refused()
    {
        using var lab = new ServiceCluster();
        foreach (var on in new[] { "255.255.255.255", "224.0.0.5", "[fe80::1]", "10.65.0.9", "10.65.0.0/24", "[fd00:65::9]" })
            Assert.Equal((on, 2), (on, lab.One.TryCli("service", "create", "--network", "app", "--port", $"{on}:8080:80", "web").Code));
        lab.Do("service create --network app --port 10.0.0.0/8:8080:80 web");
    }

    [Fact]
    public void Addresses_subnets_ranges_and_port_53_are_published_where_they_say()
    {
        var (one, two) = (_lab.One.Address, _lab.Two.Address);
        _lab.Do($"service create --network app --port 127.0.0.1:8080:80 --port {two}:8080:81 --port {one}/32:9000-9001:80-81 a");
        _lab.Do($"service create --network app --port {one}:8080:80 --port 53:53 --port 53:53/udp --port 10000-30000:10000-30000/udp b");
        _lab.Backend("a1", _lab.One, "a", "80 81");
        _lab.Backend("b1", _lab.Two, "b", "53 80 30000");
        _lab.Reaches(Outside, $"{one}:8080", "b1");
        _lab.Reaches(Outside, $"{two}:8080", "a1");
        _lab.Reaches(_lab.Two.Netns, "127.0.0.1:8080", "a1");
        Assert.Equal(("81", "80"), (_lab.Ask(Outside, $"{two}:8080")[2], _lab.Ask(_lab.Two.Netns, "127.0.0.1:8080")[2]));
        Assert.Equal(("80", "81"), (_lab.Ask(Outside, $"{one}:9000")[2], _lab.Ask(Outside, $"{one}:9001")[2]));
        Assert.Equal("", _lab.Ask(Outside, $"{two}:9000")[0]);
        Assert.Equal("30000", _lab.Ask(Outside, $"{one}:30000", udp: true)[2]);
        Assert.Equal("b1", _lab.Ask(Outside, $"{one}:53", udp: true)[0]);
        Assert.NotEqual("", Resolve(_lab.One.Netns, "a.app.overlay.internal"));
        Assert.Equal("", _lab.Ask(_lab.One.Netns, "127.0.0.53:53")[0]);
        // A range is one rule, and the ruleset can be saved and loaded again.
        var saved = Commands.AsRootIn(_lab.One.Netns, "nft", "list", "ruleset").Succeeded().Output;
        Assert.DoesNotContain("20000", saved, StringComparison.Ordinal);
        File.WriteAllText($"{_lab.Cluster.Directory}/saved.nft", $"flush ruleset\n{saved}");
        Commands.AsRootIn(_lab.One.Netns, "nft", "-c", "-f", $"{_lab.Cluster.Directory}/saved.nft").Succeeded();
    }

    [Fact]
    public void An_allowlist_stops_other_clients_and_their_udp_flows()
    {
        _lab.Do($"service create --network app --port 8080:80 --port 8080:80/udp --allow-from {OutsideAddress} web");
        _lab.Backend("web1", _lab.One, "web");
        var port = $"{_lab.One.Address}:8080";
        _lab.Reaches(Outside, port, "web1");
        var sender = _lab.Open(Outside, port, udp: true);
        Follows(sender, "web1");
        Assert.Equal("", _lab.Ask(_lab.Two.Netns, port)[0]);

        _lab.Do($"service update --allow-from {_lab.Two.Address}/32 web");
        _lab.Reaches(_lab.Two.Netns, port, "web1");
        Follows(sender, "");
        Assert.Equal("", _lab.Ask(Outside, port)[0]);
        Assert.Equal("web1", _lab.Ask(_lab.One.Netns, "127.0.0.1:8080")[0]);
    }

    [Fact]
    public void A_floating_VIP_serves_several_services_without_opening_their_ports_on_the_nodes()
    {
        _lab.Do("service create --network app --port 80 web");
        _lab.Do("service create --network app api");
        _lab.Backend("web1", _lab.One, "web");
        _lab.Backend("api1", _lab.Two, "api", "80 81");
        _lab.Do("vip create --address 192.0.2.100/24 --interface eth0 --vrid 65 --service web --port 80 --port 7000-7001:80-81@api front");
        _lab.Reaches(Outside, "192.0.2.100:80", "web1");
        _lab.Reaches(Outside, "192.0.2.100:7001", "api1");
        Assert.Equal("81", _lab.Ask(Outside, "192.0.2.100:7001")[2]);
        Assert.All(_lab.Cluster.Nodes, node => Assert.Equal("", _lab.Ask(Outside, $"{node.Address}:7001")[0]));
        Assert.Contains("7000-7001:80-81@api.app", _lab.Do("export"), StringComparison.Ordinal);

        _lab.Do("service rm --force api");
        Assert.DoesNotContain("7000", _lab.Do("export"), StringComparison.Ordinal);
        Assert.Equal("web1", _lab.Ask(Outside, "192.0.2.100:80")[0]);
    }

    [Fact]
    public void Two_services_swap_ports_in_one_apply()
    {
        Apply(8001, 8002);
        _lab.Backend("a1", _lab.One, "a");
        _lab.Backend("b1", _lab.One, "b");
        _lab.Reaches(Outside, $"{_lab.Two.Address}:8001", "a1");
        Apply(8002, 8001);
        _lab.Reaches(Outside, $"{_lab.Two.Address}:8001", "b1");
        _lab.Reaches(Outside, $"{_lab.Two.Address}:8002", "a1");

        void Apply(int a, int b)
        {
            var file = $"{_lab.Cluster.Directory}/swap.yaml";
            File.WriteAllText(file, $"services:\n  a: {{network: app, ports: ['{a}:80']}}\n  b: {{network: app, ports: ['{b}:80']}}\n");
            _lab.Do($"apply -f {file}");
        }
    }

    [Fact]
    public async Task No_client_reaches_a_restricted_service_while_ports_change_hands()
    {
        Apply("8001:80", "8002:80");
        _lab.Backend("open1", _lab.One, "open");
        _lab.Backend("closed1", _lab.One, "closed");
        _lab.Do("vip create --address 192.0.2.100/24 --interface eth0 --vrid 65 --priority node1=100 --service open --port 8003:80 front");
        string[] targets = [$"{_lab.One.Address}:8001", $"{_lab.One.Address}:8002", "192.0.2.100:8003"];
        _lab.Reaches(Outside, targets[2], "open1");
        using var stop = new CancellationTokenSource();
        var clients = Array.ConvertAll(targets, to => Task.Factory.StartNew(() => Answers(to), TaskCreationOptions.LongRunning));

        for (var round = 0; round < 3; round++)
        {
            Apply("8002:80", "8001:80");
            _lab.Reaches(Outside, targets[1], "open1");
            Apply("8001:80", "127.0.0.1:8003:80");
            _lab.Reaches(_lab.One.Netns, "127.0.0.1:8003", "closed1");
        }

        await stop.CancelAsync();
        Assert.All(await Task.WhenAll(clients), answers => Assert.Equal(["open1"], answers.Except([""])));

        HashSet<string> Answers(string to)
        {
            HashSet<string> answers = [];
            while (!stop.IsCancellationRequested)
                answers.Add(_lab.Ask(Outside, to, timeoutMs: 20)[0]);
            return answers;
        }

        void Apply(string open, string closed)
        {
            var file = $"{_lab.Cluster.Directory}/swap.yaml";
            File.WriteAllText(file, $"services:\n  open: {{network: app, ports: ['{open}']}}\n" +
                $"  closed: {{network: app, ports: ['{closed}'], allow-from: [198.51.100.1]}}\n");
            _lab.Do($"apply -f {file}");
        }
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void Replies_leave_by_the_uplink_that_the_request_came_in_on(int reversePathFilter)
    {
        var far = _lab.Cluster.AddContainer("far", _lab.One).Netns;
        Ip(_lab.One.Netns, $"link add second type veth peer name second netns {far}", "addr add 203.0.113.1/24 dev second",
            "link set second up", "route add default via 203.0.113.254 table 100", "rule add from 203.0.113.1 table 100");
        Ip(far, "addr add 198.51.100.77/32 dev second", "addr add 203.0.113.254/24 dev second", "link set second up",
            "route replace 203.0.113.1 dev second src 198.51.100.77");
        Commands.AsRootIn(_lab.One.Netns, "sysctl", "-qw", $"net.ipv4.conf.all.rp_filter={reversePathFilter}").Succeeded();
        _lab.Do("service create --network app --port 8080:80 web");
        _lab.Backend("web1", _lab.One, "web");
        _lab.Reaches(far, "203.0.113.1:8080", "web1");
        Assert.Equal("198.51.100.77", _lab.Ask(far, "203.0.113.1:8080")[1]);
        Assert.Equal("web1", _lab.Ask(Outside, $"{_lab.One.Address}:8080")[0]);
        Assert.Equal(reversePathFilter == 1 ? "1" : "0", ValidMark());

        Ip(_lab.One.Netns, "link del second");
        Wait.Until("the rules are gone",
            () => !Commands.Run("ip", "-n", _lab.One.Netns, "rule").Output.Contains("fwmark", StringComparison.Ordinal));
        Wait.Until("the sysctl is restored", () => ValidMark() == "0");

        string ValidMark() => Commands.AsRootIn(_lab.One.Netns, "sysctl", "-n", "net.ipv4.conf.eth0.src_valid_mark").Succeeded().Text;
    }

    [Fact]
    public void Replies_follow_the_uplink_over_IPv6_and_with_a_default_route_of_several_next_hops()
    {
        var far = _lab.Cluster.AddContainer("far", _lab.One).Netns;
        Ip(_lab.One.Netns, $"link add second type veth peer name second netns {far}", "addr add 203.0.113.1/24 dev second",
            "addr add 2001:db8:113::1/64 dev second nodad", "link set second up", "-6 route add default via 2001:db8:113::fe metric 2000",
            $"route replace default nexthop via {OutsideAddress} weight 200 nexthop via 203.0.113.254 weight 1");
        Ip(far, "addr add 198.51.100.77/32 dev second", "addr add 203.0.113.254/24 dev second",
            "addr add 2001:db8:113::fe/64 dev second nodad", "addr add 2001:db8:77::77/128 dev second nodad", "link set second up",
            "route replace 203.0.113.1 dev second src 198.51.100.77", "route replace 2001:db8:113::1 dev second src 2001:db8:77::77");
        _lab.Do("service create --network app --port 8080:80 web");
        _lab.Backend("web1", _lab.One, "web");

        _lab.Reaches(far, "203.0.113.1:8080", "web1");
        _lab.Reaches(far, "[2001:db8:113::1]:8080", "web1");
        Assert.Equal("2001:db8:77::77", _lab.Ask(far, "[2001:db8:113::1]:8080")[1]);
    }

    [Theory]
    [InlineData("198.51.100.0/24 via 203.0.113.254", false)]
    [InlineData("default via 203.0.113.254", false)]
    [InlineData("default via 203.0.113.254", true)]
    public void Replies_follow_a_source_rule_in_spite_of_the_main_table_and_of_connection_marks(string route, bool isMarked)
    {
        var far = _lab.Cluster.AddContainer("far", _lab.One).Netns;
        Ip(_lab.One.Netns, $"link add second type veth peer name second netns {far}", "addr add 203.0.113.1/24 dev second",
            "link set second up", $"route add {route} table 100", "rule add from 203.0.113.1 table 100",
            $"route add 198.51.100.0/24 via {OutsideAddress}");
        Ip(far, "addr add 198.51.100.77/32 dev second", "addr add 203.0.113.254/24 dev second", "link set second up",
            "route replace 203.0.113.1 dev second src 198.51.100.77");
        Commands.AsRootIn(_lab.One.Netns, "sysctl", "-qw", "net.ipv4.conf.all.rp_filter=1").Succeeded();
        if (isMarked)
            Commands.AsRootIn(_lab.One.Netns, "nft", "table inet own { chain c { type filter hook prerouting priority mangle; " +
                "ct state new ct mark set 1; }; }").Succeeded();
        _lab.Do("service create --network app --port 8080:80 --port 8080:80/udp web");
        _lab.Backend("web1", _lab.One, "web");

        _lab.Reaches(far, "203.0.113.1:8080", "web1");
        Assert.Equal("web1", _lab.Ask(far, "203.0.113.1:8080", udp: true)[0]);
        Assert.Equal("web1", _lab.Ask(Outside, $"{_lab.One.Address}:8080")[0]);
        Assert.Equal("web1", _lab.Ask(_lab.Cluster.Attach("near", _lab.One, "app").Netns, "203.0.113.1:8080")[0]);
        var saved = $"{_lab.Cluster.Directory}/saved.nft";
        File.WriteAllText(saved, $"flush ruleset\n{Commands.AsRootIn(_lab.One.Netns, "nft", "list", "ruleset").Succeeded().Output}");
        Commands.AsRootIn(_lab.One.Netns, "nft", "-c", "-f", saved).Succeeded();
    }

    [Fact]
    public void A_floating_VIP_keeps_its_port_from_a_service_of_another_network_that_publishes_on_the_subnet()
    {
        _lab.Do("network create other");
        _lab.Do("service create --network app --port 80 shop");
        _lab.Backend("shop1", _lab.One, "shop");
        _lab.Do("vip create --address 192.0.2.100/24 --interface eth0 --vrid 65 --service shop --port 8443:80 front");
        _lab.Reaches(Outside, "192.0.2.100:8443", "shop1");

        _lab.Do("service create --network other --port 192.0.2.0/24:8443:80 admin");
        _lab.Backend("admin1", _lab.One, "admin", listen: "0.0.0.0", network: "other");

        Assert.All(_lab.Cluster.Nodes, node => _lab.Reaches(Outside, $"{node.Address}:8443", "admin1"));
        Assert.Equal("shop1", _lab.Ask(Outside, "192.0.2.100:8443")[0]);
        Assert.Contains("floating VIP 'front'", _lab.One.TryCli("service", "update", "--port", "192.0.2.100:8443:80", "admin").Error,
            StringComparison.Ordinal);
        Assert.Equal(2, _lab.One.TryCli("service", "update", "--port", "[::1]:8443:80", "admin").Code);
    }

    [Fact]
    public void A_DNS_server_of_the_host_gets_its_loopback_address_although_it_starts_later()
    {
        _lab.Do("service create --network app --port 53:53/udp dns");
        _lab.Backend("dns1", _lab.One, "dns", "53");
        Wait.Until("the port is published", () => _lab.Ask(_lab.Two.Netns, "127.0.0.1:53", udp: true)[0] == "dns1");

        using var own = BackgroundProcess.In(_lab.Two.Netns, "socat", "UDP4-RECVFROM:53,bind=127.0.0.1,fork", "SYSTEM:echo own");

        Wait.Until("the host's server answers", () => _lab.Ask(_lab.Two.Netns, "127.0.0.1:53", udp: true)[0] == "own");
        Assert.Equal("dns1", _lab.Ask(Outside, $"{_lab.Two.Address}:53", udp: true)[0]);
    }

    [Fact]
    public void A_single_port_gives_way_to_a_range_and_a_second_range_without_room_is_refused()
    {
        _lab.Do("service create --network app rtp");
        _lab.Backend("rtp1", _lab.One, "rtp", "27015");
        const string Vip = "vip create --interface eth0 --port 10000-60000/udp";
        _lab.Do($"{Vip} --address 192.0.2.100/24 --vrid 65 --service rtp front");
        _lab.Do("service create --network app --port 127.0.0.1:27015:27015/udp game");
        _lab.Backend("game1", _lab.One, "game", "27015");

        Wait.Until("both answer", () => (_lab.Ask(Outside, "192.0.2.100:27015", udp: true)[0],
            _lab.Ask(_lab.Two.Netns, "127.0.0.1:27015", udp: true)[0]) == ("rtp1", "game1"));
        _lab.Do("service create --network app sip");
        Assert.Contains("no free block", _lab.One.TryCli($"{Vip} --address 192.0.2.101/24 --vrid 66 --service sip second".Split(' ')).Error,
            StringComparison.Ordinal);
    }

    [Theory]
    [InlineData($"via {OutsideAddress}")]
    [InlineData("via inet6 2001:db8:2::fe")]
    public void Replies_of_a_floating_VIP_on_a_macvlan_link_leave_by_its_parent(string gateway)
    {
        var far = _lab.Cluster.AddContainer("far", _lab.One).Netns;
        Ip(_lab.One.Netns, $"link add second type veth peer name second netns {far}", "addr add 203.0.113.1/24 dev second",
            "link set second up", "route del default", $"-4 route add default {gateway} dev eth0 metric 200",
            "route add default via 203.0.113.254 metric 100");
        Ip(far, "link set second up");
        _lab.Do("service create --network app --port 80 web");
        _lab.Backend("web1", _lab.One, "web");
        _lab.Do("vip create --address 192.0.2.100/24 --interface eth0 --vrid 65 --macvlan --mode vrrp --priority node1=100 " +
            "--service web --port 80 front");

        Wait.Until("a client beyond the gateway is answered", () => _lab.Ask(Outside, "192.0.2.100:80", from: "198.51.100.1")[0] == "web1");
    }

    private static void Ip(string netns, params string[] lines) =>
        Array.ForEach(lines, line => Commands.Run("ip", ["-n", netns, .. line.Split(' ')]).Succeeded());
}
