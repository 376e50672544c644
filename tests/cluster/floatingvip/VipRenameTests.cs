using System.Net;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Failover;

namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>A held, fenced floating VIP gets another name in its cluster file.</summary>
[Collection(Alone.Name)]
public sealed class VipRenameTests : IDisposable
{
    private readonly VipBed _bed = new();

    public void Dispose() => _bed.Dispose();

    [Fact]
    public void A_new_name_keeps_the_lease()
    {
        Apply("old", 51, "node2").Succeeded();
        _bed.AwaitOwner(_bed.First);
        var epoch = (long)_bed.First.Get("/v1/vip-explain?vip=old")[0]!["epoch"]!;

        var (planned, done) = (Apply("front", 51, "node2", "--dry-run"), Apply("front", 51, "node2").Succeeded());

        Assert.All([planned, done], result => Assert.Equal(["~ vip front", "    name: old -> front"], result.Lines.SkipLast(1)));
        Wait.Until("the holder has the change", () => _bed.First.Log.Contains("applied without moving", StringComparison.Ordinal));
        Assert.Equal((epoch, true), ((long)VipBed.Explain(_bed.First)!["epoch"]!, VipBed.Has(_bed.First)));
        Wait.Until("the health summary has the new name", () => Commands.Run("curl", "-s", "--unix-socket", _bed.Manager.Socket,
            "http://localhost/v1/health").Output.Contains("\"front\"", StringComparison.Ordinal));
    }

    [Fact]
    public void A_replacement_waits_for_a_holder_that_does_not_hear_of_it()
    {
        Apply("old", 51, "node2").Succeeded();
        using var judge = new UnderlayJudge(_bed.Cluster.Lan, _bed.Cluster.Outside, IPAddress.Parse(VipBed.Vip4),
            IPAddress.Parse("192.0.2.254"));
        Wait.Until("node2 answers", () => judge.Owner() == "n2", TimeSpan.FromSeconds(60));
        var planned = Apply("front", 52, "node3", "--dry-run");
        _bed.First.Kill();

        var done = Apply("front", 52, "node3").Succeeded();

        Assert.Contains("waits 10 s", planned.Output, StringComparison.Ordinal);
        Assert.Equal(planned.Lines.SkipLast(1), done.Lines.SkipLast(1));
        Wait.Until("node3 answers", () => judge.Owner() == "n3", TimeSpan.FromSeconds(60));
        Assert.Equal(["n2", "n3"], UnderlayJudge.Reigns(judge.Since(0)).Select(reign => reign.Port));
    }

    private CommandResult Apply(string name, int vrid, string node, params string[] options) => _bed.Manager.TryCli(
    [
        "apply", "--prune", .. options, "-f", _bed.Script("shop.yaml",
            $"name: shop\nvips:\n  {name}: {{address: {VipBed.Vip4}/24, vrid: {vrid}, interface: eth0, priority: {node}=150}}\n"),
    ]);
}
