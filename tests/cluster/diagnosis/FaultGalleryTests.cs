using System.Text.Json.Nodes;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Diagnosis;

/// <summary>
/// Faults put into a real cluster, each of which <c>overlaynet doctor</c> names with the right object and a remedy, and does not
/// name any more when it is gone; and a healthy cluster, in which it finds nothing. It has its own cluster, to run beside the other
/// diagnosis tests.
/// </summary>
[Collection(Alone.Name)]
public sealed class FaultGalleryTests(GalleryCluster world) : IClassFixture<GalleryCluster>
{
    // Silence takes its time to be noticed, and the machine may be busy.
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(45);

    public static TheoryData<string> Names => [.. OverlayFaults.All.Keys, .. SurroundingFaults.All.Keys];

    [Theory]
    [MemberData(nameof(Names))]
    public void A_fault_is_named_and_gone_when_it_is_gone(string name)
    {
        var fault = Fault.Inject(world, OverlayFaults.All.GetValueOrDefault(name) ?? SurroundingFaults.All[name]);
        try
        {
            if (fault.Users is { } tried)
                Wait.Until("users notice", () => tried().Code != 0, Timeout);
            var remedies = fault.Expected.Select(expected => (expected, Remedy: AwaitFinding(fault, expected))).ToList();
            foreach (var (expected, remedy) in remedies.Where(found => found.expected.Follow is not null))
                expected.Follow!(remedy);
            if (fault.Users is { } users && remedies.Any(found => found.expected.Follow is not null))
            {
                CommandResult? last = null;
                Wait.Until("users are served again", () => (last = users()).Code == 0, Timeout, () => last?.ToString() ?? "");
            }
        }
        finally
        {
            fault.Heal();
        }
        foreach (var node in fault.Expected.Select(expected => expected.Node).Distinct())
            GalleryCluster.AwaitHealthy(fault.Node(node));
    }

    /// <summary>With traffic, on one node after the other.</summary>
    [Fact]
    public void Nothing_is_found_in_a_healthy_cluster() => Healthy(10);

    [Fact]
    [Trait("Category", "Soak")]
    public void Nothing_is_found_in_a_hundred_runs() => Healthy(100);

    private void Healthy(int rounds)
    {
        foreach (var node in world.Cluster.Nodes)
            GalleryCluster.AwaitHealthy(node);
        for (var round = 0; round < rounds; round++)
        {
            var (what, vary) = HealthyVariants.All[round % HealthyVariants.All.Count];
            var variant = Fault.Inject(world, vary);
            try
            {
                world.Clients[round % 2].Ask($"http://{world.Vip}/", 5);
                var node = world.Cluster.Nodes[round % 3];
                var result = GalleryCluster.Doctor(node);
                Assert.True(GalleryCluster.Findings(result).Count == 0, $"round {Cluster.Number(round)}, {what}: {result}");
                Assert.Equal(0, result.Code);
            }
            finally
            {
                variant.Heal();
            }
        }
    }

