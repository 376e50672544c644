using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Managers;

namespace OverlayNet.ClusterTests.Managers;

/// <summary>A pair of hosts gets a witness on another network.</summary>
public sealed class WitnessTests
{
    [Fact]
    public void A_witness_votes_carries_nothing_and_ends_the_warnings()
    {
        using var cluster = WitnessCluster.StartPair();
        var (witness, first, second) = (cluster.Nodes[0], cluster.Nodes[1], cluster.Nodes[2]);
        var created = first.Cli("vip", "create", "--address", "192.0.2.100/24", "--vrid", "51", "--interface", "eth0", "front");
        Assert.Single(created.Lines);
        Assert.Contains("node2 is a single point of failure: it is the only manager", created.Error, StringComparison.Ordinal);
        Assert.Contains("join --witness", created.Error, StringComparison.Ordinal);

        Refused(WitnessCluster.JoinWitness(cluster, "worker"), "token show manager");
        var joined = WitnessCluster.JoinWitness(cluster).Succeeded();
        Assert.EndsWith("as a witness.", joined.Text, StringComparison.Ordinal);
        Assert.Contains("CA key", joined.Error, StringComparison.Ordinal);
        Assert.Contains("node promote", joined.Error, StringComparison.Ordinal);
        ManagersCluster.UntilVoters(first, 2);
        UntilExplained(second, "node1 and node2 are each a single point of failure: two managers");
        Assert.Contains("warning: vip.single-point front: node1 and node2",
            Doctor(second, "--only", "vips").Output, StringComparison.Ordinal);

        first.Cli("node", "promote", second.Name);
        ManagersCluster.UntilVoters(first, 3);
        Wait.Until("no single point of failure is left", () => first.Get("/v1/vip-explain")[0]!["risks"]!.AsArray().Count == 0,
            seen: () => first.Cli("vip", "explain").Output);
        Assert.Contains("node1 witness", first.Cli("node", "ls", "--format", "{{.Name}} {{.Role}}").Lines);
        Assert.True((bool)witness.Status()["witness"]!);

        // Neither the witness's route nor its MTU restricts the network.
        first.Cli("network", "create", "--subnet", WitnessCluster.RoutedSubnet, "--mtu", "1450", "app");
        first.Cli("service", "create", "--network", "app", "--port", "8080:80", "web");
        cluster.AddBackend("web1", first, "app", "web");
        CommandResult Fetch(string address) => Commands.In(cluster.Outside, "curl", "-sf", "-m", "2", $"http://{address}:8080/");
        Wait.Until("the second host publishes the port", () => Fetch(second.Address).Code == 0);
        var revision = (long)first.Status()["registryRevision"]!;
        Wait.Until("the witness has applied the service", () => (long)witness.Status()["appliedRevision"]! >= revision);
        Assert.NotEqual(0, Fetch(WitnessCluster.WitnessAddress).Code);
        Assert.Empty(witness.NetworkNamespaces);
        Assert.Equal("absent", (string?)witness.Get("/v1/vip-explain")[0]!["state"]);
        // If the registry moved into etcd before the first election ended, no node may take the lease for 10 s
        // (docs/reference/managers.md).
        Wait.Until("the floating VIP has a holder", () => new[] { witness, first }.All(node =>
            Commands.Run("curl", "-s", "--unix-socket", node.Socket, "http://localhost/v1/health").Output.Contains("held by node")),
            TimeSpan.FromSeconds(40), () => first.Cli("vip", "explain").Output);
        Doctor(witness).Succeeded();
        // The host's checks that involve other nodes.
        Doctor(first, "--only", "services", "--only", "nodes", "--only", "firewall", "--only", "paths", "--only", "vips").Succeeded();

        var container = cluster.AddContainer("stray", witness);
        Refused(witness.TryCli("attach", "--network", "app", "--netns", container.NetnsPath), "carries no containers");
        var cni = $$$"""
            {"command": "ADD", "containerId": "stray", "netns": "{{{container.NetnsPath}}}", "ifName": "eth0",
             "config": {"cniVersion": "0.4.0", "name": "app", "type": "overlaynet", "network": "app"}}
            """;
        Assert.Contains("start the container on another node", Post(witness.Socket, "v1/cni", cni), StringComparison.Ordinal);
        var docker = $$"""{"PoolID": "network/{{first.CliJson("network", "inspect", "app")[0]!["id"]}}/4", "Address": ""}""";
        Assert.Contains("start the container on another node",
            Post($"{witness.Directory}/docker/plugins/overlaynet.sock", "IpamDriver.RequestAddress", docker), StringComparison.Ordinal);
        Refused(first.TryCli("node", "demote", witness.Name), "overlaynet leave");
        Refused(first.TryCli("vip", "update", "--priority", "node1=200", "front"), "witness");
        Assert.Contains(first.CliJson("node", "inspect", witness.Name).AsArray(), node => (bool?)node!["witness"] == true);

        witness.Cli("leave");
        ManagersCluster.UntilVoters(first, 2);
        UntilExplained(first, "node2 and node3 are each a single point of failure");
    }

    private static void Refused(CommandResult result, string text)
    {
        Assert.True(result.Code == 2, result.ToString());
        Assert.Contains(text, result.Error, StringComparison.Ordinal);
    }

    private static string Post(string socket, string path, string body) =>
        Commands.Run("curl", "-s", "--unix-socket", socket, "--json", body, $"http://localhost/{path}").Succeeded().Output;

    private static CommandResult Doctor(ClusterNode node, params string[] options) =>
        node.TryCli(["doctor", "--state", node.State, .. options]);

    private static void UntilExplained(ClusterNode node, string text) => Wait.Until($"{node.Name} explains: {text}",
        () => node.Cli("vip", "explain").Output.Contains(text, StringComparison.Ordinal), seen: () => node.Cli("vip", "explain").Output);
}
