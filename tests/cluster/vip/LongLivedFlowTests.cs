using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Balancing;
using static OverlayNet.TestHarness.Balancing.ServiceCluster;

namespace OverlayNet.ClusterTests.Vip;

/// <summary>Clients that keep their socket while the service changes.</summary>
public sealed class LongLivedFlowTests : IDisposable
{
    private readonly ServiceCluster _lab = new();

    public void Dispose() => _lab.Dispose();

    [Theory]
    [InlineData("nft")]
    [InlineData("auto")]
    public void Udp_senders_follow_a_recreated_service_a_new_target_and_a_backend_lost_while_the_daemon_was_down(string balancer)
    {
        var create = $"service create --network app --vip 10.65.0.200 --vip6 fd00:65::200 --balancer {balancer} --port 5514:514/udp log";
        var client = _lab.Cluster.Attach("client", _lab.Two, "app");
        _lab.Do(create);
        var first = _lab.Backend("first", _lab.One, "log", "514");
        var outside = _lab.Open(_lab.Cluster.Outside, $"{_lab.Two.Address}:5514", udp: true);
        System.Net.Sockets.Socket[] senders =
        [
            outside, _lab.Open(client.Netns, "10.65.0.200:514", udp: true), _lab.Open(client.Netns, "[fd00:65::200]:514", udp: true),
            _lab.Open(_lab.Two.Netns, "10.65.0.200:514", udp: true),
        ];
        AllFollow("first");

        _lab.Do("service rm --force log");
        Wait.Until("no sender is answered", () => senders.Count(sender => Ask(sender)[0] != "") == 0);
        first.Remove();
        _lab.Do(create);
        var second = _lab.Backend("second", _lab.One, "log", "514");
        AllFollow("second");

        _lab.Two.Kill();
        second.Remove();
        _lab.Backend("third", _lab.One, "log", "514 515");
        _lab.Two.Start();
        AllFollow("third");

        _lab.Do("service update --port 5514:515/udp log");
        Wait.Until("the published port leads to the new target", () => Ask(outside)[2] == "515");

        void AllFollow(string server) => Array.ForEach(senders, sender => Follows(sender, server));
    }

    [Fact]
    public void Flows_of_both_families_move_in_a_namespace_so_busy_that_the_kernel_filters_the_list()
    {
        _lab.Do("service create --network app --vip 10.65.0.200 --vip6 fd00:65::200 --balancer nft --port 80/udp web");
        var old = _lab.Backend("old", _lab.One, "web");
        var client = _lab.Cluster.Attach("client", _lab.Two, "app");
        var senders = Array.ConvertAll(["10.65.0.200:80", "[fd00:65::200]:80"], to => _lab.Open(client.Netns, to, udp: true));
        Array.ForEach(senders, sender => Follows(sender, "old"));
        client.Exec("python3", "-c", "import socket; s = socket.socket(type=socket.SOCK_DGRAM); " +
            "[s.sendto(b'', ('127.0.0.1', port)) for port in range(2000, 5000)]").Succeeded();
        _lab.Backend("next", _lab.One, "web");

        old.Remove();

        Array.ForEach(senders, sender => Follows(sender, "next"));
        Assert.InRange(client.Exec("cat", "/proc/net/nf_conntrack").Lines.Count(), 3000, 4000);
    }

    [Fact]
    public void A_socket_that_connected_before_there_was_a_backend_gets_replies_however_it_sends()
    {
        _lab.Do("service create --network app --vip 10.65.0.200 --vip6 fd00:65::200 --port 80/udp web");
        var client = _lab.Cluster.Attach("client", _lab.Two, "app").Start("python3", "-c", """
            import socket, time
            def connect(address):
                s = socket.socket(socket.AF_INET6 if ':' in address else socket.AF_INET, socket.SOCK_DGRAM)
                s.settimeout(0.2)
                s.connect((address, 80))
                return s, (address, 80)
            def is_answered(s, to):
                try: return s.sendto(b'?', to) and s.recv(99)
                except OSError: time.sleep(0.05)
            sockets = [connect(address) for address in ('10.65.0.200', '::ffff:10.65.0.200', 'fd00:65::200')]
            print('connected', flush=True)
            while not all([is_answered(*one) for one in sockets]): pass
            print('answered', flush=True)
            time.sleep(600)
            """).Says("connected");

        _lab.Backend("web1", _lab.One, "web");

        client.Says("answered");
    }

