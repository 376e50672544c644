using System.Net.Sockets;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Balancing;
using static OverlayNet.TestHarness.Balancing.ServiceCluster;

namespace OverlayNet.ClusterTests.Vip;

/// <summary>Containers get no NAT rules for services that eBPF balances. The network's namespace serves what eBPF cannot see.</summary>
public sealed class UntrackedContainerTests : IDisposable
{
    private const string Vip4 = "10.65.0.200", Vip6 = "fd00:65::200", Web = $"{Vip4}:80";
    private static readonly string[] BothFamilies = [Web, $"[{Vip6}]:80"];
    private readonly ServiceCluster _lab = new();
    private readonly Container _backend, _client;

    public UntrackedContainerTests()
    {
        _lab.Do($"service create --network app --vip {Vip4} --vip6 {Vip6} --port 80 --port 80/udp web");
        _backend = _lab.Backend("web1", _lab.One, "web");
        _client = _lab.Cluster.Attach("client", _lab.Two, "app");
        Assert.All([_client, _backend], container => Array.ForEach(BothFamilies, web => _lab.Reaches(container.Netns, web, "web1")));
    }

    public void Dispose() => _lab.Dispose();

    [Fact]
    public void Nothing_is_tracked_while_sockets_ping_and_raw_sockets_reach_the_service()
    {
        const string rawUdp = $"""
            import socket, struct
            s = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_UDP)
            s.settimeout(20)
            s.connect(('{Vip4}', 0))
            s.send(struct.pack('!4H', 4000, 80, 9, 0) + b'?')
            print(s.recv(999)[28:].decode())
            """;

        Assert.Equal([_client.Address, _client.Address6], BothFamilies.Select(web => _lab.Ask(_client.Netns, web)[1]));
        Assert.All([_client, _backend], container =>
        {
            Assert.All([Vip4, Vip6], vip => Assert.Contains($"bytes from {vip}", container.Exec("ping", "-nc1", "-W20", vip).Output));
            Assert.StartsWith("web1 ", Commands.AsRootIn(container.Netns, "python3", "-c", rawUdp).Succeeded().Text);
            Assert.All([$"{Vip4}:81", $"[{Vip6}]:81"], closed => Assert.Equal(SocketError.ConnectionRefused,
                Assert.Throws<SocketException>(() => _lab.Open(container.Netns, closed, timeoutMs: 20_000)).SocketErrorCode));
            Assert.Equal("0", Commands.AsRootIn(container.Netns, "sysctl", "-n", "net.netfilter.nf_conntrack_count").Text);
        });
    }

    [Fact]
    public void A_nested_namespace_reaches_the_service_and_its_udp_flows_follow_the_backends()
    {
        var inner = _lab.Nest(_client);
        Assert.All(BothFamilies, web => Assert.Equal("web1", _lab.Ask(inner, web, timeoutMs: 20_000)[0]));
        var senders = BothFamilies.Select(web => _lab.Open(inner, web, udp: true)).ToList();
        senders.ForEach(sender => Follows(sender, "web1"));

        _lab.Backend("web2", _lab.Two, "web");
        _backend.Remove();

        senders.ForEach(sender => Follows(sender, "web2"));
    }

    [Fact]
    public void A_router_has_a_table_so_that_its_clients_reach_the_service_from_their_own_addresses()
    {
        var inner = _lab.Nest(_client);
        Commands.AsRootIn(_client.Netns, "nft", "flush", "chain", "inet", "own", "out").Succeeded();
        Commands.AsRootIn(_backend.Netns, "sh", "-ec",
            $"ip route add 172.31.0.0/24 via {_client.Address}; ip route add fd31::/64 via {_client.Address6}").Succeeded();
        Wait.Until("the router has the service", () => Ruleset().Contains(Vip6));

        Assert.All([false, true], udp =>
            Assert.Equal(["172.31.0.2", "fd31::2"], BothFamilies.Select(web => _lab.Ask(inner, web, udp, timeoutMs: 20_000)[1])));
    }

