using System.Text;
using System.Text.Json.Nodes;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Tunnels;

namespace OverlayNet.ClusterTests.Tunnel;

/// <summary>Encrypted networks on this machine's kernel. The guest's tests run some of the same with WireGuard in the kernel.</summary>
public sealed class EncryptedNetworkTests(ITestOutputHelper output)
{
    [Fact]
    [Trait("Category", "Soak")]
    public void Two_hundred_schedules_of_tunnel_faults_leave_nothing_readable() => Parallel.For(0, 4,
        seed => output.WriteLine(TunnelFaults.Run(50, seed)));

    [Fact]
    public void A_new_container_waits_for_a_tunnel_that_has_a_handshake_but_carries_nothing()
    {
        using var world = new EncryptedCluster(2);
        // Drops everything until the third echo request.
        Commands.AsRootIn(EncryptedCluster.TunnelOf(world.Cluster.Nodes[1]), "nft", """
            table inet stall {
                set open { typeof meta nfproto; flags dynamic; }
                chain input {
                    type filter hook input priority -10; policy drop;
                    meta nfproto @open accept
                    icmpv6 type echo-request numgen inc mod 3 == 2 add @open { meta nfproto } accept
                }
            }
            """).Succeeded();

        var late = world.Cluster.Attach("late", world.Manager, "app");

        late.Exec("ping", "-c", "1", "-W", "5", world.Server.Address!).Succeeded();
    }

    [Fact]
    public void Both_families_pass_an_IPv6_underlay_and_diagnosis_knows_the_tunnel()
    {
        using var world = new EncryptedCluster(2, underlayFamily: 6);
        world.Client.Exec("ping", "-c", "1", "-w", "20", "-M", "do", "-s", "1322", world.Server.Address!).Succeeded();
        Eavesdropper.UntilEcho(world.Client, world.Server.Address6!, 5000);
        Wait.Until("the published port answers",
            () => Commands.In(world.Cluster.Outside, "curl", "-s", "-m", "2", $"http://{world.Manager.Address}:8080/").Code == 0);
        world.Rotate("--all");

        Assert.Contains("key number 2, 1 of 1 peers", world.Manager.Cli("status").Output, StringComparison.Ordinal);
        Assert.Contains("old WireGuard key removed", world.Manager.Cli("events").Output, StringComparison.Ordinal);
        using var upstream = world.Cluster.ServeUpstreamDns();
        Wait.Until("doctor finds no fault", () => Findings(world.Manager).All(check => check is "tunnel.userspace"),
            seen: () => world.Manager.TryCli("doctor").Output);
        Assert.Contains("inside WireGuard", world.Manager.TryCli("trace", "--json", "client", "web").Output, StringComparison.Ordinal);
        // Traffic starts when all capture points are open. Under load, the first of them could fill the count alone.
        using (var capture = new RunningCapture(world.Manager, "--network", "app", "--count", "200"))
        {
            world.Send();
            Wait.Until("200 packets are captured", () => capture.Packets.Count >= 200, seen: () => capture.Output);
            Assert.Matches("wireguard.*VXLAN", capture.Output);
        }
        Assert.Equal(0, world.Judge.Readable);

        var backup = Path.Combine(world.Cluster.Directory, "backup");
        world.Manager.Cli("backup", "--output", backup);
        var stored = string.Concat(File.ReadLines(backup).Select(line => (string?)JsonNode.Parse(line)!["value"] ?? "")
            .Select(value => Encoding.UTF8.GetString(Convert.FromBase64String(value)))).Replace(@"\u002B", "+", StringComparison.Ordinal);
        var key = JsonNode.Parse(File.ReadAllText($"{world.Manager.State}/tunnel.json"))!["active"]!;
        Assert.Contains((string)key["public"]!["publicKey"]!, stored, StringComparison.Ordinal);
        Assert.DoesNotContain((string)key["privateKey"]!, stored + world.Manager.Log, StringComparison.Ordinal);

        Commands.In(world.Manager.Netns, "nft",
            "add table inet wall; add chain inet wall in { type filter hook input priority 0; }; add rule inet wall in udp dport 7375 drop")
            .Succeeded();
        Assert.Contains("firewall.tunnel", Findings(world.Manager));
    }

