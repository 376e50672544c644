using OverlayNet.TestHarness;
using static OverlayNet.TestHarness.HostJob;
using static OverlayNet.TestHarness.Hosts;

namespace OverlayNet.ClusterTests.Platforms;

/// <summary>Hosts whose routes are more than one LAN and a default gateway.</summary>
public sealed class RoutedHostTests
{
    private const string AddVpn = "ip link add vpn0 type veth peer name vpn1; ip link set vpn0 up; ip link set vpn1 up";

    [Fact]
    public void Managers_work_with_their_addresses_on_loopback_and_multipath_routes()
    {
        using var cluster = Cluster.Lay(2);
        foreach (var node in cluster.Nodes)
        {
            var (own, other) = (node.Index, 3 - node.Index);
            Sh(node.Netns, $"ip address add 203.0.113.{own}/32 dev lo; ip address add 192.0.2.1{own}/24 dev eth0; " +
                $"ip route add 203.0.113.{other} nexthop via 192.0.2.{other} nexthop via 192.0.2.1{other}; " +
                "ip link set eth0 mtu 1480; sysctl -qw net.ipv4.conf.all.rp_filter=1");
            Sh(cluster.Outside, $"ip route add 203.0.113.{own} via {node.Address}");
            SetAddress(node, $"address: 203.0.113.{own}");
            node.Start();
        }
        cluster.Nodes[0].Cli("init");
        cluster.Nodes[1].Cli("join", "--token", cluster.Nodes[0].Cli("token", "show", "--quiet", "manager").Text, "203.0.113.1");
        using var job = new HostJob(cluster);

        Assert.Equal([1430, 1430], job.Backends.Select(MtuOf));
        job.AssertIPv4Works(node => $"203.0.113.{node.Index}");
        job.AssertHealthy();
        cluster.Nodes[0].Cli("trace", "web1", "web2:80");
    }

    [Fact]
    public void A_new_member_names_its_address_and_a_worker_without_its_VPN_gives_the_remedy()
    {
        using var cluster = Cluster.Lay(2);
        var (manager, worker) = (cluster.Nodes[0], cluster.Nodes[1]);
        Sh(worker.Netns, $"{AddVpn}; ip address add 10.8.0.2/24 dev vpn0");
        Sh(manager.Netns, $"ip route add 10.8.0.2 via {worker.Address}");
        foreach (var node in cluster.Nodes)
        {
            SetAddress(node);
            node.Start();
        }

        var init = manager.Cli("init");
        var join = worker.Cli("join", "--token", manager.Cli("token", "show", "--quiet", "worker").Text, "--address", "10.8.0.2",
            manager.Address);

        Assert.Contains($"uses the address {manager.Address} on eth0. This host also has {manager.Address6};", init.Output);
        Assert.Contains($"warning: {manager.Address} is a public address", init.Error);
        Assert.Contains($"uses the address 10.8.0.2 on vpn0. This host also has {worker.Address}", join.Output);
        Assert.DoesNotContain("public", join.Error);

        Wait.Until("the interface is saved", () => File.Exists($"{worker.State}/identity/interface.json"));
        worker.Kill();
        Sh(worker.Netns, "ip link delete vpn0");
        worker.Start();
        Assert.All(["status", "doctor"], command => Assert.Contains("set node.address", worker.TryCli(command).Output));
        worker.Stop();
        File.AppendAllText($"{worker.Directory}/config.yaml", $"node.address: {worker.Address}\n");
        worker.Start();
        Wait.Until("the remedy moves the node",
            () => (string?)manager.CliJson("node", "inspect", worker.Name)[0]!["address"] == worker.Address, TimeSpan.FromSeconds(90));
    }

    [Fact]
    public void Summary_routes_block_no_network_but_specific_ones_do()
    {
        using var cluster = Cluster.Lay(2);
        var manager = cluster.Nodes[0];
        Sh(cluster.Nodes[1].Netns, $"{AddVpn}; ip route add 0.0.0.0/1 via 192.0.2.254; ip route add 128.0.0.0/1 via 192.0.2.254; " +
            "for to in 10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 10.77.0.0/16 fd00::/8 8000::/1; do ip route add $to dev vpn0; done; " +
            "ip address add 100.64.0.2/10 dev vpn1; ip route add 10.78.0.0/24 dev vpn0 table 52; ip rule add priority 5270 table 52");
        Form(cluster);
        using var job = new HostJob(cluster);

        job.AssertIPv4Works();
        job.AssertHealthy();
        Assert.Equal("10.111.255.0/24", (string?)manager.CliJson("network", "create", "automatic")["subnet4"]);
        manager.Cli("network", "create", "--subnet", "192.168.7.0/24", "home");
        Assert.Contains("--allow-overlap", manager.TryCli("network", "create", "--subnet", "10.77.1.0/24", "part").Error);
        manager.Cli("network", "create", "--subnet", "10.77.1.0/24", "--allow-overlap", "part");
        Assert.All(["10.78.0.0/24", "192.0.2.128/25", "100.70.0.0/24"], subnet => Assert.Contains("overlaps the existing route",
            manager.TryCli("network", "create", "--subnet", subnet, "--allow-overlap", "taken").Error));
        Sh(cluster.Nodes[1].Netns, "ip route add 10.10.0.0/24 dev vpn0 table 52");
        Wait.Until("doctor names a later route", () => cluster.Nodes[1].TryCli("doctor").Output.Contains("route 10.10.0.0/24 on vpn0"));
    }

    [Theory]
    [InlineData("priority 5270 table 52", "default")]
    [InlineData("priority 5270 table 52", "10.10.0.0/16")]
    [InlineData("priority 2500 to 10.0.0.0/8 table 52", "default")]
    [InlineData("not fwmark 51820 table 52", "default")]
    public void A_VPN_that_takes_all_traffic_does_not_take_that_of_containers(string rule, string route)
    {
        using var cluster = Cluster.Start(2);
        using var job = new HostJob(cluster);
        var host = cluster.Nodes[1].Netns;
        var before = Sh(host, "ip rule");

        Sh(host, $"{AddVpn}; ip route add {route} dev vpn0 table 52; ip route add throw 192.0.2.0/24 table 52; " +
            $"ip route add throw {Cluster.OutsideAddress} table 52; ip rule add {rule}");

        Wait.Until("our rules come first", () => Sh(host, "ip rule").Contains("169.254.64.0/18"));
        job.AssertIPv4Works();
        job.AssertHealthy();
        Sh(host, $"ip rule delete {rule}; ip link delete vpn0");
        Wait.Until("our rules are as before", () => Sh(host, "ip rule") == before, seen: () => Sh(host, "ip rule"));
    }

    [Fact]
    public void The_rules_of_wg_quick_ahead_of_all_others_take_neither_host_clients_nor_replies()
    {
        using var cluster = Cluster.Start(2);
        using var job = new HostJob(cluster);
        var node = cluster.Nodes[1];

        Sh(node.Netns, $"{AddVpn}; ip route add 10.0.0.0/8 via 192.0.2.254; ip route add default dev vpn0 table 51820; " +
            "ip rule add priority 89 not fwmark 51820 table 51820; ip rule add priority 88 table main suppress_prefixlength 0");

        Wait.Until("our rules come first", () => Sh(node.Netns, "ip rule list priority 86").Contains("fwmark"));
        Sh(node.Netns, $"ping -c 1 -W 5 {job.Backends[0].Address}");
        Assert.StartsWith("web", Sh(cluster.Outside, $"curl -sm 5 --interface {Cluster.OutsideAddress} {node.Address}:8080"));
    }
}