    /// <summary>What the doctor mends itself is mended by its own hand: the daemon is frozen.</summary>
    [Fact]
    public void Fix_mends_what_is_safe()
    {
        var fault = Fault.Inject(world, f =>
        {
            f.Freeze(2);
            OverlayFaults.Forward(f, mac => $"bridge fdb replace {mac} dev vx0 dst 192.0.2.99 self static");
            f.Do(f.Node(2).NetworkNamespace(GalleryCluster.Network), "bridge fdb add 02:00:00:00:00:99 dev vx0 dst 192.0.2.3 self static");
            f.Do(f.Node(2).NetworkNamespace(GalleryCluster.Network),
                $"ip neigh del {f.World.Backends[0].Address} dev br0 && sysctl -q -w net.ipv4.conf.all.rp_filter=1");
            f.Do(f.Node(2).Netns, $"{OverlayFaults.StopForwarding} && ip addr add {GalleryCluster.FloatingAddress}/32 dev eth0",
                $"ip addr del {GalleryCluster.FloatingAddress}/32 dev eth0");
            f.Do(f.World.Clients[1].Netns, "ip link set eth0 down");
            f.Overwrite($"/etc/netns/{f.World.Clients[1].Netns}/resolv.conf", "nameserver 192.0.2.53\n");
        });
        try
        {
            var before = GalleryCluster.Findings(GalleryCluster.Doctor(fault.Node(2))).Select(finding => (string)finding!["check"]!)
                .ToHashSet();
            Assert.Superset(new HashSet<string> { "fdb.wrong-vtep", "fdb.stale", "neighbour.missing", "namespace.sysctl", "host.sysctl",
                "vip.two-owners", "link.down", "endpoint.resolver" }, before);
            var result = GalleryCluster.Doctor(fault.Node(2), "--fix");
            Assert.True(JsonNode.Parse(result.Output)!["fixed"]!.AsArray().Count >= 8, result.ToString());
            // A frozen daemon, and what only it can answer, is left.
            Assert.True(
                GalleryCluster.Findings(result).All(
                    finding => !before.Contains((string)finding!["check"]!) || (string)finding["check"]! == "daemon.frozen"),
                    result.ToString());
        }
        finally
        {
            fault.Heal();
        }
        GalleryCluster.AwaitHealthy(fault.Node(2));
    }

    [Fact]
    public void A_program_without_rights_says_so()
    {
        var node = world.Manager;
        var result = Commands.In(node.Netns, "capsh", "--drop=cap_net_raw", "--", "-c",
            $"{Tree.Out}/overlaynet --socket {node.Socket} doctor --json");
        Assert.Equal(1, result.Code);
        Assert.Contains(GalleryCluster.Findings(result),
            finding => (string)finding!["check"]! == "host.capability" && (string)finding["object"]! == "CAP_NET_RAW");
    }

    [Fact]
    public void A_full_disk_is_named()
    {
        var node = world.Cluster.Nodes[2];
        // In a mount namespace of its own: nothing is left behind, and the daemon goes on with its real directory.
        var result = Commands.Run("unshare", "-m", "sh", "-c",
            $"cp -a {node.State} /tmp/$$ && mount -t tmpfs -o size=8m tmpfs {node.State} && cp -a /tmp/$$/snapshot.json " +
                $"/tmp/$$/identity {node.State}/; rm -rf /tmp/$$; {Tree.Out}/overlaynet --socket {node.Socket} doctor --json");
        Assert.Contains(GalleryCluster.Findings(result),
            finding => (string)finding!["check"]! == "state.disk"
                && ((string)finding["object"]!).Contains(node.State, StringComparison.Ordinal));
    }

    /// <returns>Its remedy.</returns>
    private static string AwaitFinding(Fault fault, Expectation expected)
    {
        CommandResult? last = null;
        JsonNode? found = null;
        Wait.Until(
            $"{expected.Check} on node {expected.Node}, with one cause",
            () => (found = GalleryCluster.Findings(last = GalleryCluster.Doctor(fault.Node(expected.Node)))
                .FirstOrDefault(finding => Is(finding!, expected))) is not null && Causes(last).Count() <= 1,
            Timeout,
            () => last?.ToString() ?? "");
        return (string)found!["remedy"]!;
    }

    /// <summary>Many faults freeze the daemon too, so that it does not repair them.</summary>
    private static IEnumerable<string> Causes(CommandResult report) => GalleryCluster.Findings(report)
        .Where(finding => finding!["cause"] is null).Select(finding => (string)finding!["check"]!).Except(["daemon.frozen"]);

    private static bool Is(JsonNode finding, Expectation expected) => (string)finding["check"]! == expected.Check
        && ((string)finding["object"]!).Contains(expected.Object, StringComparison.Ordinal)
        && ((string?)finding["remedy"])?.Contains(expected.Remedy, StringComparison.Ordinal) == true;
}
