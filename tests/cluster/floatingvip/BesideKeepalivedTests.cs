using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Failover;

namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>How docs/migrate/keepalived.md moves a VIP here from keepalived with its commonest configuration, and back.</summary>
[Collection(Alone.Name)]
public sealed class BesideKeepalivedTests
{
    private const string Vip = "192.0.2.100", Outside = "192.0.2.254", Configuration = $$"""
        vrrp_instance front {
          state MASTER
          interface eth0
          virtual_router_id 51
          priority 200
          advert_int 1
          authentication {
            auth_type PASS
            auth_pass 1111
          }
          virtual_ipaddress {
            {{Vip}}/24
          }
        }
        """;

    [Fact]
    public void A_plain_vip_takes_over_from_keepalived_and_gives_back_without_a_word_of_complaint()
    {
        using var cluster = Cluster.Start(3);
        var (manager, first, second) = (cluster.Nodes[0], cluster.Nodes[1], cluster.Nodes[2]);
        string[] Owners() =>
            [.. new[] { cluster.Outside, first.Netns, second.Netns }.Where(
                netns => Commands.Run("ip", "-n", netns, "-br", "addr").Output.Contains($" {Vip}/", StringComparison.Ordinal))];
        void AwaitOwner(string netns) => Wait.Until($"{netns} has the address alone", () => Owners() is [var owner] && owner == netns);

        var log = new List<string>();
        using (var keepalived = new Keepalived($"/run/netns/{cluster.Outside}", Configuration))
        {
            AwaitOwner(cluster.Outside);
            manager.Cli("vip", "create", "--mode", "vrrp", "--vrrp-version", "2", "--auth-pass", "1111", "--vrid", "51", "--interface",
                "eth0", "--address", $"{Vip}/24",
                "--priority", "node2=150", "--priority", "node3=100", "front");
            foreach (var node in new[] { first, second })
                Wait.Until($"{node.Name} hears keepalived",
                    () => node.TryGet("/v1/vip-explain?vip=front")?[0]!["peers"]!.AsArray()
                        .Any(peer => $"{peer!["address"]}" == Outside) == true);
            AwaitOwner(cluster.Outside);
            log.AddRange(keepalived.Log);
        }
        AwaitOwner(first.Netns);
        Assert.Equal(0, Commands.In(cluster.Outside, "ping", "-c", "1", "-W", "2", Vip).Code);
        using (var keepalived = new Keepalived($"/run/netns/{cluster.Outside}", Configuration))
        {
            AwaitOwner(cluster.Outside);
            log.AddRange(keepalived.Log);
        }
        AwaitOwner(first.Netns);

        Assert.DoesNotContain(log, Keepalived.Objects);
        foreach (var node in new[] { first, second })
        {
            var explained = node.Get("/v1/vip-explain?vip=front")[0]!;
            Assert.Empty(explained["alarms"]!.AsArray().Select(alarm => $"{alarm}")
                .Except(explained["remarks"]!.AsArray().Select(remark => $"{remark}")));
        }
    }

    [Fact]
    public void Keepalived_yields_to_an_imported_IPv6_instance()
    {
        using var bed = new VipBed();
        var file = bed.Script("keepalived.conf", Instance(150));
        bed.Manager.Cli("apply", "-f", bed.Script("cluster.yaml", bed.Manager.Cli("import", "keepalived", $"node2={file}").Output));
        using var keepalived = new Keepalived($"/run/netns/{bed.Cluster.Outside}", Instance(50));
        bed.AwaitOwner(bed.First, VipBed.Vip6);

        bed.First.Stop();
        Wait.Until("keepalived takes over", KeepalivedHolds);
        bed.First.Start();

        bed.AwaitOwner(bed.First, VipBed.Vip6);
        Wait.Until("keepalived yields", () => !KeepalivedHolds(), seen: () => string.Join('\n', keepalived.Log));
        Assert.Empty(VipBed.Alarms(bed.First));

        bool KeepalivedHolds() =>
            Commands.Run("ip", "-n", bed.Cluster.Outside, "-br", "addr").Output.Contains($" {VipBed.Vip6}/", StringComparison.Ordinal);

        static string Instance(int priority) => $$"""
            vrrp_instance front {
              interface eth0
              virtual_router_id 51
              priority {{priority}}
              virtual_ipaddress {
                {{VipBed.Vip6}}/64
              }
            }
            """;
    }

