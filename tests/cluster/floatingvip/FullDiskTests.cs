using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Managers;

namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>Managers run out of disk space: the only one, or the floating VIP's two hosts among three.</summary>
public sealed class FullDiskTests : IDisposable
{
    private readonly VipBed _bed = new(Cluster.Lay(3));

    private ClusterNode[] Pair => [_bed.First, _bed.Second];

    [Fact]
    public void Leases_are_granted_while_both_hosts_have_full_disks()
    {
        Start();
        var processes = Array.ConvertAll(Pair, ManagersCluster.EtcdPid);
        Array.ForEach(Pair, Fill);

        GrowHistory(40);

        Move(_bed.Second);
        Assert.Equal(processes, Array.ConvertAll(Pair, ManagersCluster.EtcdPid));
        _bed.First.Kill();
        _bed.First.Start();
        Move(_bed.First);
    }

    [Fact]
    public void A_host_whose_etcd_cannot_start_gets_the_lease_from_the_other_managers()
    {
        Start();
        ManagersCluster.KillManager(_bed.First);
        // etcd needs 64 MB for its next log file.
        Array.ForEach(Directory.GetFiles(_bed.First.State, "*.tmp", SearchOption.AllDirectories), File.Delete);
        Fill(_bed.First);
        _bed.AwaitOwner(_bed.Second);

        _bed.First.Start();

        _bed.AwaitOwner(_bed.First);
        File.Delete($"{_bed.First.State}/filler");
        ManagersCluster.UntilVoters(_bed.Manager, 3);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_only_manager_grants_leases_after_a_restart(bool fillsWhileStopped)
    {
        Form(_bed.Manager);
        _bed.Create("fenced");
        _bed.Manager.Stop();
        _bed.Manager.Start();
        GrowHistory(8);
        _bed.AwaitOwner(_bed.First);

        foreach (var next in new[] { _bed.Second, _bed.First })
        {
            // Like a runaway log, it takes whatever space is freed.
            using var writer = fillsWhileStopped ? null
                : BackgroundProcess.InHost("sh", "-c", "while :; do cat /dev/zero >>$0/log 2>&-; echo full; sleep 0.05; done",
                    _bed.Manager.State).Says("full");
            _bed.Manager.Stop();
            if (fillsWhileStopped)
                Fill(_bed.Manager);
            _bed.Manager.Start();
            Fill(_bed.Manager);
            Move(next);
        }
    }

    public void Dispose()
    {
        foreach (var node in Pair.Where(node => File.Exists($"{node.State}/etcd.pid")))
            ManagersCluster.KillManager(node);
        foreach (var node in _bed.Cluster.Nodes)
            Commands.Run("umount", "--lazy", node.State);
        _bed.Dispose();
    }

    private static void Fill(ClusterNode node) =>
        Assert.NotEqual(0, Commands.Run("dd", "if=/dev/zero", "bs=1M", $"of={node.State}/filler").Code);

    private void GrowHistory(int changes)
    {
        for (var i = 0; i < changes; i++)
            _bed.Manager.Cli(["vip", "update", .. Enumerable.Range(0, 40).Select(n => $"--label=l{n}={i}{new string('x', 200)}"), "front"]);
    }

    private void Form(params ClusterNode[] withSmallDisks)
    {
        foreach (var node in withSmallDisks)
        {
            Directory.CreateDirectory(node.State);
            Commands.Run("mount", "-t", "tmpfs", "-o", "size=200m,mode=700", "state", node.State).Succeeded();
        }
        foreach (var node in _bed.Cluster.Nodes)
            node.Start();
        Cluster.Script("form", _bed.Cluster.Directory);
    }

    private void Start()
    {
        Form(Pair);
        Array.ForEach(Pair, node => _bed.Manager.Cli("node", "promote", node.Name));
        ManagersCluster.UntilVoters(_bed.Manager, 3);
        _bed.Create("fenced");
        _bed.AwaitOwner(_bed.First);
        Wait.Until("both have reserved space for the database", () => Pair.All(node =>
            Commands.Run("du", "--threshold=16M", Directory.GetFiles(node.State, "db", SearchOption.AllDirectories)[0]).Text.Length > 0));
    }

    private void Move(ClusterNode to)
    {
        var from = Pair.Single(node => node != to);
        _bed.Manager.Cli("vip", "update", "--priority", $"{to.Name}=150", "--priority", $"{from.Name}=100", "front");
        _bed.AwaitOwner(to);
    }
}
