using OverlayNet.TestHarness;
using static OverlayNet.TestHarness.Hosts;

namespace OverlayNet.ClusterTests.Platforms;

/// <summary>Hosts with the usual hardening sysctls, which every new namespace inherits.</summary>
public sealed class HardenedHostTests : IDisposable
{
    private readonly Cluster _cluster = Cluster.StartOn(2, HostProfile.Hardened);

    public HardenedHostTests()
    {
        Manager.CreateNetwork("app", 10);
        Manager.Cli("service", "create", "--network", "app", "--port", "8080:80", "web");
        // New namespaces copy the settings of the machine's first one, which a test must not change.
        foreach (var node in _cluster.Nodes)
        {
            _cluster.AddBackend($"web{node.Index}", node, "app", "web");
            Sh(node.NetworkNamespace("app"), "sysctl -qw 'net.ipv4.conf.all.arp_filter=1'; cd /proc/sys/net/ipv4/conf; " +
                "for link in br0 node0 up0; do echo 1 >$link/arp_filter; echo 2 >$link/arp_ignore; echo 1 >$link/proxy_arp; done");
        }
    }

    private ClusterNode Manager => _cluster.Nodes[0];

    public void Dispose() => _cluster.Dispose();

    [Fact]
    public void DNS_service_VIPs_published_ports_and_egress_work()
    {
        var client = _cluster.Attach("client", Manager, "app");

        UntilServed(client.Netns, "http://web/");
        UntilServed(_cluster.Outside, $"http://{Manager.Address}:8080/");
        UntilServed(Manager.Netns, "http://127.0.0.1:8080/");
        Wait.Until("egress works", () => client.Exec("ping", "-c", "1", "-W", "1", Cluster.OutsideAddress).Code == 0);
    }

    [Theory]
    [InlineData("--macvlan")]
    [InlineData("--macvlan=false")]
    public void A_floating_VIP_answers_also_after_udev_has_rewritten_its_links(string macvlan)
    {
        const string filters = "sysctl -n net.ipv4.conf.all.arp_filter net.ipv4.conf.eth0.arp_filter | xargs";
        Manager.Cli("vip", "create", "--address", "192.0.2.100/24", "--vrid", "7", "--interface", "eth0", "--priority", "node1=200",
            "--service", "web", "--port", "80", macvlan, "front");
        UntilServed(_cluster.Outside, "http://192.0.2.100/");

        Sh(Manager.Netns, "for link in /proc/sys/net/ipv4/conf/*; do echo 1 >$link/rp_filter; echo 1 >$link/arp_filter; done");
        Sh(_cluster.Outside, "ip neigh flush all");
        UntilServed(_cluster.Outside, "http://192.0.2.100/");

        Manager.Cli("vip", "rm", "front");
        Wait.Until("the host has its settings back", () => Sh(Manager.Netns, filters).Trim() == "1 1");
    }

    private static void UntilServed(string netns, string url) => Health.ReachabilityTests.UntilServedBy(netns, url, "web1 web2");
}
