using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Balancing;
using static OverlayNet.TestHarness.Balancing.PolicyCluster;
using static OverlayNet.TestHarness.Balancing.ServiceCluster;

namespace OverlayNet.ClusterTests.Egress;

/// <summary>Node 1 is the manager. Nodes 2 and 3 may hold the floating VIP, and node 3 has no container.</summary>
public sealed class FixedEgressTests : IDisposable
{
    private const string Vip = "192.0.2.100", Vip6 = "2001:db8:2::100", Far = "198.51.100.1:80", Far6 = "[2001:db8:51::1]:80";
    private const string Rule = "--network app --from billing --to 198.51.100.0/24 --to 2001:db8:51::/64 --vip partner";

    private readonly ServiceCluster _lab = new(nodes: 3, "tunnel.userspace: true");
    private readonly BackgroundProcess _outside;

    public FixedEgressTests()
    {
        _lab.Do($"vip create --address {Vip}/24 --address {Vip6}/64 --vrid 60 --interface eth0 --no-preempt --priority node2=150 " +
            "--priority node3=100 partner");
        Commands.AsRootIn(_lab.Cluster.Outside, "sysctl", "-qw", "net.ipv4.conf.all.rp_filter=0", "net.ipv4.conf.eth0.rp_filter=0");
        _outside = BoundServer(SourceLog.Address);
    }

