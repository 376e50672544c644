using System.Text.Json.Nodes;
using OverlayNet.ClusterTests.Harness;
using OverlayNet.RuntimeTests.Docker;

namespace OverlayNet.RuntimeTests.Conformance;

/// <summary>Restarts without a manager, for the runtimes that hand over a namespace: CNI, netavark and <c>overlaynet attach</c>.</summary>
public sealed class RestartTests : IDisposable
{
    private static readonly string[] Runtimes = ["cni", "netavark", "attach"];
    private readonly Cluster _cluster = Cluster.Start(2);
    private int _namespaces;

    public RestartTests()
    {
        Manager.Cli("network", "create", "--subnet", "10.10.0.0/24", "--subnet6", "fd00:10::/64", "app");
        Manager.Cli("service", "create", "--network", "app", "--port", "80", "web");
    }

    private ClusterNode Manager => _cluster.Nodes[0];

    private ClusterNode Worker => _cluster.Nodes[1];

    public void Dispose() => _cluster.Dispose();

    [Fact]
    public void After_a_power_cut_containers_get_their_addresses_back_without_a_manager()
    {
        var first = Runtimes.Select(runtime => Start(runtime, runtime)).ToList();
        var before = Addresses(Manager);
        Wait.Until("the worker has saved its containers", () => Runtimes.All(runtime => File.ReadAllText($"{Worker.State}/snapshot.json")
            .Contains($"\"restartName\":\"{runtime}\"", StringComparison.Ordinal)));

        PowerSwitch.Cut(Worker);
        first.ForEach(one => one.Namespace.Remove());
        Manager.Kill();
        Worker.Start();

        AssertRestart(before);
        Manager.Start();
        Wait.Until("the manager has them", () => !Worker.TryCli("status").Output.Contains("waiting for", StringComparison.Ordinal));
        Assert.Equal(before, Addresses(Manager));
    }

    [Fact]
    public void Without_a_majority_of_the_managers_stopped_containers_start_again()
    {
        Manager.Cli("node", "promote", Worker.Name);
        Wait.Until("both managers vote", () => Manager.TryCli("node", "ls", "--managers", "--json") is { Code: 0 } answer
            && JsonNode.Parse(answer.Output) is { } report && (int)report["voters"]! == 2 && (bool)report["writable"]!,
            TimeSpan.FromSeconds(120));
        var before = StartAndStop();

        var etcd = File.ReadAllText($"{Manager.State}/etcd.pid").Split(' ', '\n')[0];
        Manager.Kill();
        Commands.Run("kill", "-KILL", etcd).Succeeded();

        AssertRestart(before);
        Manager.Start();
        Wait.Until("the managers have them", () => !Worker.TryCli("status").Output.Contains("waiting for", StringComparison.Ordinal),
            TimeSpan.FromSeconds(120), () => Worker.TryCli("status").Output);
        Assert.Equal(before, Addresses(Worker));
    }

    [Theory]
    [InlineData("drain")]
    [InlineData("pause")]
    public void On_an_inactive_node_stopped_containers_start_again_and_new_ones_are_refused(string command)
    {
        var before = StartAndStop();
        Manager.Cli("node", command, Worker.Name);

        AssertRestart(before, refusal: "does not accept new endpoints");

        Assert.Equal(before, Addresses(Manager));
    }

    /// <summary>Runtimes tear their containers down. A plain namespace just ends, because detaching it gives its address up.</summary>
    private List<string> StartAndStop()
    {
        var started = Runtimes.Select(runtime => Start(runtime, runtime)).ToList();
        var addresses = Addresses(Manager);
        started.Where(one => one.Workload is not AttachWorkload).ToList().ForEach(one => one.Workload.Detach());
        started.ForEach(one => one.Namespace.Remove());
        Wait.Until("they are removed", () => Addresses(Manager).Count == 0);
        return addresses;
    }

    private void AssertRestart(List<string> addresses, string refusal = "no reserved address")
    {
        var started = Runtimes.Select(runtime => Start(runtime, runtime)).ToList();
        foreach (var (runtime, address) in addresses.Select(line => line.Split(' ')).Select(words => (words[0], words[1])))
        {
            var client = started[0].Namespace;
            Assert.Equal(address, client.Exec("dig", "+short", "@10.10.0.1", $"{runtime}.app.overlay.internal").Text);
            client.Exec("ping", "-c", "1", "-W", "5", address).Succeeded();
        }
        Assert.Contains(refusal, New("attach", "new").Workload.Attach(), StringComparison.Ordinal);
    }

    private (Workload Workload, Container Namespace) Start(string runtime, string name)
    {
        var container = New(runtime, name);
        Assert.Null(container.Workload.Attach());
        return container;
    }

    private (Workload Workload, Container Namespace) New(string runtime, string name)
    {
        var netns = _cluster.AddContainer($"box{Cluster.Number(++_namespaces)}", Worker);
        Workload workload = runtime switch
        {
            "cni" => new CniWorkload(netns, name),
            "netavark" => new NetavarkWorkload(netns, name),
            _ => new AttachWorkload(netns, name),
        };
        workload.Service = "web";
        return (workload, netns);
    }

    private static List<string> Addresses(ClusterNode node) =>
    [
        .. AttachmentCluster.Api(node, "/v1/endpoints").AsArray().Where(endpoint => (string?)endpoint!["kind"] == "container")
            .Select(endpoint => $"{endpoint!["name"]} {endpoint["address4"]} {endpoint["address6"]} {endpoint["state"]}"),
    ];
}
