using OverlayNet.TestHarness;
using static OverlayNet.TestHarness.Hosts;

namespace OverlayNet.ClusterTests.Firewall;

/// <summary>
/// Who reaches whom around one node, before OverlayNet runs there, while it is used and after the node has left. Everybody routes through
/// that node. Only the cells that the operator asked for may change.
/// </summary>
public sealed class ReachabilityTests
{
    private const int App = 10, Vault = 11, Published = 8080;
    private static readonly int[] Families = [4, 6];

    [Fact]
    public void On_a_host_with_a_public_interface() => Compare(HostProfile.PublicNic);

    [Fact]
    public void On_a_host_that_drops_by_default() => Compare(HostProfile.PublicNic, HostProfile.DefaultDrop);

    [Fact]
    public void On_a_Docker_host() => Compare(HostProfile.PublicNic, HostProfile.Docker);

    private static void Compare(params HostProfile[] profiles)
    {
        using var cluster = Cluster.Lay(1, 4, profiles);
        var node = cluster.Nodes[0];
        using var reach = new Reach();
        var (overlay, inner, backend) =
            (cluster.AddContainer("overlay", node), cluster.AddContainer("internal", node), cluster.AddContainer("backend", node));
        var removed = AddRemovedHost(cluster, node);
        cluster.RouteNeighboursThrough(node);
        List<Party> parties =
        [
            new("public", cluster.Public, "203.0.113.254", "2001:db8:113::fe"),
            new("private", cluster.Outside, "192.0.2.254", "2001:db8:2::fe"),
            new("removed", removed.Netns, removed.Address, removed.Address6),
            new("overlay", overlay.Netns, "10.10.0.10", "fd00:10::10"),
            new("internal", inner.Netns, "10.11.0.10", "fd00:11::10"),
        ];
        if (profiles.Contains(HostProfile.Docker))
            parties.Add(AddDockerContainer(cluster, node));
        reach.Listen([node.Netns, backend.Netns, .. parties.Select(party => party.Netns)]);
        var probes = parties.SelectMany(party => Probes(party, parties)).ToList();
        var settings = Settings(node.Netns);

        var before = reach.Arrived(probes);
        Assert.Contains("private>removed/6", before);
        Assert.DoesNotContain("public>private/4", before);

        node.Start();
        node.Cli("init");
        node.CreateNetwork("app", App);
        node.CreateNetwork("vault", Vault, "--internal");
        node.Cli("service", "create", "--network", "app", "--port", $"{Published}:{Probe.Port}", "web");
        overlay.Attach("app", null, "--ip", "10.10.0.10", "--ip6", "fd00:10::10");
        inner.Attach("vault", null, "--ip", "10.11.0.10", "--ip6", "fd00:11::10");
        backend.Attach("app", "web");
        var vxlan = parties.SelectMany(party => new[] { node.Address, "203.0.113.1" }.SelectMany(address => new[]
        {
            Probe.Vxlan($"{party.Name}>vxlan:{address}>overlay", party.Netns, address, App, overlay),
            Probe.Vxlan($"{party.Name}>vxlan:{address}>internal", party.Netns, address, Vault, inner),
        })).ToList();
        removed.Start();
        removed.Cli("join", "--token", node.Cli("token", "show", "--quiet", "worker").Text, node.Address);
        var asMember = Probe.Vxlan("member", removed.Netns, node.Address, Vault, inner);
        reach.Until(asMember);
        removed.Cli("leave");
        removed.Stop();
        Wait.Until("the node has applied the removal", () => reach.Arrived(asMember).Count == 0);
        var dropsByDefault = profiles.Contains(HostProfile.DefaultDrop);
        var needed = node.Cli("firewall", "show", "--format", "nft").Output;
        if (dropsByDefault)
            Sh(node.Netns, $"nft -f - <<'END'\n{needed}END");

        // The host's own ports are as open to a container as they are to its neighbours.
        string[] egress = ["public", "private", "removed", .. dropsByDefault ? [] : new[] { "node-public", "node-private" }];
        var intended = Families.SelectMany(family => egress.Select(target => $"overlay>{target}/{family}").Concat(
            from party in parties
            where party.Name != "internal"
            from target in new[] { "published-public", "published-private" }
            select $"{party.Name}>{target}/{family}"));
        AssertSame([.. before, .. intended], reach.Arrived([.. probes, .. vxlan]));
        Assert.Empty(node.FirewallFindings());

        node.Cli("leave", "--force");
        AssertSame(before, reach.Arrived(probes));
        // The printed rules are the operator's to remove.
        if (dropsByDefault)
            Sh(node.Netns, "nft delete table inet keep_nat");
        Assert.Equal(settings.Split('\n'), Settings(node.Netns).Split('\n').Where(line => !line.Contains("\"OverlayNet: ")));
    }

    private static void AssertSame(List<string> expected, List<string> actual) => Assert.True(expected.ToHashSet().SetEquals(actual),
        $"open: {string.Join(' ', actual.Except(expected))}\nclosed: {string.Join(' ', expected.Except(actual))}");

    private static IEnumerable<Probe> Probes(Party source, List<Party> parties) =>
        from target in parties.Where(party => party != source).Concat(
        [
            new("node-public", "", "203.0.113.1", "2001:db8:113::1"),
            new("node-private", "", "192.0.2.1", "2001:db8:2::1"),
            new("published-public", "", "203.0.113.1", "2001:db8:113::1", Published),
            new("published-private", "", "192.0.2.1", "2001:db8:2::1", Published),
        ])
        from family in Families
        select Probe.To($"{source.Name}>{target.Name}/{family}", source.Netns, family == 4 ? target.Address : target.Address6, target.Port);

    /// <summary>A second host on the private network, without profiles.</summary>
    private static ClusterNode AddRemovedHost(Cluster cluster, ClusterNode router)
    {
        var host = cluster.AddNode();
        Sh(host.Netns, $"ip route replace default via {router.Address}; ip route replace default via {router.Address6}");
        return host;
    }

    private static Party AddDockerContainer(Cluster cluster, ClusterNode node)
    {
        node.Docker("network", "create", "--ipv6", "--subnet", "fd00:d::/64", "-o", "com.docker.network.bridge.name=custom0", "dual");
        // What Docker 27 and later do for IPv6 by themselves.
        Sh(node.Netns, """
            ip6tables -P FORWARD DROP
            ip6tables -A FORWARD -o custom0 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
            ip6tables -A FORWARD -i custom0 -j ACCEPT
            """);
        var (netns, address) = cluster.RunDocker(node, "docker", "--network", "dual", "--ip6", "fd00:d::10");
        Wait.Until("the bridge's addresses are ready", () => Sh(node.Netns, "ip -6 addr show tentative") == "");
        return new Party("docker", netns, address, "fd00:d::10");
    }

    private sealed record Party(string Name, string Netns, string Address, string Address6, int Port = Probe.Port);
}
