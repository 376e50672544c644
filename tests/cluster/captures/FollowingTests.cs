using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Tunnels;
using static OverlayNet.TestHarness.CaptureBed;

namespace OverlayNet.ClusterTests.Captures;

/// <summary>A capture follows its object through the cluster's changes, and says what it has lost.</summary>
public sealed class FollowingTests
{
    private static readonly string[] Path = ["client", "app/vxlan", "underlay"];

    [Theory]
    [InlineData(4)]
    [InlineData(6)]
    public void Backends_that_start_restart_and_move_are_captured_and_another_service_is_not(int underlayFamily)
    {
        using var bed = new CaptureBed(2, underlayFamily);
        var (cluster, client) = (bed.Cluster, bed.Client.Netns);
        bed.Manager.Cli("service", "create", "--network", "app", "--port", "80", "db");
        var db = cluster.AddBackend("db1", cluster.Nodes[1], "app", "db");
        db.Exec("nft", "table inet t { chain c { type filter hook input priority 0; tcp dport 80 drop; }; }").Succeeded();
        using var service = new RunningCapture(bed.Manager, "--service", "web");
        using var endpoint = new RunningCapture(bed.Manager, "--endpoint", "web1");
        using var tunnels = new RunningCapture(bed.Manager);
        using var other = new RunningCapture(bed.Manager, "--service", "db", "--quiet");

        var web1 = bed.Web1;
        foreach (var (step, node) in new[] { bed.Manager, bed.Manager, cluster.Nodes[1] }.Index())
        {
            web1.Remove();
            Wait.Until("web1 is gone", () => !bed.Manager.Cli("endpoint", "ls").Output.Contains("web1", StringComparison.Ordinal));
            web1 = cluster.AddBackend("web1", node, "app", "web");
            Get(client, $"http://{web1.Address}/step{step}");
            Get(client, $"http://[{web1.Address6}]/six{step}");
            service.Says($"/six{step}");
        }
        tunnels.EndHealthy();
        Assert.NotEqual(0, bed.Client.Exec("curl", "-s", "-m", "3", $"http://{db.Address}/").Code);

        service.EndHealthy();
        endpoint.EndHealthy();
        foreach (var request in new[] { "/step", "/six" })
        {
            Assert.Equal([["client", "web1"], ["client", "web1"], Path],
                Enumerable.Range(0, 3).Select(step => service.PointsOf(request + step)));
            Assert.Equal([["web1"], ["web1"], Path[1..]], Enumerable.Range(0, 3).Select(step => endpoint.PointsOf(request + step)));
        }
        Assert.Empty(service.PointsOf("(db1)"));
        Assert.Contains("capture point web1 is gone", service.Messages, StringComparison.Ordinal);
        Assert.Equal(1, other.End());
        Assert.Contains("error: tcp.no-answer", other.Messages, StringComparison.Ordinal);
    }

    [Fact]
    public void All_nodes_include_one_that_gets_the_network_later_and_one_whose_daemon_restarts()
    {
        using var bed = new CaptureBed(3);
        using var capture = new RunningCapture(bed.Manager, "--service", "web", "--on", "all", "--write", bed.PathOf("all.pcapng"));
        var web3 = bed.Cluster.AddBackend("web3", bed.Cluster.Nodes[2], "app", "web");
        capture.Says("also capturing at node3:web3");
        Get(bed.Client.Netns, $"http://{web3.Address}/late");
        bed.Cluster.Nodes[1].Stop();
        capture.Says("the capture on node2 has ended");
        bed.Cluster.Nodes[1].Start();
        capture.Says("the capture on node2 has started").Says("also capturing at node2:web1");
        Get(bed.Client.Netns, $"http://{bed.Web1.Address}/again");

        Assert.Equal(0, capture.End());
        Assert.Contains("node3:web3", capture.PointsOf("/late"));
        Assert.Contains("node2:web1", capture.PointsOf("/again"));
        Assert.All([capture.Messages, bed.Manager.Cli("capture", "--quiet", "--read", bed.PathOf("all.pcapng")).Output],
            said => Assert.Contains("warning: capture.point-lost node2", said, StringComparison.Ordinal));
    }

