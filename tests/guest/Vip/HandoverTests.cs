using System.Net.Sockets;
using OverlayNet.GuestTests.Framework;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Balancing;
using static OverlayNet.TestHarness.Balancing.ServiceCluster;

namespace OverlayNet.GuestTests.Vip;

/// <summary>Services that IPVS carries, while they change and move between balancers.</summary>
[Trait(GuestKernel.Needs, GuestKernel.Speed)]
public sealed class HandoverTests : IDisposable
{
    private const string Create = "service create --network app --vip 10.65.0.200 --balancer ipvs --drain 1", Web = "10.65.0.200:80";
    private readonly ServiceCluster _lab = new();

    public void Dispose() => _lab.Dispose();

    [Fact]
    public void Tcp_connections_survive_a_change_of_balancer_and_of_ports_and_a_new_VIP_is_warned_of()
    {
        _lab.Do($"{Create} --port 80 web");
        var backend = _lab.Backend("web1", _lab.One, "web");
        string[] clients = [_lab.Cluster.Attach("client", _lab.Two, "app").Netns, backend.Netns, _lab.One.Netns, _lab.Two.Netns];
        List<Socket> held = [];
        foreach (var update in new[] { "--balancer nft", "--balancer ipvs", "--port 81" })
        {
            foreach (var client in clients)
            {
                _lab.Reaches(client, Web, "web1");
                held.Add(_lab.Open(client, Web));
            }
            _lab.Do($"service update {update} web");
            // Beyond the drain time and the next comparison.
            Thread.Sleep(TimeSpan.FromSeconds(5));
            Assert.All(held, connection => Assert.Equal((update, "web1"), (update, Ask(connection)[0])));
        }
        Assert.Equal("", _lab.Ask(clients[0], Web)[0]);
        Assert.Contains("open connections", _lab.One.TryCli("service", "update", "--vip", "10.65.0.201", "web").Error,
            StringComparison.Ordinal);
        var file = $"{_lab.Cluster.Directory}/moved.yaml";
        File.WriteAllText(file, "services: {web: {network: app, vip: 10.65.0.202, balancer: ipvs}}");
        Assert.Contains("open connections", _lab.One.TryCli("apply", "-f", file).Error, StringComparison.Ordinal);
    }

    [Fact]
    public void Prefer_local_moves_new_connections_and_udp_flows_by_family_and_keeps_open_connections()
    {
        _lab.Do($"{Create} --vip6 fd00:65::200 --prefer-local --port 80 --port 80/udp web");
        _lab.Backend("far", _lab.One, "web");
        var client = _lab.Cluster.Attach("client", _lab.Two, "app").Netns;
        _lab.Reaches(client, Web, "far");
        var (held, sender) = (_lab.Open(client, Web), _lab.Open(client, Web, udp: true));
        Follows(sender, "far");

        _lab.Backend("near", _lab.Two, "web", listen: "0.0.0.0");
        Follows(sender, "near");
        _lab.Reaches(client, "[fd00:65::200]:80", "far");
        Assert.All(Enumerable.Range(0, 8), _ => Assert.Equal("near", _lab.Ask(client, Web)[0]));
        Assert.Equal("far", Ask(held)[0]);
    }

    [Fact]
    public void A_backend_that_calls_its_own_service_keeps_its_connections_and_its_address_when_the_service_leaves_IPVS()
    {
        _lab.Do($"{Create} --port 80 web");
        var (caller, _) = (_lab.Backend("web1", _lab.One, "web").Netns, _lab.Backend("web2", _lab.One, "web"));
        _lab.Reaches(caller, Web, "web1");
        _lab.Reaches(caller, Web, "web2");
        var held = Enumerable.Range(0, 8).Select(_ => _lab.Open(caller, Web)).ToDictionary(socket => socket, Ask);
        Assert.Equal(["web1", "web2"], held.Values.Select(answer => answer[0]).Distinct().Order(StringComparer.Ordinal));
        var address = held.Values.First(answer => answer[0] == "web2")[1];

        _lab.Do("service update --balancer nft web");

        Wait.Until("the nft balancer has the service",
            () => Commands.AsRootIn(caller, "nft", "list", "ruleset").Output.Contains("overlaynet-vip", StringComparison.Ordinal));
        Assert.All(held, connection => Assert.Equal(connection.Value, Ask(connection.Key)));
        Assert.Equal([address], Enumerable.Range(0, 40).Select(_ => _lab.Ask(caller, Web)).Where(answer => answer[0] != "web1")
            .Select(answer => answer[1]).Distinct());
    }

    [Fact]
    public void Backends_have_IPVS_rules_only_while_a_node_depends_on_IPVS_or_a_connection_needs_them()
    {
        _lab.Do("service create --network app --vip 10.65.0.200 --drain 1 --port 80 web");
        var backend = _lab.Backend("web1", _lab.One, "web");
        var client = _lab.Cluster.Attach("client", _lab.Two, "app");
        var inner = _lab.Nest(client);
        _lab.Reaches(inner, Web, "web1");
        Assert.False(HasBalancerTable(backend));
        List<Socket> held = [_lab.Open(inner, Web), _lab.Open(client.Netns, Web)];
        var settings = File.ReadAllText($"{_lab.Two.Directory}/config.yaml");

        Restart("vip.balancer: ipvs\n");
        Wait.Until("IPVS has the service", () => (string?)_lab.Two.Status()["services"]!.AsArray()
            .SingleOrDefault()?["balancer"] == "ipvs" && HasBalancerTable(backend));
        Wait.Until("IPVS delivers the client's address", () => _lab.Ask(inner, Web)[1] == client.Address);
        held.AddRange(_lab.Open(inner, Web), _lab.Open(client.Netns, Web));
        Restart("");

        Wait.Until("the backend's NAT entries have expired", () => !Commands.AsRootIn(backend.Netns, "nft", "list", "ruleset").Output
            .Contains("10.65.0.200", StringComparison.Ordinal), TimeSpan.FromMinutes(2));
        Assert.All(held, connection => Assert.Equal("web1", Ask(connection)[0]));
        Assert.Equal("web1", _lab.Ask(inner, Web)[0]);
        held.ForEach(connection => connection.Dispose());
        Wait.Until("the backend has no rules", () => !HasBalancerTable(backend));

        void Restart(string setting)
        {
            _lab.Two.Stop();
            File.WriteAllText($"{_lab.Two.Directory}/config.yaml", settings + setting);
            _lab.Two.Start();
        }
    }
}
