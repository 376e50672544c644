using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Docker;

public sealed class DockerSnapTests(DockerCluster cluster) : DockerSnapScenarios(cluster), IClassFixture<DockerCluster>;

/// <summary>The second host's dockerd receives the host's mounts but passes none back, as in a snap.</summary>
public abstract class DockerSnapScenarios
{
    private const string Client = "/first_packet";
    private readonly DockerCluster _cluster;
    private readonly DockerHost _host;

    protected DockerSnapScenarios(DockerCluster cluster)
    {
        (_cluster, _host) = (cluster, cluster.Hosts[1]);
        var dockerd = File.ReadAllText($"{_host.Directory}/docker.pid").Trim();
        Commands.Run("nsenter", $"--mount=/proc/{dockerd}/ns/mnt", "mount", "--make-rslave", _host.Directory).Succeeded();
    }

    [Fact]
    public void A_container_works_from_its_first_packet_and_after_a_restart_of_the_daemon_and_leaves_no_pin()
    {
        using var network = new FirstPacketNetwork(_cluster.Cluster, _cluster.Hosts[0].Node, ["auto", "nft"]);
        _cluster.AwaitNetwork(network.Name);
        _cluster.CreateNetwork("second");
        // Where a dockerd of another root finds it.
        File.Copy(FirstPacketNetwork.Client, _host.Directory + Client);

        _host.Run("run", "-d", "--name", "confined", "--network", network.Name, "-v", $"{_host.Directory}{Client}:{Client}:ro",
            Images.Busybox, "sh", "-c", $"{Client} {string.Join(' ', network.Targets)}; exec sleep 1d");

        Wait.Until("it has asked every target", () => _host.Run("logs", "confined").Lines.Count >= network.Targets.Count,
            seen: () => _host.Run("logs", "confined").ToString());
        network.AssertAllAnswered(_host.Run("logs", "confined").Output);
        var pin = AwaitPin("confined", network.Name);
        _host.Node.Kill();
        _host.Node.Start();
        _host.Run("network", "connect", "second", "confined");
        Assert.Equal(pin, AwaitPin("confined", "second"));
        network.AssertAllAnswered(_host.Exec("confined", [Client, .. network.Targets]).Output);
        Assert.Contains($"default via {Gateway(network.Name)}", _host.Exec("confined", "ip", "route").Output, StringComparison.Ordinal);

        _host.Run("rm", "--force", "confined");
        Wait.Until("the pin is removed", () => !File.Exists(pin));
    }

    [Fact]
    public void Status_names_a_container_whose_namespace_cannot_be_pinned()
    {
        _cluster.CreateNetwork("hidden");
        _host.Run("run", "-d", "--name", "unseen", "--network", "hidden", Images.Busybox, "sleep", "1d");
        var pin = AwaitPin("unseen", "hidden");
        _host.Node.Stop();
        Commands.Run("ip", "netns", "delete", Path.GetFileName(pin)).Succeeded();
        Directory.CreateDirectory(pin);
        try
        {
            _host.Node.Start();

            Wait.Until("status reports it",
                () => _host.Node.TryCli("status").Output.Contains("container unseen", StringComparison.Ordinal));
            Assert.Contains("rshared", _host.Node.TryCli("doctor", "--quick").Output, StringComparison.Ordinal);
        }
        finally
        {
            Directory.Delete(pin);
        }

        Assert.Equal(pin, AwaitPin("unseen", "hidden"));
        _host.Run("rm", "--force", "unseen");
        Wait.Until("the pin is removed", () => !File.Exists(pin));
    }

    private string Gateway(string network) => (string)_host.Node.Get($"/v1/networks/{network}")["gateway4"]!;

    /// <returns>The namespace path of the container's endpoint, once that is healthy.</returns>
    private string AwaitPin(string container, string network)
    {
        var address = _host.Address(container, network);
        Wait.Until("it is ready", () => _cluster.Endpoints(network).Contains((container, address, "healthy")));
        var path = (string)_cluster.Hosts[0].Node.Get("/v1/endpoints").AsArray()
            .Single(one => (string?)one!["address4"] == address)!["netns"]!;
        Assert.StartsWith("/run/netns/", path, StringComparison.Ordinal);
        return path;
    }
}
