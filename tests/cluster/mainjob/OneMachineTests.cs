using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.MainJob;

/// <summary>A manager, a worker with a container that answers, and a machine that is no node yet.</summary>
public sealed class WorkerCluster : IDisposable
{
    public WorkerCluster()
    {
        Cluster = Cluster.Lay(3);
        try
        {
            Manager.Start();
            Worker.Start();
            Manager.Cli("init", "--address", Manager.Address, "--name", Manager.Name);
            Worker.Cli("join", "--token", Token, "--address", Worker.Address, "--name", Worker.Name, Manager.Address);
            Manager.Cli("network", "create", "--subnet", "10.10.0.0/24", "app");
            Manager.Cli("service", "create", "--network", "app", "--port", "80", "web");
            Backend = Cluster.AddBackend("web", Worker, "app", "web");
            Client = Cluster.Attach("client", Manager, "app");
            Wait.Until("the service answers", Answers);
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    public Cluster Cluster { get; }

    public ClusterNode Manager => Cluster.Nodes[0];

    public ClusterNode Worker => Cluster.Nodes[1];

    public ClusterNode Spare => Cluster.Nodes[2];

    public Container Backend { get; } = null!;

    public Container Client { get; } = null!;

    public string Token => Manager.Cli("token", "show", "--quiet", "worker").Text;

    public bool Answers() => Client.Exec("curl", "-s", "-m", "1", "http://web/").Code == 0;

    public void Dispose() => Cluster.Dispose();
}

/// <summary>A node is one machine, wherever that is.</summary>
public sealed class OneMachineTests(WorkerCluster world) : IClassFixture<WorkerCluster>
{
    [Fact]
    public void A_copy_of_a_machine_takes_nothing_from_it_is_told_so_and_becomes_a_node_of_its_own()
    {
        var (worker, copy) = (world.Worker, world.Spare);
        var steady = world.Client.AskSteadily("http://web/");
        Commands.Run("cp", "-a", $"{worker.State}/.", copy.State).Succeeded();
        File.Delete($"{copy.State}/keeper.sock");
        using (OwnMachine.Start(world.Cluster, copy))
        {
            Wait.Until("the copy says what it is", () => Identity(copy).Contains("has a copy of its", StringComparison.Ordinal),
                seen: () => Identity(copy));
            Assert.Contains("overlaynet join", Identity(copy), StringComparison.Ordinal);

            // The node's own next run is not taken for the copy, nor the copy for it.
            worker.Kill();
            worker.Start();
            Wait.Until("the node knows of its copy", () => Identity(worker).Contains(copy.Address, StringComparison.Ordinal),
                seen: () => Identity(worker));
            Assert.Equal(worker.Address, (string?)world.Manager.CliJson("node", "inspect", worker.Name)[0]!["address"]);

            copy.Cli("leave");
            copy.Cli("join", "--token", world.Token, "--address", copy.Address, "--name", copy.Name, world.Manager.Address);
            Assert.Equal(3, world.Manager.Get("/v1/nodes").AsArray().Count);
            world.Manager.Cli("node", "rm", "--force", copy.Name);
        }
        Assert.Contains(world.Manager.Get("/v1/endpoints").AsArray(),
            endpoint => (string?)endpoint!["id"] == world.Backend.EndpointId);
        var result = steady.Finish();
        Assert.True(result.Failed == 0, string.Join('\n', result.Errors));
    }

    [Fact]
    public void A_worker_is_followed_to_the_address_that_its_host_or_its_configuration_has_now()
    {
        var worker = world.Worker;
        var config = $"{worker.Directory}/config.yaml";
        var configured = File.ReadAllText(config);
        worker.Stop();
        File.WriteAllText(config, configured.Replace($"  address: {worker.Address}\n", "", StringComparison.Ordinal));
        worker.Start();
        Wait.Until("it has taken its " +
            "settings", () => File.Exists($"{worker.State}/identity/settings.json")
                && !File.ReadAllText($"{worker.State}/identity/settings.json").Contains("address", StringComparison.Ordinal));

        // As a DHCP server does, under way.
        Readdress(worker, worker.Address, "192.0.2.22");
        Wait.Until("it is followed", world.Answers, seen: () => world.Manager.Cli("status").Output + worker.Cli("status").Output);
        Assert.Equal("192.0.2.22", (string?)world.Manager.CliJson("node", "inspect", worker.Name)[0]!["address"]);

        worker.Stop();
        Readdress(worker, "192.0.2.22", worker.Address);
        File.WriteAllText(config, configured);
        worker.Start();
        Wait.Until("it is followed back", world.Answers, seen: () => world.Manager.Cli("status").Output + worker.Cli("status").Output);
        Wait.Until("nothing is said of its address", () => !Identity(worker).Contains("underlay", StringComparison.Ordinal),
            seen: () => Identity(worker));
    }

    private static void Readdress(ClusterNode node, string from, string to)
    {
        Commands.Run("ip", "-n", node.Netns, "addr", "del", $"{from}/24", "dev", "eth0").Succeeded();
        Commands.Run("ip", "-n", node.Netns, "addr", "add", $"{to}/24", "dev", "eth0").Succeeded();
        Commands.Run("ip", "-n", node.Netns, "route", "replace", "default", "via", "192.0.2.254").Succeeded();
    }

    /// <summary>What a node's status says of its identity; empty: nothing is wrong.</summary>
    private static string Identity(ClusterNode node) =>
        node.Status()["parts"]!.AsArray().FirstOrDefault(part => (string?)part!["name"] == "identity") is { } part
            ? $"{part["lastError"]} {part["detail"]}"
            : "";
}
