using System.Net;
using System.Text.Json.Nodes;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Balancing;
using static OverlayNet.TestHarness.Balancing.ServiceCluster;

namespace OverlayNet.ClusterTests.Vip;

/// <summary>With <c>--keep-client-address</c>, a backend sees an outside client's address whichever node the client enters by.</summary>
public sealed class ClientAddressTests : IDisposable
{
    private const string Far4 = "198.51.100.1", Far6 = "2001:db8:51::1";
    private readonly ServiceCluster _lab = new(nodes: 3, "tunnel.userspace: true");

    private string Outside => _lab.Cluster.Outside;

    private ClusterNode Three => _lab.Cluster.Nodes[2];

    public void Dispose() => _lab.Dispose();

    [Theory]
    [InlineData("app")]
    [InlineData("secret")]
    public void Published_ports_and_floating_VIP_ports_keep_the_address(string network)
    {
        _lab.Do("network create --encrypted --subnet 10.66.0.0/24 --subnet6 fd00:66::/64 secret");
        _lab.Do($"service create --network {network} --keep-client-address --port 8080:80 --port 8080:80/udp " +
            "--port 9000-9001:80-81 --port 9000-9001:80-81/udp web");
        _lab.Do($"service create --network {network} --port 8081:80 plain");
        _lab.Do("vip create --address 192.0.2.100/24 --address 2001:db8:2::100/64 --interface eth0 --vrid 65 --priority node1=100 " +
            "--service web --port 443:80 --port 443:80/udp front");
        _lab.Backend("web1", _lab.Two, "web", "80 81", network: network);
        _lab.Backend("plain1", _lab.Two, "plain", network: network);
        string[] targets = ["192.0.2.1:8080", "192.0.2.2:8080", "192.0.2.3:9001", "192.0.2.100:443",
            "[2001:db8:2::1]:8080", "[2001:db8:2::3]:9001", "[2001:db8:2::100]:443"];
        Array.ForEach(targets, to => _lab.Reaches(Outside, to, "web1"));
        _lab.Reaches(Outside, "192.0.2.1:8081", "plain1");

        Assert.All(targets, to => Assert.Equal(to[0] == '[' ? (Far6, Far6) : (Far4, Far4), (Seen(to), Seen(to, udp: true))));
        Assert.Equal("192.0.2.3", _lab.Ask(Three.Netns, "192.0.2.1:8080")[1]);
        Assert.Equal("192.0.2.2", _lab.Ask(_lab.Two.Netns, "192.0.2.1:8080")[1]);
        AssertOfNode(_lab.Ask(_lab.One.Netns, "127.0.0.1:8080")[1]);
        AssertOfNode(Seen("192.0.2.1:8081"));
        Assert.DoesNotContain("client's address", _lab.Two.TryCli("doctor", "--only", "services").Output, StringComparison.Ordinal);
    }

    [Fact]
    public void Connections_survive_switching_and_the_address_is_kept_without_daemons()
    {
        const string port = "192.0.2.1:8080";
        _lab.Do("service create --network app --port 8080:80 --port 8080:80/udp web");
        _lab.Backend("web1", _lab.Two, "web");
        _lab.Reaches(Outside, port, "web1");
        var masqueraded = _lab.Open(Outside, port, from: $"{Far4}:0");
        // The backend's node needs no daemon for the change.
        _lab.Two.Kill();

        _lab.Do("service update --keep-client-address web");

        Wait.Until("the address is kept", () => Seen(port) == Far4);
        var (kept, flow) = (_lab.Open(Outside, port, from: $"{Far4}:0"), _lab.Open(Outside, port, udp: true, from: $"{Far4}:0"));
        Assert.Equal((Far4, Far4), (Ask(kept)[1], Ask(flow)[1]));
        AssertOfNode(Ask(masqueraded)[1]);
        _lab.One.Kill();
        Assert.Equal(Far4, Seen(port));
        _lab.One.Start();
        _lab.Two.Start();

        _lab.Do("service update --keep-client-address=false web");

        Wait.Until("the address is masqueraded", () => Seen(port) is not ("" or Far4));
        _lab.Cluster.Nodes.ToList().ForEach(node => node.TryCli("doctor", "--fix", "--only", "links"));
        Assert.Equal((Far4, Far4), (Ask(kept)[1], Ask(flow)[1]));
        AssertOfNode(Ask(masqueraded)[1]);
        Assert.DoesNotContain("client-address", _lab.One.KernelDump(), StringComparison.Ordinal);
    }

    [Fact]
    public void One_source_port_works_towards_all_nodes_at_once()
    {
        _lab.Do("service create --network app --keep-client-address --port 8080:80 --port 8080:80/udp web");
        _lab.Backend("web1", _lab.Two, "web");
        var targets = _lab.Cluster.Nodes.Select(node => $"{node.Address}:8080").ToList();
        targets.ForEach(to => _lab.Reaches(Outside, to, "web1"));

        var sockets = targets.SelectMany(_ => (bool[])[false, true], (to, udp) => _lab.Open(Outside, to, udp, $"{Far4}:20000")).ToList();

        Assert.All(sockets.Concat(sockets), socket => Assert.Equal(["web1", Far4, "80"], Ask(socket)));
    }

