using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Tunnels;
using static OverlayNet.TestHarness.Managers.Recovery;

namespace OverlayNet.ClusterTests.Federation;

/// <summary>Packets for an encrypted network or a peer, from senders whose routes lead elsewhere.</summary>
public sealed class TunnelOnlyTests
{
    [Fact]
    public void No_route_of_a_host_or_container_leads_an_encrypted_subnet_to_the_underlay()
    {
        using var world = new EncryptedCluster(3);
        var (cluster, node) = (world.Cluster, world.Cluster.Nodes[2]);
        string[] targets = [world.Server.Address!, world.Server.Address6!];
        world.Manager.CreateNetwork("plain", 20);
        var (stranger, both) = (cluster.Attach("stranger", node, "plain"), cluster.Attach("both", node, "plain"));
        both.Attach("app");
        Eavesdropper.UntilEcho(both, targets[0]);
        Hosts.Sh(both.Netns, "ip link set eth1 down");
        string[] senders = [stranger.Netns, both.Netns, node.Netns, OnBridge(cluster, node)];
        Send(senders, targets);

        Hosts.Sh(node.Netns, "ip route add 10.10.0.0/16 via 192.0.2.254");
        RestartWithoutWireGuard(cluster, node);
        Wait.Until("the network is down", () => both.Exec("ip", "link", "show", "eth1").Code != 0);
        Send(senders, targets);

        // The networks' own rules outlast the host's.
        node.Kill();
        Hosts.Sh(node.Netns, "nft flush ruleset");
        Send(senders[..2], targets);
        world.UntilEcho();
        Assert.Equal(0, world.Judge.Readable);

        Send([node.Netns], targets);
        Wait.Until("without the rules, the capture reads the host's packets", () => world.Judge.Readable > 0);
    }

    [Fact]
    public void Doctor_reports_a_host_route_into_an_encrypted_subnet_on_a_node_without_the_network()
    {
        using var world = new EncryptedCluster(2);
        world.Manager.Cli("network", "create", "--encrypted", "--subnet", "10.77.0.0/24", "unused");

        Hosts.Sh(world.Manager.Netns, "ip route add 10.77.0.0/16 via 192.0.2.254");

        Assert.Contains("overlaps the host's route 10.77.0.0/16 on eth0; the network is encrypted", world.Manager.TryCli("doctor").Output,
            StringComparison.Ordinal);
    }

    [Fact]
    public void A_network_that_has_lost_its_own_link_sends_nothing_for_its_subnet_to_the_host()
    {
        using var world = new EncryptedCluster(2);
        var netns = world.Manager.NetworkNamespace("app");
        world.Manager.Kill();
        Hosts.Sh(world.Manager.Netns, "nft flush ruleset");

        // As for a moment while the network is taken down.
        Hosts.Sh(netns, "ip link delete node0");
        Send([netns], [world.Server.Address!, world.Server.Address6!, "240.0.0.9"]);

        world.UntilEcho();
        Assert.Equal(0, world.Judge.Readable);
    }

    [Fact]
    public void An_outside_client_with_an_address_in_the_subnet_is_answered_and_decrypting_lifts_the_guard()
    {
        using var cluster = Cluster.Start(1, 4, EncryptedCluster.Userspace);
        var node = cluster.Nodes[0];
        EncryptedCluster.UntilKeys(node);
        node.CreateNetwork("plain", 20);
        node.Cli("service", "create", "--network", "plain", "--port", "8080:80", "web");
        var backend = cluster.AddBackend("server", node, "plain", "web");
        Hosts.Sh(cluster.Outside, "ip address add 10.10.0.99/32 dev lo");
        bool Reaches(string netns) => Commands.In(netns, "ping", "-c", "1", "-W", "1", "10.10.0.99").Code == 0;
        Assert.True(Reaches(backend.Netns) && Reaches(node.Netns));

        node.Cli("network", "create", "--encrypted", "--subnet", "10.10.0.0/24", "secret");

        Wait.Until("the subnet is guarded", () => !Reaches(backend.Netns) && !Reaches(node.Netns));
        Commands.In(cluster.Outside, "curl", "-sf", "-m", "10", "--interface", "10.10.0.99", $"http://{node.Address}:8080/").Succeeded();
        Commands.In(cluster.Outside, "ping", "-c", "1", "-I", "10.10.0.99", node.Address).Succeeded();
        Hosts.Sh(node.Netns, "nft list ruleset >/dev/null");
        node.Cli("network", "update", "--encrypted=false", "secret");
        Wait.Until("the guard is lifted", () => Reaches(backend.Netns) && Reaches(node.Netns));
    }