    [Fact]
    public void A_node_that_joins_is_captured_and_a_new_network_is_no_fault()
    {
        using var bed = new CaptureBed();
        using var capture = new RunningCapture(bed.Manager, "--on", "all");
        var node3 = bed.Cluster.AddNode();
        node3.Start();
        node3.Cli("join", "--token", bed.Manager.Cli("token", "show", "--quiet", "worker").Text, "--address", node3.Address, "--name",
            "node3",
            bed.Manager.Address);
        capture.Says("also capturing at node3:underlay");
        bed.Manager.Cli("network", "create", "--subnet", "10.20.0.0/24", "fresh");
        var (one, other) = (bed.Cluster.Attach("one", bed.Manager, "fresh"), bed.Cluster.Attach("other", node3, "fresh"));
        other.Serve(80);
        Get(one.Netns, $"http://{other.Address}/fresh");
        Wait.Until("both nodes have shown it", () => capture.PointsOf("/fresh").Count == 2);
        other.Remove();
        node3.Cli("leave", "--force");
        capture.Says("the capture on node3 has ended");
        Wait.Until("node3 has left", () => !bed.Manager.Cli("node", "ls").Output.Contains("node3", StringComparison.Ordinal));

        capture.EndHealthy();
        Assert.Equal(["node1:underlay", "node3:underlay"], capture.PointsOf("/fresh").Order());
    }

    [Fact]
    public void Published_ports_and_external_backends_are_captured_without_the_rest_of_their_hosts()
    {
        using var bed = new CaptureBed();
        var outside = bed.Cluster.Outside;
        using var backend = BackgroundProcess.In(outside, Tree.Library("echo_server.py"), "legacy", "81", Cluster.OutsideAddress);
        using var unrelated = BackgroundProcess.In(outside, Tree.Library("echo_server.py"), "other", "82", Cluster.OutsideAddress);
        bed.Manager.Cli("service", "create", "--network", "app", "--port", "8080:80", "--backend", $"{Cluster.OutsideAddress}:81",
            "legacy");
        string[] urls = ["http://legacy/", $"http://{bed.Manager.Address}:8080/", $"http://{Cluster.OutsideAddress}:82/"];
        Wait.Until("all answer", () => urls.All(url => bed.Client.Exec("curl", "-sf", "-m", "2", url).Code == 0));
        using var capture = new RunningCapture(bed.Manager, "--service", "legacy");

        Get(bed.Client.Netns, $"{urls[0]}inside");
        Get(outside, $"{urls[1]}published");
        Get(bed.Client.Netns, $"{urls[2]}unrelated");

        capture.EndHealthy();
        Assert.Equal(["client", "app/uplink", "underlay"], capture.PointsOf("/inside"));
        Assert.Contains(capture.Packets, line => line.Contains(":8080 (node1) [P.]", StringComparison.Ordinal));
        Assert.Equal(["underlay", "app/uplink"], capture.PointsOf(":8080"));
        Assert.Empty(capture.PointsOf(":82"));
    }

    [Fact]
    public void A_floating_VIP_is_captured_on_its_own_interface_whose_loss_is_reported()
    {
        using var cluster = Cluster.Start(1);
        var node = cluster.Nodes[0];
        Commands.Run("sh", "-ec", $"""
            ip -n {node.Netns} link add eth1 up type veth peer name eth1 netns {cluster.Outside}
            ip -n {node.Netns} addr add 203.0.113.1/24 dev eth1
            ip -n {cluster.Outside} addr add 203.0.113.254/24 dev eth1
            ip -n {cluster.Outside} link set eth1 up
            """).Succeeded();
        using var capture = new RunningCapture(node, "--vip", "203.0.113.100");
        node.Cli("vip", "create", "--address", "192.0.2.100/24", "--vrid", "52", "--interface", "eth0", "inner");
        node.Cli("vip", "create", "--address", "203.0.113.100/24", "--vrid", "52", "--interface", "eth1", "--macvlan", "front");
        Wait.Until("it answers", () => Commands.In(cluster.Outside, "ping", "-c", "1", "-W", "1", "203.0.113.100").Code == 0);
        capture.Says("echo reply").Says("VRID 52");
        using (var tagged = new RunningCapture(node, "--vip", "203.0.113.100", "--filter", "vlan 7", "--json"))
        {
            Commands.In(cluster.Outside, "python3", "-c", Tagged).Succeeded();
            tagged.Says("\"vlan\":7");
        }
        Commands.Run("ip", "-n", node.Netns, "link", "set", "eth1", "down").Succeeded();
        capture.Says("capture point eth1 is gone");

        Assert.Equal(0, capture.End());
        Assert.Equal(["eth1"], capture.PointsOf(""));
        Assert.Contains("warning: capture.point-lost eth1", capture.Messages, StringComparison.Ordinal);
    }