    [Fact]
    public void The_local_publish_policy_takes_udp_flows_from_a_draining_backend_of_another_node()
    {
        _lab.Do("service create --network app --drain 3600 --port 8080:80/udp web");
        _lab.Backend("far", _lab.One, "web");
        var sender = _lab.Open(_lab.Cluster.Outside, $"{_lab.Two.Address}:8080", udp: true);
        Follows(sender, "far");
        _lab.Backend("near", _lab.Two, "web");
        _lab.Do("endpoint drain --detach far");

        _lab.Do("service update --publish-policy local web");

        Follows(sender, "near");
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Flows_that_began_without_the_hosts_masquerade_rules_recover(bool restart)
    {
        _lab.Do("service create --network app --port 8080:80/udp web");
        _lab.Backend("web1", _lab.One, "web");
        var client = _lab.Cluster.Attach("client", _lab.Two, "app").Netns;
        (string Netns, string To)[] routes =
        [
            (_lab.Two.Netns, "127.0.0.1:8080"),
            (client, $"{_lab.Two.Address}:8080"), (client, $"[{_lab.Two.Address6}]:8080"),
            (client, $"{_lab.One.Address}:8080"), (client, $"[{_lab.One.Address6}]:8080"),
        ];
        foreach (var (netns, to) in routes)
            Follows(_lab.Open(netns, to, udp: true), "web1");

        var table = $"overlaynet-{_lab.Two.Id[..6]}";
        Signal("STOP");
        Commands.AsRootIn(_lab.Two.Netns, "nft", "flush", "chain", "inet", table, "postrouting").Succeeded();
        var senders = Array.ConvertAll(routes, route => _lab.Open(route.Netns, route.To, udp: true));
        Assert.All(senders, sender => Assert.Equal("", Ask(sender)[0]));
        if (restart)
        {
            _lab.Two.Kill();
            _lab.Two.Start();
        }
        else
        {
            Signal("CONT");
        }

        Array.ForEach(senders, sender => Follows(sender, "web1"));

        void Signal(string name) => Commands.Run("kill", $"-{name}", $"{_lab.Two.Pid}").Succeeded();
    }

    [Fact]
    public void A_flow_is_masqueraded_once_its_backend_on_a_second_network_no_longer_has_to_see_the_client()
    {
        _lab.Do("network create --subnet 10.66.0.0/24 --subnet6 fd00:66::/64 second");
        _lab.Do("service create --network second --publish-policy local --port 8080:80/udp web");
        var backend = Serve(_lab.Cluster.Attach("web1", _lab.One, "app"));
        _lab.Do($"attach --network second --netns {backend.Netns} --name web1 --interface eth1 --service web");
        var senders = Array.ConvertAll([$"{_lab.One.Address}:8080", $"[{_lab.One.Address6}]:8080"],
            to => _lab.Open(_lab.Cluster.Outside, to, udp: true));
        _lab.Do("service wait web --healthy 1");
        Assert.All(senders, sender => Assert.Equal("", Ask(sender)[0]));

        _lab.Do("service update --publish-policy cluster web");

        Array.ForEach(senders, sender => Follows(sender, "web1"));
    }

    [Fact]
    public void A_flow_that_began_with_the_backends_packet_follows_the_service_too()
    {
        _lab.Do("service create --network app --port 5514:5514/udp log");
        var old = _lab.Cluster.Attach("old", _lab.One, "app", "log");
        var sender = _lab.Open(_lab.Cluster.Outside, $"{_lab.One.Address}:5514", udp: true);
        SendFirst(old);
        _lab.Backend("next", _lab.One, "log", "5514");
        _lab.Do("endpoint set-weight old 0");
        Follows(sender, "next");

        _lab.Do("network create other");
        _lab.Do("service create --network other moved");
        _lab.Backend("last", _lab.One, "moved", "5514", "0.0.0.0", "other");
        _lab.Do("service update --port 5514/udp log");
        _lab.Do("service update --port 5514:5514/udp moved");
        Follows(sender, "last");

        // As a reply does that is under way while its flow is deleted.
        void SendFirst(Container backend)
        {
            backend.Exec("sh", "-c", $"echo late | socat -u - UDP4-SENDTO:{sender.LocalEndPoint},bind=:5514").Succeeded();
            Assert.Equal("late\n".Length, sender.Receive(new byte[99]));
        }
    }

    [Fact]
    public void A_containers_flow_follows_a_floating_VIP_to_its_node_and_its_egress_from_a_published_port_stays()
    {
        _lab.Do("network create other");
        _lab.Do("service create --network app --port 514/udp --port 20000-20099:20000-20099/udp log");
        _lab.Backend("log1", _lab.One, "log", "514 20050");
        _lab.Do("vip create --address 192.0.2.100/24 --interface eth0 --vrid 65 --priority node1=150 --priority node2=100 " +
            "--service log --port 514/udp front");
        var client = _lab.Cluster.Attach("client", _lab.Two, "other").Netns;
        var sender = _lab.Open(client, "192.0.2.100:514", udp: true);
        Follows(sender, "log1");
        var feed = _lab.Open(_lab.Cluster.Outside, $"{_lab.Two.Address}:20050", udp: true);
        var subscriber = _lab.Open(client, $"{feed.LocalEndPoint}", udp: true, from: "0.0.0.0:20050");
        subscriber.Send("?"u8);
        Assert.Equal(1, feed.Receive(new byte[9]));

        _lab.Do("vip move front node2");
        Wait.Until("node2 has the address", () => Commands.Run("ip", "-n", _lab.Two.Netns, "addr", "show", "to", "192.0.2.100").Text != "");
        Follows(sender, "log1");

        _lab.Two.Kill();
        _lab.Two.Start();
        _lab.Do("service wait log --healthy 1");
        feed.Send("news"u8);
        Assert.Equal(4, subscriber.Receive(new byte[9]));
    }

    [Fact]
    public void Tcp_connections_survive_every_update_beyond_the_drain_time()
    {
        _lab.Do("service create --network app --vip 10.65.0.200 --drain 1 --port 8080:80 web");
        _lab.Backend("far", _lab.One, "web");
        var client = _lab.Cluster.Attach("client", _lab.Two, "app");
        List<System.Net.Sockets.Socket> held = [];
        Hold();
        _lab.Do("service update --balancer nft web");
        Hold();
        _lab.Backend("near", _lab.Two, "web");
        string[] updates =
        [
            "--balancer auto", "--prefer-local", "--scheduler sh --affinity 60", "--publish-policy local", "--port 8081:81",
            "--vip 10.65.0.201", "--port 80 --endpoint-mode dnsrr",
        ];
        foreach (var update in updates)
        {
            _lab.Do($"service update {update} web");
            Assert.All(held, connection => Assert.Equal("far", Ask(connection)[0]));
        }
        _lab.Do("endpoint set-weight far 0");
        // Deadlines are applied by the comparison that comes every 3 s.
        Thread.Sleep(TimeSpan.FromSeconds(5));
        Assert.All(held, connection => Assert.Equal("far", Ask(connection)[0]));

        void Hold()
        {
            foreach (var (netns, to) in new[]
            {
                (client.Netns, "10.65.0.200:80"), (_lab.Two.Netns, "10.65.0.200:80"), (_lab.Cluster.Outside, $"{_lab.Two.Address}:8080"),
            })
            {
                _lab.Reaches(netns, to, "far");
                held.Add(_lab.Open(netns, to));
            }
        }
    }

    [Theory]
    [InlineData("ebpf")]
    [InlineData("nft")]
    public void A_running_ping_moves_on_and_a_container_detached_without_a_daemon_keeps_no_rules(string balancer)
    {
        _lab.Do($"service create --network app --vip 10.65.0.200 --port 80 --balancer {balancer} web");
        var old = _lab.Backend("old", _lab.One, "web");
        var client = _lab.Cluster.Attach("client", _lab.Two, "app");
        var ping = client.Start("ping", "-n", "-i", "0.1", "10.65.0.200").Says("bytes from");
        var next = _lab.Backend("next", _lab.One, "web");
        old.Remove();
        var tracker = balancer == "nft" ? client.Netns : _lab.Two.NetworkNamespace("app");
        Wait.Until("the ping's entry leads to the new backend", () => Commands.AsRootIn(tracker, "grep", "icmp", "/proc/net/nf_conntrack")
            .Output.Contains($"src={next.Address} ", StringComparison.Ordinal));
        var answers = ping.Output.Split("bytes from").Length;
        Wait.Until("the ping is answered", () => ping.Output.Split("bytes from").Length > answers + 3);

        _lab.Two.Kill();
        _lab.Do("endpoint rm client");
        _lab.Two.DeleteCachedState();
        _lab.Two.Start();
        Wait.Until("the container has no table", () => Commands.AsRootIn(client.Netns, "nft", "list", "tables").Succeeded().Output == "");
    }
}