    [Fact]
    public void A_network_in_use_is_switched_both_ways_and_only_a_clear_one_takes_packets_from_outside()
    {
        using var world = new EncryptedCluster(2);
        var server = world.Server;
        var vni = (int)world.Manager.CliJson("network", "ls")[0]!["vni"]! & 0xffffff;
        var mac = server.Exec("cat", "/sys/class/net/eth0/address").Text;
        Commands.In(world.Cluster.Outside, "sh", "-ec", $"ip link add vx up type vxlan id {vni} dstport 4789 remote {server.Node.Address};" +
            $"ip addr add 10.10.0.200/24 dev vx; ip neigh add {server.Address} lladdr {mac} dev vx").Succeeded();
        bool GetsIn()
        {
            var before = Echoes();
            Commands.In(world.Cluster.Outside, "ping", "-c", "3", "-i", "0.1", "-W", "0.3", server.Address!);
            return Echoes() != before;
        }
        string Echoes() => server.Exec("nstat", "-asz", "IcmpInEchos").Succeeded().Lines[^1];
        void Switch(string to, int mtu)
        {
            world.Manager.Cli("network", "update", $"--encrypted={to}", "app");
            foreach (var container in new[] { world.Client, server })
                Wait.Until($"{container.Name} has MTU {mtu}", () => container.Exec("cat", "/sys/class/net/eth0/mtu").Text == $"{mtu}");
            world.UntilEcho();
        }

        Switch("false", 1450);
        Wait.Until("the judge reads a clear network", () => world.Judge.Readable > 0);
        Assert.False(GetsIn());
        // Only the host's firewall keeps them out of a clear network.
        server.Node.Kill();
        Commands.In(server.Node.Netns, "nft", "flush", "ruleset").Succeeded();
        Assert.True(GetsIn());
        server.Node.Start();

        Switch("true", 1370);
        using var judge = new Eavesdropper(world.Cluster);
        server.Node.Kill();
        Commands.In(server.Node.Netns, "nft", "flush", "ruleset").Succeeded();
        world.UntilEcho();
        Assert.False(GetsIn());
        Assert.Equal(0, judge.Readable);

        // The guard is that the tunnel's namespace has no other link. With one, the same judge reads everything.
        var tunnel = EncryptedCluster.TunnelOf(world.Manager);
        world.Manager.Kill();
        world.Send();
        EncryptedCluster.DeleteDevices(world.Manager);
        Commands.In(world.Manager.Netns, "ip", "link", "add", "leak", "link", "eth0", "netns", tunnel, "type", "macvlan").Succeeded();
        Commands.In(tunnel, "sh", "-ec",
            "ip link set leak up; ip addr add 2001:db8:2::99/64 dev leak nodad; ip route add default via 2001:db8:2::fe").Succeeded();
        Wait.Until("the judge reads what leaks", () => judge.Readable > 0);
    }

    [Fact]
    public void Encryption_is_not_reported_as_done_before_a_stopped_node_has_confirmed_it()
    {
        using var world = new EncryptedCluster(2);
        var (manager, file) = (world.Manager, $"{world.Cluster.Directory}/app.yaml");
        File.WriteAllText(file, "networks:\n  app: {encrypted: true}\n");
        string[][] commands = [["network", "update", "--encrypted", "app"], ["apply", "-f", file]];
        foreach (var command in commands)
        {
            manager.Cli("network", "update", "--encrypted=false", "app");
            Assert.Equal("false", manager.Cli("network", "ls", "--format", "{{.Encrypted}}").Text);
            world.Server.Node.Stop();

            var result = manager.TryCli(command);

            Assert.Equal(1, result.Code);
            Assert.Contains("send its traffic unencrypted: node2", result.Error, StringComparison.Ordinal);
            Assert.NotEqual(0, manager.TryCli(command).Code);
            world.Server.Node.Start();
            manager.Cli(command);
            using var judge = new Eavesdropper(world.Cluster);
            world.UntilEcho();
            Assert.Equal((0, "true"), (judge.Readable, manager.Cli("network", "ls", "--format", "{{.Encrypted}}").Text));
        }
    }

    [Fact]
    public void A_packet_of_the_networks_MTU_needs_no_fragments_on_the_underlay()
    {
        using var world = new EncryptedCluster(2);
        foreach (var node in world.Cluster.Nodes)
            Commands.In(node.Netns, "nft",
                "table ip wan { chain in { type filter hook prerouting priority -450; ip frag-off & 0x3fff != 0 drop; }; }").Succeeded();

        world.Client.Exec("ping", "-c", "1", "-W", "10", "-M", "do", "-s", "1342", world.Server.Address!).Succeeded();
    }

    [Fact]
    public void The_tunnels_metric_shows_whether_a_ready_node_has_a_session()
    {
        using var world = new EncryptedCluster(2);
        bool Shows(int up) => Commands.Run("curl", "-s", "--unix-socket", world.Manager.Socket, "http://localhost/metrics").Lines
            .Contains($"overlaynet_tunnel_up{{node=\"node2\"}} {up}");
        Assert.True(Shows(1));

        Commands.In(world.Manager.Netns, "nft",
            "table ip cut { chain in { type filter hook input priority 0; udp dport 7374-7375 drop; }; }").Succeeded();
        // A session would last for three more minutes.
        EncryptedCluster.DeleteDevices(world.Manager);
        Wait.Until("the tunnel is down", () => Shows(0));

        Commands.In(world.Manager.Netns, "nft", "delete table ip cut").Succeeded();
        world.UntilEcho();
        Assert.True(Shows(1));
    }

    [Fact]
    public void A_node_behind_NAT_is_reached_and_one_that_was_away_replaces_its_key_when_it_returns()
    {
        using var world = new EncryptedCluster(2);
        var node = world.Server.Node;
        node.Stop();
        world.Manager.Cli("tunnel", "rotate", "--detach", node.Name);
        // Its packets come from other ports than it says, and nobody can begin a flow to it.
        Commands.In(node.Netns, "nft", """
            add table ip box; add chain ip box out { type nat hook postrouting priority 50; };
            add rule ip box out udp sport 7374-7375 masquerade to :40000-40100;
            add chain ip box in { type filter hook input priority 0; }; add rule ip box in udp dport 7374-7375 ct state new drop
            """).Succeeded();
        node.Start();

        Wait.Until("its new key is heard from behind NAT", () => world.Manager.Cli("tunnel", "ls").Output.Contains($"{node.Address}:40",
            StringComparison.Ordinal) && node.Get("/v1/tunnel") is var own && (int)own["generation"]! == 2 && own["rotation"] is null,
            TimeSpan.FromSeconds(90));
        world.UntilEcho();
        Assert.Equal(0, world.Judge.Readable);
    }

    private static IEnumerable<string?> Findings(ClusterNode node) =>
        JsonNode.Parse(node.TryCli("doctor", "--json").Output)!["findings"]!.AsArray().Select(finding => (string?)finding!["check"]);
}