    public void Dispose()
    {
        _outside.Dispose();
        _lab.Dispose();
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Selected_traffic_leaves_from_the_VIP_wherever_it_is_held(bool isEncrypted)
    {
        using var outside6 = BoundServer(SourceLog.Address6);
        if (isEncrypted)
            _lab.Do("network update --encrypted app");
        foreach (var node in _lab.Cluster.Nodes)
            Commands.AsRootIn(node.Netns, "sysctl", "-qw", "net.ipv4.conf.all.rp_filter=1").Succeeded();
        Container[] billing = [Billing(_lab.One), Billing(_lab.Two)];
        var other = _lab.Cluster.Attach("other", _lab.Two, "app");
        var old = _lab.Open(billing[1].Netns, Far, udp: true);
        Assert.Equal(_lab.Two.Address, Ask(old)[1]);

        _lab.Do($"egress add {Rule}");

        foreach (var holder in new[] { "node2", "node3" })
        {
            Wait.Until("it can move", () => _lab.One.TryCli("vip", "move", "partner", holder).Code == 0);
            Wait.Until($"{holder} carries it", () => _lab.Do("egress ls").Contains(holder, StringComparison.Ordinal)
                && billing.All(client => Sources(client).SequenceEqual([Vip, Vip, Vip6, Vip6])), seen: () => Seen(billing));
            Assert.Equal(Vip, NextSource());
            Assert.Equal([_lab.Two.Address, _lab.Two.Address, _lab.Two.Address6, _lab.Two.Address6], Sources(other));
            Assert.All([SourceLog.Address, SourceLog.Address6], to =>
                Commands.AsRootIn(billing[0].Netns, "ping", "-c", "1", "-W", "5", "-s", "1200", to).Succeeded());
        }
        Assert.Contains($"sees the source {Vip}: it leaves through node3",
            _lab.Do($"trace --verbose billing1 {Far}").ReplaceLineEndings(" "), StringComparison.Ordinal);
        Assert.All(_lab.Cluster.Nodes, node => Assert.Empty(node.CliJson("doctor", "--only=state", "--only=links", "--only=containers",
            "--only=routes", "--only=firewall")["findings"]!.AsArray()));

        _lab.Do($"vip update --address 192.0.2.101/24 --address {Vip6}/64 partner");
        Wait.Until("the open flow has the new address", () => Ask(old)[1] == "192.0.2.101");

        _lab.Do($"egress rm {Rule}");
        Assert.Equal((_lab.Two.Address, _lab.One.Address), (NextSource(), _lab.Ask(billing[0].Netns, Far)[1]));

        // The kernel drops the datagram at which it notices that the flow has another path.
        string? NextSource() => Enumerable.Range(0, 10).Select(_ => Ask(old)[1]).FirstOrDefault(source => source != "");
    }

    [Fact]
    public void It_never_leaves_from_another_address()
    {
        using var log = new SourceLog(_lab.Cluster);
        _lab.Do($"egress add {Rule}");
        Container[] billing = [Billing(_lab.One), Billing(_lab.Two)];
        foreach (var client in billing.Append(_lab.Cluster.Attach("other", _lab.Two, "app")))
            SourceLog.KeepSending(client);
        var holder = Holder();

        // The operator loads a ruleset that masquerades everything, and the daemon is slow to notice.
        Commands.Run("kill", "-STOP", Cluster.Number(holder.Pid)).Succeeded();
        Commands.AsRootIn(holder.Netns, "nft", "flush ruleset; table inet own { chain out { type nat hook postrouting priority 100; " +
            "oifname eth0 masquerade; }; }").Succeeded();
        Assert.NotEqual(Answered, _lab.Try(billing[0].Netns, Far, udp: true, timeoutMs: 500));
        Commands.Run("kill", "-CONT", Cluster.Number(holder.Pid)).Succeeded();
        UntilServed(billing);

        Wait.Until("node2 holds it", () => _lab.One.TryCli("vip", "move", "partner", "node2").Code == 0 && Holder() == _lab.Two);
        _lab.Two.Stop();
        UntilServed(billing);
        _lab.Two.Start();

        _lab.One.Kill();
        Wait.Until("there is no holder", () => billing.All(client => _lab.Ask(client.Netns, Far, udp: true)[1] == ""));
        _lab.One.Start();
        UntilServed(billing);

        _lab.One.Cli("detach", billing[0].Name);
        Assert.All(billing, client => Assert.Equal([Vip, Vip6], log.SourcesOf(client.Name)));
        Assert.Equal([_lab.Two.Address, _lab.Two.Address6], log.SourcesOf("other"));
    }

    [Fact]
    public void The_policy_comes_first_and_a_rule_without_a_holder_is_reported()
    {
        _lab.Do($"service create --network app --vip 10.65.0.100 --port 80 --backend {Far} bank");
        _lab.Do("egress add --network app --to internet --vip partner");
        var billing = Billing(_lab.One);
        UntilServed([billing]);
        using var host = ServeOnHost(_lab.Two, "80");
        Assert.Equal((Vip, _lab.One.Address), (_lab.Ask(billing.Netns, "10.65.0.100:80")[1], _lab.Ask(billing.Netns, "192.0.2.2:80")[1]));

        _lab.Do("policy mode --network app --egress enforce");
        Assert.Equal(Refused, _lab.Try(billing.Netns, Far));
        _lab.Do("policy allow --network app billing internet:80");
        Assert.Equal(Vip, _lab.Ask(billing.Netns, Far)[1]);

        _lab.Do("node drain node2");
        _lab.Do("node drain node3");
        Wait.Until("status says it", () => _lab.One.TryCli("status").Output.Contains("egress rules is dropped", StringComparison.Ordinal));
        Assert.Contains("egress rules is dropped", _lab.One.TryCli("doctor", "--json").Output, StringComparison.Ordinal);
        Assert.Contains("no node holds floating VIP partner", _lab.One.TryCli("trace", billing.Name, Far).Output, StringComparison.Ordinal);
    }

    [Fact]
    public void A_container_that_could_leave_by_another_link_is_refused_or_reported()
    {
        _lab.Do("network create side");
        var billing = Billing(_lab.One);
        billing.Attach("side");
        Assert.Contains("could leave through network 'side'", _lab.One.TryCli($"egress add {Rule}".Split(' ')).Error,
            StringComparison.Ordinal);
        _lab.One.Cli("detach", "--network", "side", "--netns", billing.NetnsPath);
        _lab.Do($"egress add {Rule}");

        var routed = _lab.Cluster.AddContainer("routed", _lab.One);
        foreach (var container in new[] { routed, billing })
            Commands.AsRootIn(container.Netns, "sh", "-ec", "ip link add own0 up type veth peer name own1; ip link set own1 up; " +
                "ip route add default dev own0").Succeeded();

        Assert.All([("side", billing), ("app", routed)], one => Assert.Contains("could leave through",
            _lab.One.TryCli("attach", "--network", one.Item1, "--group", "billing", "--netns", one.Item2.NetnsPath).Error,
            StringComparison.Ordinal));
        Assert.Contains("egress.bypass", _lab.One.TryCli("doctor", "--json", "--only", "containers").Output, StringComparison.Ordinal);
    }

    [Fact]
    public void Apply_warns_of_a_rule_that_selects_nothing()
    {
        Billing(_lab.One);
        var file = $"{_lab.Cluster.Directory}/rules.yaml";
        File.WriteAllText(file, "vips: {exit: {addresses: [192.0.2.102/24], vrid: 61, interface: eth0, " +
            "egress: [app billing internet, app biling internet]}}\n");

        Assert.Contains("nothing is in the group 'biling'", Assert.Single(_lab.One.Cli("apply", "-f", file).Error.Trim().Split('\n')),
            StringComparison.Ordinal);
    }

    private BackgroundProcess BoundServer(string address) => ServeOnHost(_lab.Cluster.Outside, "out", "80", address);

    private Container Billing(ClusterNode node) => _lab.Cluster.Attach($"billing{node.Index}", node, "app", null, "--group", "billing");

    private ClusterNode Holder() => _lab.Cluster.Nodes.Single(node => _lab.Do("egress ls").Contains(node.Name, StringComparison.Ordinal));

    private void UntilServed(Container[] clients) =>
        Wait.Until("the VIP carries it", () => clients.All(client => _lab.Ask(client.Netns, Far)[1] == Vip), seen: () => Seen(clients));

    private string Seen(Container[] clients) => string.Join(" | ", clients.Select(client => string.Join(',', Sources(client))));

    /// <summary>With TCP and UDP over IPv4, then over IPv6.</summary>
    private IEnumerable<string> Sources(Container client) =>
        from to in new[] { Far, Far6 }
        from isUdp in new[] { false, true }
        select _lab.Ask(client.Netns, to, isUdp)[1];
}