    [Theory]
    [InlineData(Web)]
    [InlineData($"[{Vip6}]:80")]
    public void A_router_keeps_its_table_without_its_second_link_until_forwarding_is_turned_off(string web)
    {
        Assert.Equal("web1", _lab.Ask(_lab.Nest(_client), web, timeoutMs: 20_000)[0]);
        Wait.Until("the router has the service", () => Ruleset().Contains(Vip4));

        Commands.AsRootIn(_client.Netns, "ip", "link", "delete", "down0").Succeeded();
        _lab.Two.Kill();
        _lab.Two.Start();
        Resync();
        Assert.Contains(Vip4, Ruleset());
        Assert.DoesNotContain("desired-state.vip", _lab.Two.TryCli("doctor").Output);

        Commands.AsRootIn(_client.Netns, "sysctl", "-w", "net.ipv4.ip_forward=0", "net.ipv6.conf.all.forwarding=0").Succeeded();
        Wait.Until("the former router has no rules", () => !Ruleset().Contains(Vip4));
    }

    [Fact]
    public void Flows_that_began_before_a_router_was_noticed_are_deleted_when_it_gets_its_table()
    {
        Commands.AsRootIn(_client.Netns, "conntrack", "-I", "-p", "udp", "-s", "172.31.0.2", "-d", Vip4, "--sport", "4000",
            "--dport", "80", "-t", "300").Succeeded();

        _lab.Nest(_client);
        Resync();

        Assert.Contains(Vip4, Ruleset());
        Assert.DoesNotContain("sport=4000 ", Commands.AsRootIn(_client.Netns, "conntrack", "-L", "-p", "udp").Succeeded().Output);
    }

    /// <summary>Those that this kernel has.</summary>
    public static TheoryData<string> ForwardingSettings { get; } =
    [
        .. ((string[])["net/ipv4/ip_forward", "net/ipv6/conf/all/forwarding", "net/ipv6/conf/all/force_forwarding"])
            .Where(setting => File.Exists($"/proc/sys/{setting}")),
    ];

    [Theory]
    [MemberData(nameof(ForwardingSettings))]
    public void Each_forwarding_setting_makes_a_router(string setting)
    {
        Commands.AsRootIn(_client.Netns, "sh", "-ec", $"sysctl -w net.ipv4.ip_forward=0 {setting}=1; ip link add down0 up type veth")
            .Succeeded();
        Resync();

        Assert.Contains(Vip6, Ruleset());
    }

