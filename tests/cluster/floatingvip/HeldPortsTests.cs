using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>The ports of a floating VIP belong to whoever has put the address on the host.</summary>
public sealed class HeldPortsTests
{
    [Theory]
    [InlineData("vrrp", $"{VipBed.Vip4}/24", VipBed.Vip4)]
    [InlineData("vrrp", $"{VipBed.Vip6}/64", $"[{VipBed.Vip6}]")]
    [InlineData("fenced", $"{VipBed.Vip6}/64", $"[{VipBed.Vip6}]")]
    public void Ports_are_translated_only_while_the_daemon_holds_the_address(string mode, string address, string host)
    {
        using var cluster = Cluster.Start(1);
        var node = cluster.Nodes[0];
        node.Cli("network", "create", "--subnet", "10.10.0.0/24", "--subnet6", "fd00:10::/64", "app");
        node.Cli("service", "create", "--network", "app", "--port", "80", "web");
        cluster.AddBackend("web1", node, "app", "web");
        AddForeignAddress();

        node.Cli("vip", "create", "--mode", mode, "--address", address, "--vrid", "51", "--interface", "eth0", "--priority", "node1=100",
            "--advert", "300", "--service", "web", "--port", "80", "front");
        node.Cli("service", "update", "--port", $"{host}:81:80", "web");

        VipBed.AwaitState(node, "refused");
        Wait.Until("the rules are written", () => Rules().Contains("dport 80 ") && Rules().Contains("dport 81 "), seen: Rules);
        AssertPorts(translated: false);

        VipBed.Ip(node, "addr", "del", address, "dev", "eth0");
        AwaitAddress();
        AssertPorts(translated: true);

        Commands.AsRootIn(node.Netns, "nft", "flush", "ruleset").Succeeded();
        Wait.Until("the table is restored", () => Curl(80) == 0 && Curl(81) == 0, seen: Rules);
        node.Kill();
        node.Start();
        VipBed.AwaitState(node, mode == "vrrp" ? "active" : "holder");
        AwaitAddress();
        AssertPorts(translated: true);

        // Handing back to keepalived. A fenced address stays blocked until the floating VIP is removed.
        if (mode == "fenced")
            return;
        node.Stop();
        AddForeignAddress();
        AssertPorts(translated: false);

        void AddForeignAddress() => VipBed.Ip(node, "addr", "add", address, "dev", "eth0", "nodad");

        void AwaitAddress() => Wait.Until("the daemon has the address", () => VipBed.Has(node, address.Split('/')[0]));

        string Rules() => Commands.AsRootIn(node.Netns, "nft", "list", "ruleset").Succeeded().Output;

        int Curl(int port) => Commands.In(cluster.Outside, "curl", "-sfm", "10", $"http://{host}:{port}/").Code;

        // Nothing listens on the host itself, for which curl exits with 7.
        void AssertPorts(bool translated) => Assert.Equal(translated ? (0, 0) : (7, 7), (Curl(80), Curl(81)));
    }
}
