using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Tunnels;
using static OverlayNet.TestHarness.Managers.Recovery;

namespace OverlayNet.ClusterTests.Federation;

public sealed class NatTests
{
    [Fact]
    public void Two_sites_behind_one_to_one_NAT_without_hairpinning_are_peered_and_encrypt_within_themselves()
    {
        using var cluster = Cluster.Lay(4);
        var (east, west) = (cluster.Nodes.Take(2).ToList(), cluster.Nodes.Skip(2).ToList());
        Sites.Cut(east, west);
        // The outside host is both sites' NAT. It translates only between the sites.
        Hosts.Sh(cluster.Outside,
            "sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.eth0.send_redirects=0");
        foreach (var (site, other) in new[] { (east, west), (west, east) })
        {
            foreach (var node in site)
            {
                Commands.In(cluster.Outside, "nft", "table ip box { chain pre { type nat hook prerouting priority -100; " +
                    $"ip saddr {{ {other[0].Address}, {other[1].Address} }} ip daddr {Public(node)} dnat to {node.Address}; }}; " +
                    $"chain post {{ type nat hook postrouting priority 100; ip saddr {node.Address} snat to {Public(node)}; }}; }}")
                    .Succeeded();
                node.Configure(EncryptedCluster.Userspace, $"tunnel.address: {Public(node)}");
                node.Start();
            }
            site[0].Cli("init", "--dc", site == east ? "east" : "west");
            site[1].Cli("join", "--token", Token(site[0]), site[0].Address);
            EncryptedCluster.UntilKeys(site[0]);
            site[0].Cli("network", "create", "--encrypted", "--subnet", "10.10.0.0/24", "app");
            site[0].Cli("service", "create", "--network", "app", "--port", "80", "web");
            cluster.AddBackend($"web-{site[1].Name}", site[1], "app", "web");
        }
        var client = cluster.Attach("client", east[0], "app");
        UntilAnswered(client, "web");

        east[0].Cli(west[0].Cli("peer", "token", "create", "--name", "east").Text.Split("overlaynet ")[1].Split(' '));
        west[0].Cli("service", "export", "--to", "east", "web");
        east[0].Cli("service", "import", "west:app/web");

        using var far = Traffic(client, "web-west");
        using var near = Traffic(client, "web");
        Array.ForEach([east[0], west[0]], manager => manager.Cli("tunnel", "rotate", "--all"));
        Array.ForEach([far, near], AssertUninterrupted);
    }

    private static string Public(ClusterNode node) => $"198.51.100.{Cluster.Number(100 + node.Index)}";
}
