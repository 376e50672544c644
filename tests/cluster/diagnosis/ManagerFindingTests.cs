using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Managers;

namespace OverlayNet.ClusterTests.Diagnosis;

/// <summary>A fault that reaches the managers' store, the overlay and the services at once is still one finding.</summary>
public sealed class ManagerFindingTests : IDisposable
{
    private readonly ManagersCluster _managers = new(workers: 1);
    private readonly BackgroundProcess _nameServer;

    public ManagerFindingTests()
    {
        _nameServer = GalleryCluster.NameServerOf(_managers.Cluster);
        _managers.Nodes.ToList().ForEach(node => _managers.Populate(node));
        ManagersCluster.UntilVoters(_managers.Nodes[0], 3);
    }

    public void Dispose()
    {
        _nameServer.Dispose();
        _managers.Dispose();
    }

    [Fact]
    public void Two_dead_managers_are_one_finding()
    {
        Commands.In(_managers.Cluster.Lan, "sh", "-c", "ip link set n2 down; ip link set n3 down").Succeeded();

        AssertOneFault(1, "registry.majority");
        AssertOneFault(4, "registry.majority");
    }

    [Fact]
    public void A_rule_that_drops_everything_from_another_manager_is_one_finding()
    {
        Drop(3, "ip saddr 192.0.2.2");

        AssertOneFault(3, "firewall.vxlan");
        AssertOneFault(2, "doctor.skipped", "--all-nodes");
    }

    [Fact]
    public void A_manager_whose_etcd_is_blocked_is_one_finding()
    {
        var ports = _managers.Nodes[2].Get("/v1/firewall")["ports"]!.AsArray().Where(port => (string?)port!["purpose"] == "etcd");
        var list = string.Join(", ", ports.Select(port => port!["port"]));
        Drop(3, $"tcp dport {{ {list} }}");
        Commands.In(_managers.Nodes[2].Netns, "nft", $"add rule inet fault in tcp sport {{ {list} }} drop").Succeeded();

        AssertOneFault(1, "store.manager");
        AssertOneFault(1, "store.unavailable", "--all-nodes");
    }

    private void Drop(int node, string match) => Health.ReachabilityTests.Drop(_managers.Nodes[node - 1], match);

    /// <param name="seen">A check that shows that the fault has had its effects.</param>
    private void AssertOneFault(int node, string seen, params string[] options)
    {
        CommandResult? last = null;
        Wait.Until($"{seen} and one cause on node {node}", () =>
        {
            var findings = GalleryCluster.Findings(last = GalleryCluster.Doctor(_managers.Nodes[node - 1], options));
            return findings.Any(one => (string?)one!["check"] == seen) && findings.Count(one => one!["cause"] is null) == 1;
        }, TimeSpan.FromMinutes(1), () => last?.ToString() ?? "");
    }
}
