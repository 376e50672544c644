using OverlayNet.TestHarness;
using static OverlayNet.TestHarness.Hosts;

namespace OverlayNet.ClusterTests.Platforms;

public sealed class BridgeLimitTests
{
    [Fact]
    public void A_full_bridge_refuses_the_next_container_and_keeps_working()
    {
        using var cluster = Cluster.Start(1);
        var node = cluster.Nodes[0];
        node.Cli("network", "create", "--subnet", "10.10.0.0/20", "app");
        node.Cli("service", "create", "--network", "app", "--port", "8080:80", "web");
        cluster.AddBackend("web1", node, "app", "web");
        var spare = cluster.Attach("spare", node, "app");
        using var crowd = BackgroundProcess.InHost("sh", "-c",
            "for i in $(seq 1017); do setpriv --pdeathsig KILL unshare --net sleep 1800 & echo $!; done; echo started; wait")
            .Says("started");
        var pids = crowd.Output.Split('\n')[..1017];
        // Until its unshare has run, a process is still in the namespace of the machine, which must never be attached.
        Wait.Until("each has a namespace of its own", () => !pids.Select(NamespaceOf).Contains(NamespaceOf("self")),
            TimeSpan.FromMinutes(2));
        Parallel.ForEach(pids, new ParallelOptions { MaxDegreeOfParallelism = 16 }, pid =>
            Commands.Run("curl", "-sS", "--fail-with-body", "--unix-socket", node.Socket, "http://node/v1/attach", "-d",
                $$"""{"network":"app","netns":"/proc/{{pid}}/ns/net"}""").Succeeded());
        var late = cluster.AddContainer("late", node);

        var refused = node.TryCli("attach", "--network", "app", "--netns", late.NetnsPath);

        Assert.Equal(2, refused.Code);
        Assert.Contains("1019 containers on the network, which is the port limit of a Linux bridge", refused.Error);
        Assert.Equal(1023, BridgePorts(node));
        node.Cli("detach", spare.EndpointId);
        late.Attach("app");
        Assert.StartsWith("web1 ", Assert.Single(late.Ask("http://web/", 1)));
        EndGradually(node, pids);
    }

    private static string? NamespaceOf(string pid) => new FileInfo($"/proc/{pid}/ns/net").LinkTarget;

    private static int BridgePorts(ClusterNode node) =>
        int.Parse(Sh(node.NetworkNamespace("app"), "ip -br link show master br0 | wc -l"));

    /// <summary>
    /// The kernel removes all ended namespaces in one go, under a lock that every change of a link, address or route needs. For a thousand,
    /// that stalls the other tests for longer than a VRRP takeover takes.
    /// </summary>
    private static void EndGradually(ClusterNode node, string[] pids)
    {
        node.Stop();
        foreach (var some in pids.Chunk(25))
        {
            var left = BridgePorts(node) - some.Length;
            Commands.Run("kill", some).Succeeded();
            Wait.Until("their links are gone", () => BridgePorts(node) <= left);
        }
    }
}