    [Fact]
    public void What_cannot_see_the_address_is_still_served_and_named()
    {
        const string port = "192.0.2.1:8080";
        _lab.Do("network create --subnet 10.66.0.0/24 other");
        _lab.Do("service create --network app --keep-client-address --port 8080:80 --port 8080:80/udp web");
        var backend = _lab.Cluster.Attach("web1", _lab.Two, "other");
        backend.Attach("app", "web", "--interface", "eth1");
        Serve(backend);
        _lab.Reaches(Outside, port, "web1");

        Assert.Equal(Far4, Seen(port));
        AssertOfNode(Seen(port, udp: true));
        Assert.Contains("web1 sees a node's address for UDP", Doctor(), StringComparison.Ordinal);
        Assert.EndsWith("checks: web1", (string?)Assert.Single(NotKept()), StringComparison.Ordinal);

        _lab.Do("service update --backend-add 198.51.100.1:81 web");

        Assert.Contains("198.51.100.1", (string?)NotKept()[0], StringComparison.Ordinal);
        Wait.Until("doctor names it", () => Doctor().Contains("backends outside this cluster's networks", StringComparison.Ordinal));

        string Doctor() => _lab.Two.TryCli("doctor", "--only", "services").Output;

        JsonArray NotKept() => JsonNode.Parse(_lab.Do("service inspect web"))![0]!["clientAddressNotKept"]!.AsArray();
    }

    [Fact]
    public void Trace_follows_a_published_port_to_the_backend_and_shows_the_source()
    {
        _lab.Do("service create --network app --port 8080:80 web");
        var backend = _lab.Backend("web1", _lab.Two, "web");
        _lab.Cluster.Attach("client", Three, "app");
        _lab.Reaches(Three.Netns, "192.0.2.1:8080", "web1");
        AssertOfNode((string)Trace()["probe"]!["sourceAtBackend"]!);

        _lab.Do("service update --keep-client-address web");

        var probe = Trace()["probe"]!;
        Assert.Equal(("web1", Three.Address), ((string?)probe["backend"], (string?)probe["sourceAtBackend"]));
        Commands.AsRootIn(backend.Netns, "nft",
            "table ip own { chain out { type filter hook output priority 0; ip daddr 192.0.2.3 drop; }; }").Succeeded();
        var loss = Trace()["hops"]!.AsArray().Select(hop => hop!["loss"]).OfType<JsonNode>().Single();
        Assert.Equal(("node2", "web1"), ((string?)loss["node"], (string?)loss["container"]));

        JsonNode Trace() => JsonNode.Parse(Three.TryCli("trace", "--json", "--send", "", "client", "192.0.2.1:8080").Output)!["paths"]![0]!;
    }

    [Fact]
    public void With_the_policy_local_a_floating_VIP_uses_other_nodes_only_while_the_holder_has_no_backend()
    {
        const string port = "192.0.2.100:80";
        _lab.Do("service create --network app --publish-policy local --port 80 --drain 1 web");
        _lab.Do("vip create --address 192.0.2.100/24 --interface eth0 --vrid 65 --priority node1=100 --service web --port 80 front");
        _lab.Backend("far", _lab.Two, "web");
        _lab.Reaches(Outside, port, "far");
        var older = _lab.Open(Outside, port);

        _lab.Backend("near", _lab.One, "web");

        _lab.Reaches(Outside, port, "near");
        Assert.All(Enumerable.Range(0, 10), _ => Assert.Equal(["near", OutsideAddress, "80"], _lab.Ask(Outside, port)));
        Assert.Equal("far", Ask(older)[0]);
        _lab.Do("endpoint drain near");
        Assert.Equal("far", _lab.Ask(Outside, port)[0]);
    }

    [Fact]
    public void The_scheduler_in_effect_behind_a_floating_VIP_is_named()
    {
        _lab.Do("service create --network app --port 80 --affinity 60 web");
        _lab.Do("vip create --address 192.0.2.100/24 --interface eth0 --vrid 65 --service web --port 80 front");

        Assert.Contains("wrr (mh for floating VIPs)", _lab.Do("service ls"), StringComparison.Ordinal);
        Assert.Contains("scheduler wrr (mh for floating VIPs)", _lab.One.TryCli("status").Output, StringComparison.Ordinal);
    }

    private static void AssertOfNode(string source) =>
        Assert.True(IPNetwork.Parse("10.64.0.0/14").Contains(IPAddress.Parse(source)), source);

    private string Seen(string to, bool udp = false) => _lab.Ask(Outside, to, udp, to[0] == '[' ? $"[{Far6}]:0" : $"{Far4}:0")[1];
}