    [Theory]
    [InlineData("")]
    [InlineData("use_vmac")]
    public void On_keepaliveds_own_hosts_a_node_takes_part_only_where_keepalived_leaves_room(string setting)
    {
        using var bed = new VipBed();
        var calls = bed.Script("calls", "");
        using var master = new Keepalived($"/run/netns/{bed.First.Netns}", Instance(150));
        bed.AwaitOwner(bed.First);
        using var backup = new Keepalived($"/run/netns/{bed.Second.Netns}", Instance(140));
        Wait.Until("keepalived's backup runs", () => backup.Log.Any(line => line.Contains("BACKUP", StringComparison.Ordinal)));

        bed.Manager.Cli(["vip", "create", "--mode", "vrrp", "--vrrp-version", "2", "--vrid", "51", "--interface", "eth0", "--address",
            $"{Vip}/24", "--priority", "node2=20", "--priority", "node3=10", "--notify-script", $"sh -c 'echo $2 >>{calls}',user=root",
            .. setting.Length > 0 ? ["--macvlan"] : Array.Empty<string>(), "front"]);
        AwaitWaiting(bed.First);
        VipBed.AwaitState(bed.Second, setting.Length > 0 ? "refused" : "backup");
        Assert.True(VipBed.Has(bed.First));

        // keepalived's own backup takes over, and the node on that host must leave its address alone.
        using var monitor = BackgroundProcess.InHost("ip", "-n", bed.Second.Netns, "monitor", "address");
        master.Dispose();
        AwaitWaiting(bed.Second);
        Wait.Until("the first node hears keepalived", () => VipBed.Explain(bed.First)?["peers"]?.AsArray().Count > 0);
        bed.AwaitOwner(bed.Second);
        Assert.DoesNotContain("Deleted", monitor.End("TERM"), StringComparison.Ordinal);
        Assert.All(File.ReadAllLines(calls), state => Assert.Equal("BACKUP", state));

        backup.Dispose();
        bed.AwaitOwner(bed.First);
        VipBed.AwaitState(bed.Second, "backup");
        Assert.Equal(0, Commands.In(bed.Cluster.Outside, "ping", "-c", "1", "-W", "2", Vip).Code);

        static void AwaitWaiting(ClusterNode node) => Wait.Until($"{node.Name} waits for keepalived",
            () => $"{VipBed.Explain(node)?["reason"]}".Contains("once keepalived has", StringComparison.Ordinal), seen: () => node.Log);

        string Instance(int priority) => $$"""
            vrrp_instance front {
              interface eth0
              virtual_router_id 51
              priority {{priority}}
              {{setting}}
              virtual_ipaddress {
                {{Vip}}/24
              }
            }
            """;
    }

    [Fact]
    public void An_address_that_another_program_added_while_the_daemon_was_down_stays()
    {
        using var bed = new VipBed();
        bed.Create("vrrp");
        bed.AwaitOwner(bed.First);
        VipBed.AwaitState(bed.Second, "backup");
        bed.Second.Stop();
        VipBed.Ip(bed.Second, "addr", "add", $"{Vip}/24", "dev", "eth0");

        bed.Second.Start();

        VipBed.AwaitState(bed.Second, "refused");
        bed.Manager.Cli("vip", "rm", "front");
        bed.AwaitOwner(bed.Second);
        Wait.Until("the node has forgotten the floating VIP",
            () => !File.ReadAllText($"{bed.Second.State}/floating-vips.json").Contains(Vip, StringComparison.Ordinal));
        Assert.True(VipBed.Has(bed.Second));
    }

    [Theory]
    [InlineData("203.0.113.2", "203.0.113.3", "203.0.113.100/24", "2")]
    [InlineData("203.0.113.12", "203.0.113.3", "203.0.113.100/24", "2")]
    [InlineData("2001:db8:9::2", "2001:db8:9::3", "2001:db8:9::100/64", "3")]
    public void A_node_hears_keepaliveds_unicast_from_another_nodes_second_interface(string source, string peer, string vip, string version)
    {
        using var bed = new VipBed();
        VipBed.Ip(bed.First, "link", "add", "lan1", "up", "type", "veth", "peer", "name", "lan1", "netns", bed.Second.Netns);
        VipBed.Ip(bed.Second, "link", "set", "lan1", "up");
        VipBed.Ip(bed.First, "addr", "add", "203.0.113.2/24", "dev", "lan1");
        VipBed.Ip(bed.Second, "addr", "add", "203.0.113.3/24", "dev", "lan1");
        VipBed.Ip(bed.First, "addr", "add", "203.0.113.12/24", "dev", "lan1");
        VipBed.Ip(bed.First, "addr", "add", "2001:db8:9::2/64", "dev", "lan1", "nodad");
        VipBed.Ip(bed.Second, "addr", "add", "2001:db8:9::3/64", "dev", "lan1", "nodad");
        using var master = new Keepalived($"/run/netns/{bed.First.Netns}", $$"""
            vrrp_instance front {
              interface lan1
              virtual_router_id 51
              unicast_src_ip {{source}}
              unicast_peer {
                {{peer}}
              }
              virtual_ipaddress {
                {{vip}}
              }
            }
            """);
        bed.AwaitOwner(bed.First, vip.Split('/')[0]);

        bed.Manager.Cli("vip", "create", "--mode", "vrrp", "--vrrp-version", version, "--unicast", "--vrid", "51", "--interface", "lan1",
            "--address", vip, "--priority", "node2=20", "--priority", "node3=10", "front");

        Wait.Until("the node has followed keepalived for longer than its timeout",
            () => VipBed.Explain(bed.Second) is { } seen && (double?)seen["secondsInState"] > 5 && $"{seen["holder"]}" == "node2");
        Assert.DoesNotContain("-> Active", bed.Second.Log, StringComparison.Ordinal);
    }
}
