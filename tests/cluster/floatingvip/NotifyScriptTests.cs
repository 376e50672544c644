using System.Text.Json.Nodes;
using OverlayNet.TestHarness;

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
        Wait.Until("the node has the lease", () => $"{node.Get("/v1/vip-explain?vip=front")[0]!["state"]}" == "holder");
        node.Cli("node", "drain", node.Name);
        Await("BACKUP", "MASTER", "FAULT");

        node.Stop();
        Assert.Equal(["BACKUP", "MASTER", "FAULT", "STOP"], File.ReadAllLines(calls));

        void Await(params string[] states) => AwaitCalls(node, calls, states);
    }

    [Fact]
    public void A_restart_of_the_holder_is_no_BACKUP_and_a_recreated_interface_is_no_STOP()
    {
        using var cluster = Cluster.Start(1);
        var node = cluster.Nodes[0];
        var calls = $"{node.Directory}/calls";
        File.WriteAllText(calls, "");
        AddInterface();
        node.Cli("vip", "create", "--vrid", "51", "--interface", "lan1", "--address", "203.0.113.100/24",
            "--notify-script", $"sh -c 'echo $2 >>{calls}',user=root", "front");
        Await("BACKUP", "MASTER");
        Wait.Until("it has cached its lease", () => JsonNode.Parse(File.ReadAllText($"{node.State}/snapshot.json"))!.ToJsonString()
            .Contains("\"epoch\":1", StringComparison.Ordinal));
        File.WriteAllText(calls, "");

        node.Kill();
        node.Start();
        Await("MASTER");

        VipBed.Ip(node, "link", "del", "lan1");
        Await("MASTER", "FAULT");
        AddInterface();
        Await("MASTER", "FAULT", "BACKUP", "MASTER");
        node.Stop();
        Await("MASTER", "FAULT", "BACKUP", "MASTER", "STOP");

        void AddInterface()
        {
            VipBed.Ip(node, "link", "add", "lan1", "type", "veth", "peer", "name", "lan2");
            VipBed.Ip(node, "addr", "add", "203.0.113.1/24", "dev", "lan1");
            VipBed.Ip(node, "link", "set", "lan2", "up");
            VipBed.Ip(node, "link", "set", "lan1", "up");
        }

        void Await(params string[] states) => AwaitCalls(node, calls, states);
    }

    [Fact]
    public void A_floating_VIP_that_cannot_start_gives_FAULT_and_its_removal_STOP()
    {
        using var cluster = Cluster.Start(1);
        var node = cluster.Nodes[0];
        var calls = $"{node.Directory}/calls";
        File.WriteAllText(calls, "");

        node.Cli("vip", "create", "--vrid", "51", "--interface", "missing0", "--address", "203.0.113.100/24",
            "--notify-script", $"sh -c 'echo $2 >>{calls}',user=root", "front");
        AwaitCalls(node, calls, "FAULT");
        node.Cli("vip", "rm", "front");

        AwaitCalls(node, calls, "FAULT", "STOP");
    }

    private static void AwaitCalls(ClusterNode node, string calls, params string[] states) =>
        Wait.Until($"the script was called with {string.Join(", ", states)}",
            () => File.ReadAllLines(calls).SequenceEqual(states), seen: () => File.ReadAllText(calls) + node.Log);
}
