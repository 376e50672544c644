using OverlayNet.TestHarness;
using static OverlayNet.TestHarness.HostJob;
using static OverlayNet.TestHarness.Hosts;

namespace OverlayNet.ClusterTests.Platforms;

/// <summary>Cloud machines with a private address, whose provider translates a public one and does not hairpin.</summary>
public sealed class OneToOneNatTests
{
    [Theory]
    [InlineData("--encrypted=false")]
    [InlineData("--encrypted")]
    public void Managers_behind_NAT_form_a_cluster_and_restart(string encryption)
    {
        using var cluster = Cluster.Lay(2);
        foreach (var node in cluster.Nodes)
        {
            PutBehindNat(cluster, node);
            node.Configure("tunnel:", "  userspace: true");
            node.Start();
        }
        var (first, second) = (cluster.Nodes[0], cluster.Nodes[1]);
        Assert.Contains("--advertise-address", first.TryCli("init", "--address", first.Address).Error);
        Assert.Equal(2, first.TryCli("init", "--advertise-address", "2001:db8::1").Code);
        first.Cli("init", "--advertise-address", first.Address);
        string[] join = ["join", "--if-needed", "--token", first.Cli("token", "show", "--quiet", "manager").Text, first.Address];
        using (BackgroundProcess.In(first.Netns, "socat", "-d", "-d", "TCP4-LISTEN:7380,bind=172.31.0.2", "/dev/null").Says("listening"))
            Assert.Contains("7380", second.TryCli([.. join, "--advertise-address", second.Address]).Error);
        Assert.DoesNotContain("NAT", second.Cli([.. join, "--advertise-address", second.Address]).Error);
        using var job = new HostJob(cluster, encryption);

        second.Kill();
        second.Start();

        job.AssertIPv4Works();
        job.AssertIPv6WorksBetweenContainers();
        job.AssertHealthy();
        second.Cli("network", "create", "written-here");
        second.Cli("trace", "web2", "web1:80");
        Assert.Contains("nothing changed", second.Cli([.. join, "--advertise-address", second.Address]).Output);
        Assert.Equal(2, second.TryCli([.. join, "--advertise-address", "192.0.2.99"]).Code);
    }

    [Fact]
    public void A_worker_that_advertises_its_private_address_is_warned_and_repaired_by_the_setting()
    {
        using var cluster = Cluster.Lay(2);
        var (manager, worker) = (cluster.Nodes[0], cluster.Nodes[1]);
        PutBehindNat(cluster, worker);
        manager.Start();
        worker.Start();
        manager.Cli("init");

        var joined = worker.Cli("join", "--token", manager.Cli("token", "show", "--quiet", "worker").Text, manager.Address);

        Assert.Contains($"node.advertiseAddress: {worker.Address}", joined.Error);
        Assert.Contains("host.nat", worker.TryCli("doctor", "--quick").Output);
        worker.Stop();
        SetAddress(worker, $"advertiseAddress: {worker.Address}");
        worker.Start();
        Wait.Until("the node has both addresses", () => manager.Cli("node", "inspect", "node2").Output.Contains("localAddress"));
        using var job = new HostJob(cluster);
        job.AssertIPv4Works();
        job.AssertHealthy();
        Assert.DoesNotContain("host.nat", worker.Cli("doctor", "--quick").Output);
    }

    /// <summary>A router takes the node's interface and address. Every node gets the same private address, as in separate VPCs.</summary>
    private static void PutBehindNat(Cluster cluster, ClusterNode node)
    {
        var router = cluster.AddContainer($"nat{node.Index}", node).Netns;
        Sh(node.Netns, $"""
            ip link set eth0 netns {router}
            ip link add eth0 up type veth peer name inside netns {router}
            ip address add 172.31.0.2/24 dev eth0
            ip route add default via 172.31.0.1
            """);
        Sh(router, $$"""
            ip link set eth0 up; ip address add {{node.Address}}/24 dev eth0; ip route add default via 192.0.2.254
            ip link set inside up; ip address add 172.31.0.1/24 dev inside
            sysctl -qw net.ipv4.ip_forward=1
            nft 'table ip provider {
                chain inward { type nat hook prerouting priority -100; iifname eth0 dnat to 172.31.0.2; }
                chain outward { type nat hook postrouting priority 100; oifname eth0 snat to {{node.Address}}; }
            }'
            """);
        SetAddress(node);
    }
}