    [Fact]
    public void A_floating_VIP_is_captured_when_its_holder_and_the_holders_containers_use_it()
    {
        using var bed = new CaptureBed();
        bed.Manager.Cli("vip", "create", "--address", "192.0.2.100/24", "--vrid", "51", "--interface", "eth0", "--priority", "node1=100",
            "--service", "web", "--port", "80", "front");
        Wait.Until("it answers", () => bed.Client.Exec("curl", "-sf", "-m", "2", "http://192.0.2.100/").Code == 0);
        using var capture = new RunningCapture(bed.Manager, "--vip", "192.0.2.100");

        Get(bed.Client.Netns, "http://192.0.2.100/container");
        Commands.In(bed.Manager.Netns, "ping", "-c", "1", "192.0.2.100").Succeeded();

        Assert.Equal(0, capture.End());
        Assert.Equal(["app/uplink"], capture.PointsOf("/container"));
        Assert.Contains("  lo  ", Assert.Single(capture.Packets, line => line.Contains("echo request", StringComparison.Ordinal)),
            StringComparison.Ordinal);
    }

    [Fact]
    public void A_published_port_on_another_nodes_second_address_belongs_to_its_service()
    {
        using var bed = new CaptureBed();
        var url = $"http://[{bed.Cluster.Nodes[1].Address6}]:8080/";
        bed.Manager.Cli("service", "update", "--port", "8080:80", "web");
        bed.Manager.Cli("service", "create", "--network", "app", "--port", "81", "front");
        var front = bed.Cluster.Attach("front1", bed.Manager, "app", "front");
        Wait.Until("it answers", () => front.Exec("curl", "-sfg", "-m", "2", url).Code == 0);
        using var own = new RunningCapture(bed.Manager, "--service", "web");
        using var other = new RunningCapture(bed.Manager, "--service", "front");

        Get(front.Netns, $"{url}second");

        own.EndHealthy();
        other.EndHealthy();
        Assert.Contains("front1", own.PointsOf("/second"));
        Assert.Empty(other.PointsOf("/second"));
    }

    [Fact]
    public void What_passes_no_capture_point_is_named()
    {
        using var bed = new CaptureBed();
        bed.Manager.Cli("service", "create", "--network", "app", "--vip", "10.10.0.60", "--port", "80", "empty");

        var said = RunningCapture.Shell(bed.Manager, "capture --service empty --filter 'host 10.10.0.60' --duration 1").Succeeded().Output;

        Assert.Matches("(?s)the filter names a service VIP.*service empty: it had no usable backend", said);
    }

    [Fact]
    public void A_master_that_is_preempted_leaves_no_gap_in_a_capture_of_its_node()
    {
        using var cluster = Cluster.Start(2);
        var manager = cluster.Nodes[0];
        manager.Cli("vip", "create", "--address", "192.0.2.100/24", "--vrid", "51", "--interface", "eth0", "--mode", "vrrp", "--advert",
            "200ms",
            "--priority", "node2=100", "front");
        using var node = new RunningCapture(manager, "--node", "node2", "--filter", "proto 112");
        using var all = new RunningCapture(manager, "--vip", "192.0.2.100");
        Wait.Until("node2 is master", () => node.Packets.Count > 3);

        manager.Cli("vip", "update", "--priority", "node2=100", "--priority", "node1=150", "front");
        Wait.Until("node1 has been master for two seconds",
            () => all.Packets.Count(line => line.Contains("priority 150", StringComparison.Ordinal)) > 10);

        node.EndHealthy();
    }

