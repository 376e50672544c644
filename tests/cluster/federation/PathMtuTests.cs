using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Tunnels;
using static OverlayNet.TestHarness.Managers.Recovery;

namespace OverlayNet.ClusterTests.Federation;

/// <summary>A network between the sites that silently drops large packets and all fragments.</summary>
public sealed class PathMtuTests
{
    private const string Echo = """
        import socket
        server = socket.create_server(("::", 88), family=socket.AF_INET6, dualstack_ipv6=True)
        print("running", flush=True)
        while True:
            with server.accept()[0] as client:
                client.sendall(client.makefile("rb").read())
        """;

    private const string Exchange = """
        import socket, sys
        client = socket.create_connection((sys.argv[1], 88), 10)
        client.sendall(bytes(200_000))
        client.shutdown(socket.SHUT_WR)
        assert len(client.makefile("rb").read()) == 200_000
        """;

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Large_transfers_pass_in_both_directions_and_families_and_after_a_restart(bool byGateway)
    {
        using var sites = new Sites(1, 2);
        var (home, other) = (sites[1], sites[2]);
        var vips = Serve(home, other);
        if (byGateway)
        {
            other.Manager.Cli("node", "update", "--label-add", "overlaynet.gateway=true", other.Manager.Name);
            Sites.Cut(home.Nodes, [other.Server.Node], "meta l4proto udp");
            home.UntilWay(other, "gateway");
        }

        Narrow(sites, 1400);
        UntilMtu(1258, home.Manager, other.Server.Node);

        Array.ForEach(vips, vip => home.Client.Exec("python3", "-c", Exchange, vip).Succeeded());
        Eavesdropper.UntilEcho(home.Client, vips[0], 6000);
        Assert.Contains("peer.mtu", home.Manager.TryCli("doctor").Output, StringComparison.Ordinal);
        Assert.Matches(@"peer dc2 +ok +\d+ .*exports 1 services; 2 of 2 nodes reachable; MTU 1258", Status(home.Manager));
        Assert.Contains("packets to 1258 bytes", home.Manager.Cli("events").Output, StringComparison.Ordinal);
        home.Manager.Kill();
        home.Manager.Start();
        Assert.Equal(1258, (int)home.Manager.Get("/v1/peering")[0]!["mtu"]!);
        Array.ForEach(vips, vip => home.Client.Exec("python3", "-c", Exchange, vip).Succeeded());

        Narrow(sites, 1420);
        UntilMtu(1290, home.Manager, other.Server.Node);
        Array.ForEach(vips, vip => Eavesdropper.UntilEcho(home.Client, vip, 6000));
        Assert.DoesNotContain("peer.mtu", home.Manager.TryCli("doctor").Output, StringComparison.Ordinal);
    }

    [Fact]
    public void TCP_needs_only_one_side_to_know_the_MTU_and_no_ICMP_in_the_containers()
    {
        using var sites = new Sites(1, 1);
        var (home, other) = (sites[1], sites[2]);
        var vips = Serve(home, other);
        Wait.Until("the new port answers", () => home.Client.Exec("python3", "-c", Exchange, vips[0]).Code == 0);
        other.Manager.Stop();
        foreach (var container in new[] { home.Client, other.Server })
            Commands.In(container.Netns, "nft", "table inet wall { chain in { type filter hook input priority 0; " +
                "icmp type destination-unreachable drop; icmpv6 type packet-too-big drop; }; }").Succeeded();

        Narrow(sites, 1300);
        UntilMtu(1162, home.Manager);

        Array.ForEach(vips, vip => home.Client.Exec("python3", "-c", Exchange, vip).Succeeded());
    }

    /// <returns>The import's VIPs.</returns>
    private static string[] Serve(Site home, Site other)
    {
        other.Manager.Cli("service", "update", "--port", "80", "--port", "7/udp", "--port", "88", "web");
        other.Server.Start("python3", "-c", Echo).Says("running");
        return [home.Client.Exec("dig", "+short", "web-dc2").Text, home.Client.Exec("dig", "+short", "AAAA", "web-dc2").Text];
    }

    private static void Narrow(Sites sites, int mtu)
    {
        foreach (var (site, other) in new[] { (sites[1], sites[2]), (sites[2], sites[1]) })
        {
            var from = $"ip saddr {{ {string.Join(", ", other.Nodes.Select(node => node.Address))} }} ip protocol udp";
            foreach (var node in site.Nodes)
                Commands.In(node.Netns, "nft", "add table ip wan; delete table ip wan; table ip wan { chain in { " +
                    $"type filter hook prerouting priority -450; {from} ip length > {mtu} drop; " +
                    $"{from} ip frag-off & 0x3fff != 0 drop; }}; }}").Succeeded();
        }
    }

    private static void UntilMtu(int mtu, params ClusterNode[] nodes) => Wait.Until($"the MTU is {mtu}",
        () => nodes.All(node => Metric(node, $"overlaynet_peer_mtu_bytes{{peer=\"{node.Get("/v1/peering")[0]!["name"]}\"}}") == mtu
            && Commands.In(node.NetworkNamespace("app"), "ip", "route").Output.Contains($"mtu {mtu}", StringComparison.Ordinal)),
        Limit, () => Status(nodes[0]));
}
