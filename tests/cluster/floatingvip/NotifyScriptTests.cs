using OverlayNet.ClusterTests.Harness;

namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>Notify scripts through the changes that keepalived does not have.</summary>
public sealed class NotifyScriptTests
{
    [Fact]
    public void A_new_track_and_a_conversion_do_not_disturb_the_master_and_STOP_runs_before_the_daemon_exits()
    {
        using var cluster = Cluster.Start(1);
        var node = cluster.Nodes[0];
        var (calls, checkedOnce) = ($"{node.Directory}/calls", $"{node.Directory}/checked");
        File.WriteAllText(calls, "");
        node.Cli("vip", "create", "--mode", "vrrp", "--vrid", "51", "--interface", "eth0", "--address", "192.0.2.100/24",
            "--notify-script", $"sh -c 'sleep 0.3; echo $2 >>{calls}',user=root", "front");
        Await("BACKUP", "MASTER");

        node.Cli("vip", "update", "--track", $"command:sh -c 'sleep 2; touch {checkedOnce}',timeout=1m,user=root", "front");
        Wait.Until("the new track has run", () => File.Exists(checkedOnce));
        node.Cli("vip", "update", "--mode", "fenced", "front");
        Wait.Until("the node has the lease", () => $"{node.CliJson("vip", "explain", "front")[0]!["state"]}" == "holder");
        node.Cli("node", "drain", node.Name);
        Await("BACKUP", "MASTER", "FAULT");

        node.Stop();
        Assert.Equal(["BACKUP", "MASTER", "FAULT", "STOP"], File.ReadAllLines(calls));

        void Await(params string[] states) => Wait.Until($"the script was called with {string.Join(", ", states)}",
            () => File.ReadAllLines(calls).SequenceEqual(states), seen: () => File.ReadAllText(calls) + node.Log);
    }
}