    [Fact]
    public void An_encrypted_network_is_filtered_inside_WireGuard_across_a_key_rotation()
    {
        using var bed = new EncryptedCluster(2);
        var file = $"{bed.Manager.Directory}/encrypted.pcapng";
        using var capture = new RunningCapture(bed.Manager, "--network", "app", "--filter", "tcp port 80", "--write", file);
        bed.Rotate("node1");
        bed.Client.Exec("ping", "-c", "1", "-w", "20", bed.Server.Address!).Succeeded();
        Get(bed.Client.Netns, $"http://{bed.Server.Address}/rotated");

        capture.EndHealthy();
        Assert.Equal(["client", "app/vxlan", "wireguard"], capture.PointsOf("/rotated"));
        Assert.Empty(capture.PointsOf("ICMP"));
        Assert.Equal($"{capture.Packets.Count} packets", Commands.Run("tcpdump", "-Z", "root", "-r", file, "--count").Succeeded().Text);
    }

    [Fact]
    public void A_tunnel_that_is_routed_through_another_interface_is_captured_and_filtered_there()
    {
        using var bed = new CaptureBed();
        var (one, two) = (bed.Manager, bed.Cluster.Nodes[1]);
        using var capture = new RunningCapture(one, "--network", "app", "--filter", $"dst host {two.Address} and tcp port 80");
        Commands.Run("sh", "-ec", $"""
            ip -n {one.Netns} link add eth1 up type veth peer name second netns {bed.Cluster.Lan}
            ip -n {bed.Cluster.Lan} link set second master br0 up
            ip -n {one.Netns} addr add 203.0.113.1/24 dev eth1
            ip -n {one.Netns} route add {two.Address} dev eth1 src {one.Address}
            """).Succeeded();
        capture.Says("also capturing at eth1");
        bed.Client.Exec("ping", "-c", "1", "-w", "3", bed.Web1.Address!);
        bed.Client.Exec("curl", "-s", "-m", "3", "http://web/");

        capture.Says("[S]").End();
        Assert.Contains("eth1", capture.PointsOf("[S]"));
        Assert.Empty(capture.PointsOf("ICMP"));
    }

    [Fact]
    public void Services_with_one_port_on_two_floating_VIPs_are_told_apart()
    {
        using var bed = new CaptureBed();
        bed.Manager.Cli("service", "create", "--network", "app", "--port", "80", "api");
        bed.Cluster.AddBackend("api1", bed.Cluster.Nodes[1], "app", "api");
        foreach (var (service, host) in new[] { ("web", "100"), ("api", "102") })
        {
            bed.Manager.Cli("vip", "create", "--address", $"192.0.2.{host}/24", "--vrid", host, "--interface", "eth0",
                "--priority", "node1=100", "--service", service, "--port", "80", service);
            Wait.Until("it answers", () => Commands.In(bed.Cluster.Outside, "curl", "-sf", "-m", "2", $"http://192.0.2.{host}/").Code == 0);
        }
        using var web = new RunningCapture(bed.Manager, "--service", "web");
        using var api = new RunningCapture(bed.Manager, "--service", "api");

        Get(bed.Cluster.Outside, "http://192.0.2.100/of-web");
        Get(bed.Cluster.Outside, "http://192.0.2.102/of-api");

        foreach (var (capture, own, other) in new[] { (web, "/of-web", "/of-api"), (api, "/of-api", "/of-web") })
        {
            capture.EndHealthy();
            Assert.Equal(["underlay", "app/uplink", "app/vxlan"], capture.PointsOf(own));
            Assert.Empty(capture.PointsOf(other));
        }
    }

    [Fact]
    public void It_starts_without_the_daemon_and_follows_the_cluster_once_that_is_back()
    {
        using var bed = new CaptureBed();
        bed.Manager.Stop();
        using var capture = new RunningCapture(bed.Manager, "--service", "web").Says("overlaynetd is not answering");
        bed.Manager.Start();
        capture.Says("overlaynetd is answering");
        var web2 = bed.Cluster.AddBackend("web2", bed.Cluster.Nodes[1], "app", "web");
        Get(bed.Client.Netns, $"http://{web2.Address}/back");

        capture.EndHealthy();
        Assert.Equal(Path, capture.PointsOf("/back"));
    }

    // An ARP request for the floating VIP in VLAN 7. The kernel hands such a frame over without its tag.
    private const string Tagged = """
        import socket
        sender = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
        sender.bind(('eth1', 0))
        sender.send(bytes.fromhex('ffffffffffff 020000000001 81000007 0806 0001080006040001 020000000001 cb007107 000000000000 cb007164'))
        """;
}