    [Fact]
    public void Forwarding_on_a_single_link_needs_no_rules()
    {
        Commands.AsRootIn(_client.Netns, "sysctl", "-w", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1").Succeeded();
        Resync();

        Assert.False(HasBalancerTable(_client));
    }

    [Fact]
    public void A_container_that_routes_between_two_networks_gives_its_clients_the_service()
    {
        var (near4, near6) = (_client.Address, _client.Address6);
        _lab.Do("network create --subnet 10.66.0.0/24 --subnet6 fd00:66::/64 far");
        Commands.AsRootIn(_client.Netns, "sysctl", "-w", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1").Succeeded();
        _client.Attach("far");
        var behind = _lab.Cluster.Attach("behind", _lab.Two, "far");
        Commands.AsRootIn(behind.Netns, "sh", "-ec",
            $"ip route add 10.65.0.0/24 via {_client.Address}; ip route add fd00:65::/64 via {_client.Address6}").Succeeded();
        Commands.AsRootIn(_backend.Netns, "sh", "-ec",
            $"ip route add 10.66.0.0/24 via {near4}; ip route add fd00:66::/64 via {near6}").Succeeded();

        Assert.Contains(Vip6, Ruleset());
        Assert.All([false, true], udp => Assert.Equal([behind.Address, behind.Address6],
            BothFamilies.Select(web => _lab.Ask(behind.Netns, web, udp, timeoutMs: 20_000)[1])));
    }

    [Fact]
    public void Trace_reads_the_table_of_a_router()
    {
        _lab.Nest(_client);
        Wait.Until("the router has the service", () => Ruleset().Contains(Vip4));
        var table = Commands.AsRootIn(_client.Netns, "nft", "list", "tables", "ip").Lines.Single().Split(' ')[^1];
        _lab.Two.Configure("agent.resync: 1h");
        _lab.Two.Stop();
        _lab.Two.Start();
        Wait.Until("the daemon has applied the service", () => _lab.Two.Status()["services"]!.AsArray().Count > 0);

        var trace = "";
        // A daemon that has just started may compare once more, and repair the map.
        Wait.Until("the fault has outlasted a trace", () =>
        {
            Commands.AsRootIn(_client.Netns, "nft", "flush", "map", "ip", table, "servers").Succeeded();
            trace = _lab.Two.TryCli("trace", "client", Web).Output;
            return !Commands.AsRootIn(_client.Netns, "nft", "list", "map", "ip", table, "servers").Succeeded().Output.Contains("elements");
        });

        Assert.Contains($"backend {_backend.Address} is missing", trace);
    }

    [Fact]
    public void Every_datagram_to_a_port_that_the_service_lacks_is_refused() => Assert.All([$"{Vip4}:81", $"[{Vip6}]:81"], closed =>
    {
        for (var attempt = 0; attempt < 20; attempt++)
        {
            var socket = _lab.Open(_client.Netns, closed, udp: true);
            socket.ReceiveTimeout = 5000;
            socket.Send("?"u8);
            Assert.Equal(SocketError.ConnectionRefused, Assert.Throws<SocketException>(() => socket.Receive(new byte[1])).SocketErrorCode);
        }
    });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_udp_socket_keeps_its_address_after_a_time_without_backends_or_with_another_balancer(bool viaNft)
    {
        if (viaNft)
        {
            _lab.Do("service update --balancer nft web");
            Wait.Until("nftables alone has the service", () => (string?)_lab.Two.Status()["services"]![0]!["balancer"] == "nft");
        }
        var senders = BothFamilies.Select(web => _lab.Open(_client.Netns, web, udp: true)).ToList();
        senders.ForEach(sender => Follows(sender, "web1"));

        if (viaNft)
        {
            _lab.Do("service update --balancer auto web");
            Wait.Until("the table is gone", () => !HasBalancerTable(_client));
        }
        else
        {
            _backend.Remove();
            Wait.Until("the sockets wait at the VIP", () => _client.Exec("ss", "-un").Output.Contains(Web));
            _lab.Backend("web2", _lab.One, "web");
        }

        Wait.Until("the backend sees the client",
            () => senders.Select(sender => Ask(sender).ElementAtOrDefault(1)).SequenceEqual([_client.Address, _client.Address6]));
    }

    [Theory]
    [InlineData("never")]
    [InlineData("earlier")]
    [InlineData("before a restart")]
    public void A_container_with_NAT_of_its_own_is_searched_for_stale_flows_only_if_it_has_had_a_table(string hadTable)
    {
        Commands.AsRootIn(_client.Netns, "nft", "table ip own { chain out { type nat hook output priority 0; " +
            "ip daddr 127.0.0.11 dnat to 127.0.0.12; }; }").Succeeded();
        if (hadTable == "earlier")
        {
            _lab.Do("service update --balancer nft web");
            Wait.Until("the table is there", () => HasBalancerTable(_client));
            _lab.Do("service update --balancer auto web");
            Wait.Until("the table is gone", () => !HasBalancerTable(_client));
        }
        Commands.AsRootIn(_client.Netns, "conntrack", "-I", "-p", "udp", "-s", _client.Address!, "-d", Vip4, "--sport", "4000",
            "--dport", "80", "--dst-nat", _backend.Address!, "-t", "300").Succeeded();
        if (hadTable == "before a restart")
        {
            _lab.Two.Kill();
            _lab.Two.Start();
        }
        _lab.Backend("web2", _lab.Two, "web");
        Assert.True(HasFlow());

        _backend.Remove();
        // It returns when this node has applied a later revision.
        _lab.Cluster.Attach("later", _lab.Two, "app");

        Assert.Equal(hadTable == "never", HasFlow());

        bool HasFlow() => Commands.AsRootIn(_client.Netns, "conntrack", "-L", "-p", "udp").Succeeded().Output.Contains("sport=4000 ");
    }

    [Fact]
    public void Udp_sockets_leave_a_backend_that_was_replaced_while_their_container_was_disconnected()
    {
        var senders = BothFamilies.Select(web => _lab.Open(_client.Netns, web, udp: true)).ToList();
        senders.ForEach(sender => Follows(sender, "web1"));
        _lab.Two.Cli("detach", "--network", "app", "--netns", _client.NetnsPath);
        _lab.Backend("web2", _lab.Two, "web");
        _backend.Remove();
        _lab.Cluster.Attach("later", _lab.Two, "app");

        _client.Attach("app", null, "--ip", _client.Address!, "--ip6", _client.Address6!);

        senders.ForEach(sender => Follows(sender, "web2"));
    }

    [Fact]
    public void A_ping_from_behind_a_router_reaches_a_service_that_is_created_later()
    {
        var inner = _lab.Nest(_client);
        Commands.AsRootIn(_client.Netns, "nft", "flush", "chain", "inet", "own", "out").Succeeded();
        Wait.Until("the router has a table", () => HasBalancerTable(_client));
        using var ping = BackgroundProcess.In(inner, "ping", "-n", "-i", "0.2", "10.65.0.201");
        Wait.Until("the ping is tracked", () => Flows().Contains("dst=10.65.0.201"));

        _lab.Do("service create --network app --vip 10.65.0.201 --port 80 later");
        var backend = _lab.Backend("later1", _lab.One, "later");
        Commands.AsRootIn(backend.Netns, "ip", "route", "add", "172.31.0.0/24", "via", _client.Address!).Succeeded();

        Wait.Until("the ping is answered", () => ping.Output.Contains("bytes from 10.65.0.201"), TimeSpan.FromSeconds(20), Flows);

        string Flows() => Commands.AsRootIn(_client.Netns, "conntrack", "-L", "-p", "icmp").Succeeded().Output;
    }

    [Fact]
    public void A_table_stays_until_the_connections_that_it_translated_have_ended()
    {
        _lab.Do("service update --balancer nft web");
        Wait.Until("nftables alone has the service", () => (string?)_lab.Two.Status()["services"]![0]!["balancer"] == "nft");
        var held = BothFamilies.Select(web => _lab.Open(_client.Netns, web)).ToList();

        _lab.Do("service update --balancer auto web");
        Wait.Until("the container's table is empty", () => !Ruleset().Contains(Vip4));
        _lab.Two.Kill();
        _lab.Two.Start();
        _lab.Cluster.Attach("later", _lab.Two, "app");

        Assert.All(held, connection => Assert.Equal("web1", Ask(connection)[0]));
        held.ForEach(connection => connection.Dispose());
        Wait.Until("the table is gone", () => !HasBalancerTable(_client));
    }

    [Fact]
    public void A_container_has_only_the_services_of_the_nft_balancer_and_doctor_checks_them()
    {
        _lab.Do("service create --network app --vip 10.65.0.201 --balancer nft --port 80 other");
        Wait.Until("the container has the service", () => Ruleset().Contains("10.65.0.201"));
        Assert.DoesNotContain(Vip4, Ruleset());
        _client.Exec("ping", "-c1", "-W20", Vip4).Succeeded();

        _lab.Two.Stop();
        Commands.AsRootIn(_client.Netns, "nft", "flush", "ruleset").Succeeded();

        var report = _lab.Two.TryCli("doctor", "--state", _lab.Two.State).Output;
        Assert.Contains("other at client", report);
        Assert.DoesNotContain("web at client", report);
    }

    [Fact]
    public void Backends_see_the_address_of_a_container_on_more_networks_than_eBPF_serves()
    {
        var addresses = Enumerable.Range(0, 7).Select(n =>
        {
            _lab.Do($"network create --subnet 10.66.{n}.0/24 net{n}");
            _lab.Do($"service create --network net{n} --vip 10.66.{n}.200 --port 80 service{n}");
            _backend.Attach($"net{n}", $"service{n}");
            _client.Attach($"net{n}", null, "--ip", $"10.66.{n}.100");
            _lab.Reaches(_client.Netns, $"10.66.{n}.200:80", "web1");
            return $"10.66.{n}.100";
        }).ToList();

        Assert.Equal(addresses, Enumerable.Range(0, 7).Select(n => _lab.Ask(_client.Netns, $"10.66.{n}.200:80")[1]));
    }

    private void Resync()
    {
        var revision = (long)_lab.Cluster.AddContainer("later", _lab.Two).Attach("app")["revision"]!;
        Wait.Until("the node has read the kernel", () => (long)_lab.Two.Status()["comparedRevision"]! >= revision);
    }

    private string Ruleset() => Commands.AsRootIn(_client.Netns, "nft", "list", "ruleset").Succeeded().Output;
}
