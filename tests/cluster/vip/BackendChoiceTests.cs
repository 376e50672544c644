using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Balancing;
using static OverlayNet.TestHarness.Balancing.ServiceCluster;

namespace OverlayNet.ClusterTests.Vip;

/// <summary>Which backends a client gets: by node, and by address family.</summary>
public sealed class BackendChoiceTests : IDisposable
{
    private const string Create = "service create --network app --vip 10.65.0.200 --vip6 fd00:65::200";
    private readonly ServiceCluster _lab = new();

    public void Dispose() => _lab.Dispose();

    [Theory]
    [InlineData("nft")]
    [InlineData("auto")]
    public void Prefer_local_uses_the_nodes_own_backends_and_the_others_when_there_is_none(string balancer)
    {
        _lab.Do($"{Create} --balancer {balancer} --prefer-local --port 8080:80 --port 80/udp web");
        _lab.Backend("far", _lab.One, "web");
        var client = _lab.Cluster.Attach("client", _lab.Two, "app").Netns;
        var sender = _lab.Open(client, "10.65.0.200:80", udp: true);
        (string Netns, string To)[] clients =
            [(client, "10.65.0.200:80"), (_lab.Two.Netns, "10.65.0.200:80"), (_lab.Cluster.Outside, $"{_lab.Two.Address}:8080")];
        AllGet("far");

        _lab.Backend("near", _lab.Two, "web", listen: "0.0.0.0");
        AllGet("near");
        Assert.Equal(OutsideAddress, _lab.Ask(clients[2].Netns, clients[2].To)[1]);
        _lab.Reaches(client, "[fd00:65::200]:80", "far");
        Assert.DoesNotContain("balancer.", Commands.Run("ip", "netns", "exec", _lab.Two.Netns, Path.Combine(Tree.Out, "overlaynet"),
            "--socket", _lab.Two.Socket, "doctor", "--json", "--state", _lab.Two.State).Output, StringComparison.Ordinal);

        _lab.Do("endpoint rm near");
        AllGet("far");

        void AllGet(string server)
        {
            Follows(sender, server);
            foreach (var (netns, to) in clients)
            {
                _lab.Reaches(netns, to, server);
                Assert.All(Enumerable.Range(0, 8), _ => Assert.Equal(server, _lab.Ask(netns, to)[0]));
            }
        }
    }

    [Theory]
    [InlineData("nft")]
    [InlineData("auto")]
    public void With_affinity_a_new_backend_gets_no_known_client_of_the_service_VIP_and_none_moves_between_the_others(string balancer)
    {
        _lab.Do($"{Create} --balancer {balancer} --affinity 600 --port 8080:80 web");
        var (outside, port) = (_lab.Cluster.Outside, $"{_lab.Two.Address}:8080");
        var containers = Enumerable.Range(0, 4).Select(n => _lab.Cluster.Attach($"client{n}", _lab.Two, "app").Netns).ToList();
        var sources = Enumerable.Range(160, 60).Select(n => $"192.0.2.{n}").ToList();
        sources.ForEach(source => Commands.Run("ip", "-n", outside, "addr", "add", $"{source}/24", "dev", "eth0").Succeeded());
        Add("a");
        Add("b");
        var (inside, published) = (Inside(), Published());

        Add("c");
        foreach (var client in containers)
        {
            Assert.Equal("", _lab.Ask(client, "10.65.0.200:81")[0]);
            Commands.In(client, "ping", "-c", "1", "10.65.0.200").Succeeded();
        }
        Assert.DoesNotContain("invalid", Commands.AsRootIn(containers[0], "nft", "list", "ruleset").Succeeded().Output,
            StringComparison.Ordinal);

        Assert.Equal(inside, Inside());
        Assert.All(published.Zip(Published()), pair => Assert.Contains(pair.Second, new[] { pair.First, "c" }));
        Assert.DoesNotContain("", inside.Concat(published));

        List<string> Inside() => containers.ConvertAll(client => _lab.Ask(client, "10.65.0.200:80")[0]);

        List<string> Published() => sources.ConvertAll(source => _lab.Ask(outside, port, from: source)[0]);

        void Add(string name)
        {
            _lab.Backend(name, _lab.One, "web");
            Wait.Until($"{name} has clients", () => Published().Contains(name));
        }
    }

    [Fact]
    public void A_round_robin_name_prefers_local_backends_and_tasks_lists_all()
    {
        _lab.Do("service create --network app --endpoint-mode dnsrr --prefer-local web");
        var (far, near) = (_lab.Backend("far", _lab.One, "web"), _lab.Backend("near", _lab.Two, "web"));
        Wait.Until("tasks has both", () => Resolve(near.Netns, "tasks.web").Split('\n').Length == 2);
        Assert.Equal((near.Address, far.Address), (Resolve(near.Netns, "web"), Resolve(far.Netns, "web")));
    }

    [Theory]
    [InlineData("--health tcp")]
    [InlineData("--balancer nft")]
    public void A_backend_that_listens_on_IPv4_only_gets_no_IPv6_connections_and_no_AAAA_record(string option)
    {
        _lab.Do($"{Create} {option} --port 80 web");
        _lab.Backend("four", _lab.One, "web", listen: "0.0.0.0");
        var client = _lab.Cluster.Attach("client", _lab.Two, "app").Netns;
        _lab.Reaches(client, "10.65.0.200:80", "four");
        Wait.Until("the name has no IPv6 address", () => Resolve(client, "web", "AAAA") == "");
        Assert.Equal(("10.65.0.200", ""), (Resolve(client, "web"), Resolve(client, "tasks.web", "AAAA")));
        Assert.Equal(("", false), (Resolve(client, "four.web", "AAAA"), Resolve(client, "four", "AAAA") == ""));
        Assert.Contains("four: does not listen on its IPv6 address", _lab.Do("service backends web"), StringComparison.Ordinal);

        _lab.Backend("both", _lab.One, "web");
        _lab.Reaches(client, "[fd00:65::200]:80", "both");
        Wait.Until("the name has its IPv6 address", () => Resolve(client, "web", "AAAA") == "fd00:65::200");
        Assert.All(Enumerable.Range(0, 8), _ => Assert.Equal("both", _lab.Ask(client, "[fd00:65::200]:80")[0]));
        _lab.Reaches(client, "10.65.0.200:80", "four");
    }

    [Theory]
    [InlineData("log")]
    [InlineData("--port 80 --all-ports log")]
    public void An_unlisted_udp_server_counts_if_the_service_forwards_every_port(string arguments)
    {
        _lab.Do($"{Create} {arguments}");
        _lab.Cluster.Attach("four", _lab.One, "app", "log").Start("socat", "-u", "UDP4-RECV:5514", "/dev/null");
        Wait.Until("the name has only its IPv4 address", () => (Resolve(_lab.Two.Netns, "log.app.overlay.internal"),
            Resolve(_lab.Two.Netns, "log.app.overlay.internal", "AAAA")) == ("10.65.0.200", ""));
    }

    [Fact]
    public void A_backend_that_listens_on_IPv6_only_is_checked_there()
    {
        _lab.Do($"{Create} --health tcp --port 80 web");
        var backend = _lab.Cluster.Attach("six", _lab.One, "app", "web");
        Serve(backend, listen: backend.Address6!);
        _lab.Reaches(_lab.Two.Netns, "[fd00:65::200]:80", "six");
        Wait.Until("the name has no IPv4 address", () => Resolve(_lab.Two.Netns, "web.app.overlay.internal") == "");
    }
}
