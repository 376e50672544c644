using System.Globalization;
using OverlayNet.ClusterTests.Managers;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Managers;

namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>Two hosts and a witness on a routed network, with a floating VIP that has the default settings.</summary>
[Collection(Alone.Name)]
public sealed class WitnessFaultTests(ITestOutputHelper output)
{
    private const int BudgetMs = 10_000;

    // Longer than the budget, so that a floating VIP that returns only with the victim misses it.
    private const int HoldMs = 12_000;

    [Fact]
    public void Each_of_the_three_is_killed_frozen_and_partitioned_and_the_vip_answers_within_ten_seconds()
    {
        using var cluster = WitnessCluster.StartPair();
        WitnessCluster.JoinWitness(cluster).Succeeded();
        using var world = new FaultWorld(cluster, managers: 3, options: []);
        var runs = new List<FaultRun>();
        foreach (var fault in (ProcessFault[])[ProcessFault.Killed, ProcessFault.Frozen, ProcessFault.None])
        {
            foreach (var victim in (ClusterNode[])[cluster.Nodes[1], cluster.Nodes[2], cluster.Nodes[0]])
            {
                ManagersCluster.UntilVoters(world.Manager, 3);
                Wait.Until("the preferred host holds the floating VIP", () => world.AwaitOwner("an owner") == "n2");
                var isLeader = world.AwaitLeader() == victim;
                var plan = new FaultPlan(runs.Count, fault == ProcessFault.None ? LostPath.Both : LostPath.None, LostDirection.BothWays,
                    fault, VictimHolds: victim.Index == 2, BeforeMs: 0, HoldMs, SecondAfterMs: 0);
                var run = world.Run(plan, undo => Strike(fault, victim, undo));
                output.WriteLine(string.Create(CultureInfo.InvariantCulture,
                    $"{victim.Name}{(isLeader ? " (etcd leader)" : "")} {(fault == ProcessFault.None ? "Partitioned" : fault)}: " +
                        $"{run.Violation ?? "one owner"}, {run.Moves} moves, longest silence {run.SilentMs:0} ms"));
                runs.Add(run);
            }
        }
        Assert.All(runs, run => Assert.Null(run.Violation));
        Assert.All(runs, run => Assert.True(run.SilentMs < BudgetMs, $"{run}"));
        Assert.All(runs.Where(run => run.Plan.VictimHolds), run => Assert.True(run.Moves > 0, $"{run}"));
    }

    private static void Strike(ProcessFault fault, ClusterNode victim, Stack<Action> undo)
    {
        switch (fault)
        {
            case ProcessFault.Killed:
                ManagersCluster.KillManager(victim);
                undo.Push(victim.Start);
                break;
            case ProcessFault.Frozen:
                FaultWorld.Freeze(victim.Pid, undo);
                FaultWorld.Freeze(ManagersCluster.EtcdPid(victim), undo);
                break;
            default:
                // The client still reaches the victim, so a second owner would be seen.
                const string nodes = $"{{ 192.0.2.2, 192.0.2.3, {WitnessCluster.WitnessAddress} }}";
                Commands.In(victim.Netns, "nft", "add table inet cut; add chain inet cut in { type filter hook input priority -300; }; " +
                    "add chain inet cut out { type filter hook output priority -300; }; " +
                    $"add rule inet cut in iifname != lo ip saddr {nodes} drop; " +
                    $"add rule inet cut out oifname != lo ip daddr {nodes} drop; " +
                    "add rule inet cut in meta l4proto 112 drop; add rule inet cut out meta l4proto 112 drop").Succeeded();
                undo.Push(() => Commands.In(victim.Netns, "nft", "delete", "table", "inet", "cut").Succeeded());
                break;
        }
    }
}
