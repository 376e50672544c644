using OverlayNet.TestHarness;
using static OverlayNet.TestHarness.Hosts;

namespace OverlayNet.ClusterTests.Firewall;

/// <summary>VXLAN is accepted only from the kernels of current members, at the node's cluster address.</summary>
public sealed class VxlanSourceTests
{
    private const int Vault = 11;

    [Theory]
    [InlineData(4)]
    [InlineData(6)]
    public void Nobody_but_a_member_gets_a_packet_into_a_network(int family)
    {
        using var cluster = Cluster.Lay(2, family, HostProfile.PublicNic);
        var (node, other) = (cluster.Nodes[0], cluster.Nodes[1]);
        var (own, member, second) = family == 4
            ? (node.Address, other.Address, "203.0.113.1")
            : (node.Address6, other.Address6, "2001:db8:113::1");
        node.Start();
        node.Cli("init");
        node.CreateNetwork("front", 10);
        node.CreateNetwork("vault", Vault, "--internal");
        var target = cluster.Attach("target", node, "vault");
        using var reach = new Reach().Listen(target.Netns);
        cluster.RouteNeighboursThrough(node);
        Probe From(string name, string netns, string source = "", string? to = null) =>
            Probe.Vxlan(name, netns, to ?? own, Vault, target, source);
        reach.AssertOnly([], From("not yet a member", other.Netns));

        other.Start();
        other.Cli("join", "--token", node.Cli("token", "show", "--quiet", "worker").Text, own);
        // One attempt, right after the join.
        reach.AssertOnly([Probe.To("a new member's container", cluster.Attach("first", other, "vault").Netns, target.Address!)]);

        var (near, far) = (cluster.Attach("near", node, "front"), cluster.Attach("far", other, "front"));
        var bridged = AddMasqueradedContainer(cluster, other);
        Sh(cluster.Outside, "ip route add 224.0.0.0/4 dev eth0");
        Sh(node.Netns, "sysctl -qw net.ipv4.conf.{all,eth1}.rp_filter=0");
        reach.AssertOnly([From("member", other.Netns)],
            From("member to another address", other.Netns, member, second),
            From("neighbour", cluster.Outside),
            From("neighbour by multicast", cluster.Outside, to: family == 4 ? "224.0.0.1" : "ff02::1"),
            From("public", cluster.Public),
            From("public as a member", cluster.Public, member),
            From("container here", near.Netns),
            From("container here as a member", near.Netns, member),
            From("container of a member", far.Netns),
            From("container on a member's bridge", bridged),
            From("container on a member's bridge as that member", bridged, member),
            From("rootless container here", node.Netns) with { Unprivileged = true },
            From("rootless container of a member", other.Netns) with { Unprivileged = true });

        other.Kill();
        node.Cli("node", "rm", "--force", other.Name);
        Wait.Until("the removed node is shut out", () => reach.Arrived(From("removed", other.Netns)).Count == 0);
    }

    [Fact]
    public void Members_are_heard_on_the_link_that_they_are_routed_by_and_containers_reach_other_tunnels()
    {
        using var cluster = Cluster.StartOn(2, HostProfile.PublicNic);
        var (node, other) = (cluster.Nodes[0], cluster.Nodes[1]);
        node.CreateNetwork("app", 10);
        var (here, there) = (cluster.Attach("here", node, "app"), cluster.Attach("there", other, "app"));
        using var reach = new Reach().Listen(here.Netns);
        using var outside = BackgroundProcess.In(cluster.Outside, Tree.Library("reach.py"), "serve", "4789").Says("running");

        Sh(node.Netns, $"ip route add {other.Address} via 203.0.113.2 src {node.Address}");
        Sh(other.Netns, $"ip route add {node.Address} via 203.0.113.1 src {other.Address}");

        reach.AssertOnly([Probe.To("by the second link", there.Netns, here.Address!)]);
        reach.Arrived(new Probe("egress", here.Netns, "from,,192.0.2.254,4789"));
        outside.Says("egress");
    }

    /// <summary>As Docker or podman set one up.</summary>
    private static string AddMasqueradedContainer(Cluster cluster, ClusterNode node)
    {
        var netns = cluster.AddContainer("bridged", node).Netns;
        Sh(node.Netns, $$"""
            ip link add podman0 up type bridge; ip link add v0 master podman0 up type veth peer name eth0 netns {{netns}}
            ip addr add 10.88.0.1/24 dev podman0; ip addr add fd00:88::1/64 dev podman0 nodad
            sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 net.ipv4.conf.{all,podman0}.{accept_local=1,rp_filter=0}
            nft 'table inet podman { chain out { type nat hook postrouting priority 100; iifname podman0 masquerade; }; }'
            """);
        Sh(netns, """
            ip link set eth0 up; ip addr add 10.88.0.2/24 dev eth0; ip addr add fd00:88::2/64 dev eth0 nodad
            ip route add default via 10.88.0.1; ip route add default via fd00:88::1
            """);
        foreach (var address in new[] { "192.0.2.254", "2001:db8:2::fe" })
            Wait.Until($"it reaches {address}", () => Commands.In(netns, "ping", "-c1", "-W1", address).Code == 0);
        return netns;
    }
}
