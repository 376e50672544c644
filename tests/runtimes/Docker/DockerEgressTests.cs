using System.Diagnostics;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Balancing;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Docker;

/// <summary>A fixed egress address, as an outside server sees it. Node 1 is the manager, and the other two may hold the address.</summary>
public sealed class DockerEgressTests(ITestOutputHelper output) : IDisposable
{
    private const string Vip = "192.0.2.100", Vip6 = "2001:db8:2::100";
    private readonly ThreeHosts _docker = new();

    private IReadOnlyList<ClusterNode> Nodes => _docker.Cluster.Nodes;

    public void Dispose() => _docker.Dispose();

    [Fact]
    public void A_first_packet_has_the_address_and_a_container_with_another_route_does_not_start()
    {
        using var log = Prepare();

        foreach (var host in _docker.Hosts)
            StartContainers(host);

        Assert.Equal([Vip], log.SourcesOf("new-billing"));
        Assert.Equal(Nodes.Select(node => node.Address), log.SourcesOf("new-other"));
        var first = _docker.Hosts[0];
        string[] billing = ["--network", "pay", "--label", "overlaynet.group=billing"];
        Assert.Contains("Docker's -p", first.TryRun(["run", .. billing, "-p", "80", Images.Busybox, "true"]).Error,
            StringComparison.Ordinal);
        first.Run("network", "create", "own");
        first.Run(["create", "--name", "both", .. billing, Images.Busybox, "true"]);
        first.Run("network", "connect", "own", "both");
        Assert.Contains("could leave through Docker's network own", first.TryRun("start", "both").Error, StringComparison.Ordinal);

        first.Run("run", "-d", "--name", "running", "--label", "overlaynet.group=billing", "--network", "own", Images.Busybox,
            "sleep", "600");
        Assert.Contains("could leave through Docker's network own", first.TryRun("network", "connect", "pay", "running").Error,
            StringComparison.Ordinal);
        // At its start, the daemon registers what Docker has and the registry lacks. It then labels the witness.
        first.Node.Kill();
        first.Node.Start();
        first.Run("run", "-d", "--name", "witness", "--network", "pay", Images.Busybox, "sleep", "600");
        Wait.Until("it has its name", () => Endpoints().Contains("witness", StringComparison.Ordinal));
        Assert.DoesNotContain("running", Endpoints(), StringComparison.Ordinal);

        string Endpoints() => first.Node.Cli("endpoint", "ls", "--format", "{{.Name}}").Output;
    }

    [Fact]
    [Trait("Category", "Soak")]
    public void Half_an_hour_of_faults_shows_an_outside_server_only_the_egress_address()
    {
        using var log = Prepare();
        var (seed, runs, began) = (Random.Shared.Next(), new Dictionary<string, int>(), Stopwatch.StartNew());
        var random = new Random(seed);
        // The manager's node never crashes, so its client shows the pauses.
        var client = SourceLog.KeepSending(_docker.Cluster.Attach("billing", Nodes[0], "pay", null, "--group", "billing"));
        var onCandidates = Nodes.Skip(1)
            .Select(node => _docker.Cluster.Attach($"billing{node.Index}", node, "pay", null, "--group", "billing")).ToList();
        foreach (var container in onCandidates.Append(_docker.Cluster.Attach("other", Nodes[1], "pay")))
            SourceLog.KeepSending(container);
        (string Name, Action Run, double? Limit)[] operations =
        [
            ("planned move", () => Move(Nodes.Skip(1).First(node => node != Holder())), 1),
            ("crash of the holder", () => Isolate(Holder()), 5.5),
            ("partition from the manager", () => Partition(Holder()), null),
            ("firewall reload", () => Reload(Nodes[random.Next(3)]), null),
            ("daemon kill", () => Restart(Nodes[random.Next(3)], node => node.Kill()), null),
            ("daemon stop", () => Restart(Holder(), node => node.Stop()), null),
            ("new containers", () => StartContainers(_docker.Hosts[random.Next(3)]), null),
        ];
        var longest = operations.ToDictionary(one => one.Name, _ => TimeSpan.Zero);

        while (began.Elapsed < TimeSpan.FromMinutes(30) || runs.Count < operations.Length || runs.Values.Min() < 5)
        {
            var ((name, run, _), before) = (operations[random.Next(operations.Length)], SourceLog.Pauses(client).Count);
            run();
            Wait.Until($"all are answered after a {name} (seed {seed})", () => onCandidates.Prepend(_docker.Cluster.Containers[0])
                .All(one => Commands.AsRootIn(one.Netns, "ping", "-c", "10", "-i", "0.1", "-w", "2", SourceLog.Address).Code == 0),
                TimeSpan.FromSeconds(90));
            runs[name] = runs.GetValueOrDefault(name) + 1;
            longest[name] = SourceLog.Pauses(client).Skip(before).Append(longest[name]).Max();
            Assert.All(onCandidates.Select(one => one.Name).Append("billing"), one => Assert.Equal([Vip, Vip6], log.SourcesOf(one)));
            Assert.Empty(log.SourcesOf("new-billing").Except([Vip]));
            Assert.Empty(log.SourcesOf("other").Concat(log.SourcesOf("new-other")).Intersect([Vip, Vip6]));
        }

        output.WriteLine($"seed {seed}: {string.Join(", ", runs.Select(one => $"{one.Value} × {one.Key}"))}");
        foreach (var (name, _, limit) in operations.Where(one => one.Limit is not null))
            Latency.Report(output, $"the longest pause of egress at a {name}", longest[name], limit!.Value);
    }