    [Fact]
    public void Neither_an_imports_VIP_nor_a_peers_address_leaves_by_another_route()
    {
        using var sites = new Sites(2, 1);
        var (cluster, node) = (sites.Cluster, sites[1].Nodes[1]);
        using var judge = new Eavesdropper(cluster);
        string Vip(string type) => sites[1].Client.Exec("dig", "+short", type, "web-dc2").Text;
        string[] targets = [Vip("A"), Vip("AAAA"), "248.64.8.2", "fd6f:7665:726c:6e6f::f840:802"];
        sites[1].Manager.CreateNetwork("plain", 20);
        var stranger = cluster.Attach("stranger", node, "plain");
        Converge(sites[1].Manager, sites[1].Nodes);

        Send([stranger.Netns, node.Netns, OnBridge(cluster, node)], targets);

        Eavesdropper.UntilEcho(sites[1].Client, targets[0]);
        RestartWithoutWireGuard(cluster, node);
        Wait.Until("the import is unreachable",
            () => node.Cli("status").Output.Contains("this node has no WireGuard", StringComparison.Ordinal));
        Assert.Matches("(?s)(?=.*tunnel.missing dc2)(?=.*web-dc2 is down)", node.TryCli("doctor").Output);
        Send([sites[1].Server.Netns, stranger.Netns, node.Netns], targets);
        Assert.Equal(0, judge.Readable);
    }

    /// <summary>A daemon that can neither read nor replace its key has no WireGuard, on any kernel.</summary>
    private static void RestartWithoutWireGuard(Cluster cluster, ClusterNode node)
    {
        node.Stop();
        File.WriteAllText($"{cluster.Directory}/empty", "");
        Commands.Run("mount", "--bind", $"{cluster.Directory}/empty", $"{node.State}/tunnel.json").Succeeded();
        node.Start();
    }

    private static void Send(string[] namespaces, string[] targets) => Parallel.ForEach(
        namespaces.SelectMany(_ => targets, ValueTuple.Create),
        pair => Commands.In(pair.Item1, Eavesdropper.Datagrams, "once", pair.Item2, "100"));

    /// <summary>A container on a bridge of the host, which forwards for it as Docker would.</summary>
    private static string OnBridge(Cluster cluster, ClusterNode node)
    {
        var netns = cluster.AddContainer("bridged", node).Netns;
        Hosts.Sh(node.Netns, $"""
            ip link add docker0 up type bridge; ip link add v0 up master docker0 type veth peer name eth0 netns {netns}
            ip address add 172.17.0.1/16 dev docker0; ip address add fd17::1/64 dev docker0 nodad
            sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1
            """);
        Hosts.Sh(netns, """
            ip link set eth0 up; ip address add 172.17.0.2/16 dev eth0; ip address add fd17::2/64 dev eth0 nodad
            ip route add default via 172.17.0.1; ip route add default via fd17::1
            """);
        Hosts.Sh(cluster.Outside, $"ip route add 172.17.0.0/16 via {node.Address}");
        Wait.Until("the host forwards for the bridge",
            () => Commands.In(netns, "ping", "-c", "1", "-W", "1", Cluster.OutsideAddress).Code == 0);
        return netns;
    }
}
