using System.Text.Json.Nodes;
using OverlayNet.RuntimeTests.Docker;
using OverlayNet.TestHarness;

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
        Wait.Until("both managers vote", () => Manager.TryGet("/v1/managers") is { } report
            && (int)report["voters"]! == 2 && (bool)report["writable"]!,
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

    [Fact]
    public void Until_other_nodes_know_a_restarted_container_its_services_use_the_backends_of_its_node()
    {
        Manager.Cli("service", "create", "--network", "app", "--port", "80", "--endpoint-mode", "dnsrr", "direct");
        var far = _cluster.AddBackend("far", Manager, "app", "web,direct");
        var first = _cluster.Attach("near", Worker, "app", "web,direct");
        first.Remove();
        Wait.Until("its address is reserved", () => Addresses(Manager).Count == 1 && Addresses(Worker).Count == 1);
        Manager.Stop();

        var near = _cluster.AddBackend("near", Worker, "app", "web,direct");
        var vips = Worker.CliJson("service", "inspect", "web")[0]!;
        string[] urls = [$"http://{vips["vip4"]}/", $"http://[{vips["vip6"]}]/", "http://direct/"];
        Assert.All(urls, url => Assert.Equal(Enumerable.Repeat("near", 12), Backends(url, 12)));
        Assert.Equal([near.Address!], near.Exec("dig", "+short", "+search", "tasks.web").Lines);

        Manager.Start();
        Wait.Until("the other node's backend is used again", () => Backends(urls[0], 4).Contains(far.Name));
        // A node applies DNS after its balancers.
        Wait.Until("DNS has it too", () => near.Exec("dig", "+short", "+search", "tasks.direct").Lines.Count == 2);

        IEnumerable<string> Backends(string url, int requests) => near.Ask(url, requests).Select(answer => answer.Split(' ')[0]);
    }

    [Fact]
    public async Task Containers_that_start_again_together_with_the_daemon_wait_for_it_and_keep_their_new_endpoints()
    {
        var before = Runtimes[..2].Select(runtime => Start(runtime, runtime)).ToList();
        Worker.Stop();
        var workloads = before.ConvertAll(one => (NamespaceWorkload)one.Workload);
        before.ForEach(one => one.Namespace.Remove());
        workloads.ForEach(workload => workload.Netns = _cluster.AddContainer($"again-{workload.Name}", Worker).NetnsPath);

        var attempts = Task.WhenAll(workloads.Select(workload => Task.Run(workload.Attach)));
        await Task.WhenAny(attempts, Task.Delay(TimeSpan.FromSeconds(1)));
        Worker.Start();

        Assert.All(await attempts, Assert.Null);
        Assert.Equal(2, Addresses(Manager).Count);
    }

    [Fact]
    public void A_restored_backup_does_not_give_a_node_an_address_back_that_runs_elsewhere_by_now()
    {
        var address = StartAndStop()[0].Split(' ');
        var backup = $"{_cluster.Directory}/registry.backup";
        Manager.Cli("backup", "--output", backup);
        _cluster.Attach("taker", Manager, "app", null, "--ip", address[1]);

        Manager.Cli("restore", "--force", backup);
        Wait.Until("both nodes have the running container", () => _cluster.Nodes.All(node => Addresses(node) is [var one]
            && one.StartsWith($"taker {address[1]} ", StringComparison.Ordinal)
            && (long)node.Status()["appliedRevision"]! >= (long)Manager.Status()["registryRevision"]!));
        Wait.Until("addresses are allocated", () => Manager.TryCli("service", "create", "--network", "app", "next").Code == 0);
        Manager.Stop();

        var attempts = Runtimes.Select(runtime => New(runtime, runtime).Workload.Attach()).ToList();
        Assert.InRange(attempts.Count(error => error is null), Runtimes.Length - 1, Runtimes.Length);
        Assert.Single(Addresses(Worker), line => line.Split(' ')[1] == address[1]);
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
