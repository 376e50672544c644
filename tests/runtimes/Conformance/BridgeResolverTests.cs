using OverlayNet.RuntimeTests.Cni;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Conformance;

/// <summary>
/// A container on an overlay network and on a bridge of its host that has a name server. dnsmasq is that server here, as with podman's
/// dnsname plugin; <see cref="Trixie.NetavarkPodmanTests"/> has aardvark-dns.
/// </summary>
public sealed class BridgeResolverTests : IDisposable
{
    private const string Bridge = "10.89.7.1", Bridge6 = "fd89:7::1", Neighbour = "10.89.7.9", Gateway = "10.10.0.1",
        Gateway6 = "fd00:10::1";
    private readonly CniCluster _world = new();
    private readonly BackgroundProcess _upstream;
    private readonly string _vip;

    public BridgeResolverTests()
    {
        _vip = (string)Node.CliJson("service", "inspect", CniCluster.Service)[0]!["vip4"]!;
        _upstream = NameServers.NameServer(_world.Cluster.Outside, Cluster.OutsideAddress, NameServers.PublicAnswer);
        OnHost($"ip link add podman7 up type bridge; ip address add {Bridge}/24 dev podman7; ip address add {Bridge6}/64 dev podman7 nodad");
    }

    private ClusterNode Node => _world.Manager;

    public void Dispose()
    {
        _upstream.Dispose();
        _world.Dispose();
    }

    [Theory]
    [InlineData("netavark")]
    [InlineData("cni")]
    public void Either_name_server_has_the_names_of_both_networks_for_as_long_as_the_container_is_on_both(string runtime)
    {
        using var server = StartBridgeServer();
        var container = _world.AddContainer().Container;
        Workload workload = runtime == "cni" ? new CniWorkload(container, "both") : new NetavarkWorkload(container, "both");
        Connect(container);
        Assert.Null(workload.Attach());
        AssertBothSides(container);
        // Neither may answer with half of the names.
        Assert.All([Bridge6, Gateway6], address => Assert.NotEqual(0, Dig(container, address, "+time=1", "web").Code));

        Node.Kill();
        Node.Start();
        AssertBothSides(container);

        OnHost("ip link delete port");
        Wait.Until("the redirect is gone", () => !HasTables(container));
        Assert.Equal([_vip], Dig(container, Gateway6, "web").Lines);
        Connect(container);
        Wait.Until("the redirect is back", () => HasTables(container));
        AssertBothSides(container);

        workload.Detach();
        Assert.False(HasTables(container));
        Assert.Equal([Neighbour], Dig(container, Bridge, "cache", "web").Lines);
    }

    [Fact]
    public void A_bridge_without_a_name_server_changes_no_answer_and_may_go_while_the_daemon_is_down()
    {
        OnHost("nft 'add table inet closed; add chain inet closed in { type filter hook input priority 0; }; " +
            "add rule inet closed in iifname podman7 drop'");
        var container = _world.AddContainer().Container;
        Connect(container);
        var saved = $"{Node.State}/snapshot.json";
        Wait.Until("the snapshot is saved", () => File.Exists(saved));
        var withoutContainer = File.ReadAllBytes(saved);
        Assert.Null(new NetavarkWorkload(container, "both").Attach());
        string[] answers = [_vip, NameServers.PublicAnswer];
        Assert.Equal(answers, Dig(container, Gateway, "web", "www.example").Lines);

        Node.Kill();
        // As if it was killed before it could save.
        Node.DeleteCachedState();
        File.WriteAllBytes(saved, withoutContainer);
        OnHost("ip link delete port");
        Node.Start();

        Wait.Until("the redirect is gone", () => !HasTables(container));
        Assert.Equal(answers, Dig(container, Gateway, "web", "www.example").Lines);
    }

    [Fact]
    public void On_two_overlay_networks_every_name_server_answers()
    {
        using var server = StartBridgeServer();
        var (container, id) = _world.AddContainer();
        Connect(container);
        CniPlugin.Call("ADD", _world.Config(), id, container.NetnsPath, "eth0").Succeeded();
        CniPlugin.Call("ADD", _world.Config(name: CniCluster.Internal), id, container.NetnsPath, "eth1").Succeeded();

        Assert.All([Bridge, Gateway, "10.20.0.1"], address =>
            Assert.Equal([_vip, Neighbour], Dig(container, address, "web", "cache").Lines));
    }

    [Fact]
    public void With_an_internal_overlay_network_external_names_resolve_only_if_the_bridge_leads_outside()
    {
        var (container, id) = _world.AddContainer();
        Connect(container);
        CniPlugin.Call("ADD", _world.Config(name: CniCluster.Internal), id, container.NetnsPath, "eth0").Succeeded();
        Assert.Empty(Dig(container, "10.20.0.1", "secret.example").Succeeded().Lines);

        container.Exec("ip", "route", "add", "default", "via", Bridge).Succeeded();

        Assert.Equal([NameServers.PublicAnswer], Dig(container, "10.20.0.1", "www.example").Lines);
        Assert.DoesNotContain("secret", _upstream.End("TERM"), StringComparison.Ordinal);
    }

    private static CommandResult Dig(Container container, string server, params string[] query) =>
        container.Exec("dig", [$"@{server}", "+short", "+tries=1", "+time=10", .. query]);

    private static bool HasTables(Container container) =>
        container.Exec("nft", "list", "tables").Succeeded().Output.Contains("overlaynet-bridge-dns", StringComparison.Ordinal);

    /// <summary>The bridge's server forwards to the container's own <c>--dns</c>, and the node has other upstream servers.</summary>
    private void AssertBothSides(Container container)
    {
        foreach (var server in (string[])[Bridge, Gateway])
        {
            Assert.All(["+notcp", "+tcp"], transport =>
                Assert.Equal([_vip, Neighbour, Neighbour, NameServers.PrivateAnswer, NameServers.PublicAnswer],
                Dig(container, server, transport, "web", "cache", "cache.dns.podman", "nobody", "corp.example", "www.example").Lines));
        }
    }

    private BackgroundProcess StartBridgeServer() => BackgroundProcess.InHost("ip", "netns", "exec", Node.Netns, "sh", "-c",
        $"exec {Programs.Require("dnsmasq", "dnsmasq-base")} --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --bind-interfaces " +
        $"--listen-address={Bridge},{Bridge6} --host-record=cache,cache.dns.podman,{Neighbour} --local=/#/ " +
        $"--address=/corp.example/{NameServers.PrivateAnswer} 2>&1").Says("started");

    private void Connect(Container container)
    {
        OnHost($"ip link add port up master podman7 type veth peer name eth7 netns {container.Netns}");
        container.Exec("sh", "-ec",
            "ip address add 10.89.7.2/24 dev eth7; ip address add fd89:7::2/64 dev eth7 nodad; ip link set eth7 up").Succeeded();
    }

    private void OnHost(string script) => Commands.In(Node.Netns, "sh", "-ec", script).Succeeded();
}