    private SourceLog Prepare()
    {
        _docker.CreateNetwork("pay", "--subnet", "10.68.0.0/24", "--subnet6", "fd00:68::/64");
        Nodes[0].Cli(($"vip create --address {Vip}/24 --address {Vip6}/64 --vrid 60 --interface eth0 --no-preempt --priority node2=150 " +
            "--priority node3=100 partner").Split(' '));
        Nodes[0].Cli("egress", "add", "--network", "pay", "--from", "billing", "--to", "internet", "--vip", "partner");
        Holder();
        return new(_docker.Cluster);
    }

    /// <summary>The first packet of each is a datagram with its name. Busybox has only this way to send one.</summary>
    private static void StartContainers(DockerHost host)
    {
        foreach (var name in new[] { "billing", "other" })
            host.Run("run", "--rm", "--network", "pay", "--label", $"overlaynet.group={name}", Images.Busybox, "sh", "-c",
                $"tftp -g -r new-{name} -l /dev/null {SourceLog.Address} {SourceLog.Port} & sleep 0.5");
    }

    private ClusterNode Holder()
    {
        ClusterNode? Listed() => Nodes[0].TryCli("egress", "ls").Output is var table
            ? Nodes.FirstOrDefault(node => table.Contains(node.Name, StringComparison.Ordinal)) : null;
        ClusterNode? holder = null;
        Wait.Until("a node holds it", () => (holder = Listed()) is not null);
        return holder!;
    }

    private void Move(ClusterNode to) =>
        Wait.Until($"{to.Name} holds it", () => Nodes[0].TryCli("vip", "move", "partner", to.Name).Code == 0 && Holder() == to);

    /// <summary>To the others, a host without its link is one that has crashed.</summary>
    private void Isolate(ClusterNode node) => WhileDropped(node, "");

    private void Partition(ClusterNode node) => WhileDropped(node, $"ip daddr {Nodes[0].Address}");

    private void WhileDropped(ClusterNode node, string match)
    {
        Commands.AsRootIn(node.Netns, "nft", "table netdev fault { chain out { type filter hook egress device eth0 priority 0; " +
            $"{match} drop; }}; }}").Succeeded();
        Wait.Until("the other node holds it", () => Holder() != node);
        Commands.AsRootIn(node.Netns, "nft", "delete table netdev fault").Succeeded();
    }

    private static void Reload(ClusterNode node) => Commands.AsRootIn(node.Netns, "nft",
        "flush ruleset; table inet own { chain out { type nat hook postrouting priority 100; oifname eth0 masquerade; }; }").Succeeded();

    private static void Restart(ClusterNode node, Action<ClusterNode> end)
    {
        end(node);
        Thread.Sleep(TimeSpan.FromSeconds(6));
        node.Start();
    }

    private sealed class ThreeHosts() : DockerCluster(null, [], nodes: 3);
}
