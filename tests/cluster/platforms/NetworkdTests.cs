using OverlayNet.TestHarness;
using static OverlayNet.TestHarness.Hosts;

namespace OverlayNet.ClusterTests.Platforms;

/// <summary>systemd-networkd deletes the rules, routes and addresses that it does not know whenever it starts.</summary>
public sealed class NetworkdTests
{
    [Fact]
    public void A_restart_removes_nothing_that_containers_need_even_while_the_daemon_is_stopped()
    {
        using var cluster = StartCluster(HostProfile.PublicNic);
        var node = cluster.Nodes[1];
        using var job = new HostJob(cluster);
        const string ours = "ip rule; ip -6 rule; ip route show table all | grep 'table [0-9]'";
        var before = Sh(node.Netns, ours);
        Assert.Contains("fwmark", before);
        node.Stop();

        using var networkd = StartNetworkd(node);

        Assert.Equal(before, Sh(node.Netns, ours));
        Sh(node.Netns, $"ping -c 1 -W 5 {job.Backends[0].Address}; ping -c 1 -W 5 {job.Backends[0].Address6}");
    }

    [Fact]
    public void A_floating_VIP_keeps_its_holder_connections_routes_and_rules()
    {
        using var cluster = StartCluster();
        var node = cluster.Nodes[1];
        using var job = new HostJob(cluster);
        cluster.Nodes[0].Cli("vip", "create", "--address", "192.0.2.100/24", "--vrid", "52", "--interface", "eth0",
            "--priority", "node2=100", "--route", "198.18.0.0/24,via=192.0.2.254", "--rule", "from:192.0.2.100/32,table=7", "front");
        using var connection = EchoConnection.Open(cluster.Outside, "192.0.2.100", 8081);

        using var networkd = StartNetworkd(node);

        connection.AssertAlive();
        Wait.Until("the route and the rule are there",
            () => Sh(node.Netns, "ip route; ip rule") is var all && all.Contains("198.18.0.0/24") && all.Contains("lookup 7"));
        job.AssertIPv4Works();
        job.AssertHealthy();
    }

    private static Cluster StartCluster(params HostProfile[] profiles)
    {
        var cluster = Cluster.Lay(2, 4, profiles);
        Sh(cluster.Nodes[1].Netns, "ip address flush dev eth0 scope global");
        StartNetworkd(cluster.Nodes[1]).Dispose();
        HostJob.Form(cluster);
        return cluster;
    }

    /// <summary>Without systemd and its bus. It needs udev's records, or it configures links before it has read their state.</summary>
    private static BackgroundProcess StartNetworkd(ClusterNode node)
    {
        Sh(node.Netns, "ip rule add from 198.18.9.9 table 9; ip route add 198.18.9.9 dev eth0");
        var networkd = BackgroundProcess.In(node.Netns, "unshare", "--mount", "--propagation", "private", "sh", "-ec", $"""
            mount -t tmpfs none /run
            mkdir -p /run/systemd/network /run/udev/data
            for index in $(cat /sys/class/net/*/ifindex); do printf 'I:1\nE:ID_NET_DRIVER=veth\n' >/run/udev/data/n$index; done
            cd /run/systemd/network
            printf '[Match]\nName=eth0\n[Network]\nAddress={node.Address6}/64\nIPv6AcceptRA=no\n' >00-a.network
            printf 'KeepConfiguration=no\n[Route]\nGateway=192.0.2.254\nMetric=200\n' >>00-a.network
            # Without Broadcast=, systemd 252 takes its own address for a foreign one, and the kernel drops all routes with it.
            printf '[Address]\nAddress={node.Address}/24\nBroadcast=192.0.2.255\n' >>00-a.network
            printf '[Match]\nName=lo\n[Network]\nAddress=198.18.8.8/32\nKeepConfiguration=no\n' >00-b.network
            cp {Tree.Root}/tools/packaging/*.network .
            printf '[Match]\nName=!eth1\n[Network]\nKeepConfiguration=no\n' >50-all.network
            exec /lib/systemd/systemd-networkd
            """);
        Wait.Until("networkd has removed what it does not know",
            () => Sh(node.Netns, "ip rule; ip route") is var all && !all.Contains("198.18.9.9") && all.Contains("static metric 200"),
            seen: () => networkd.Output + Sh(node.Netns, "ip rule; ip route"));
        return networkd;
    }
}
