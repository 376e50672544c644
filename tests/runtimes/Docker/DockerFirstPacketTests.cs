using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Docker;

/// <summary>The first packet of a Docker container's process works. The backends are on the second host.</summary>
public sealed class DockerFirstPacketTests : IClassFixture<DockerCluster>, IDisposable
{
    private const string Client = "/first_packet";
    private readonly DockerCluster _cluster;
    private readonly ITestOutputHelper _output;
    private readonly FirstPacketNetwork _network;
    private readonly DockerHost _host;

    public DockerFirstPacketTests(DockerCluster cluster, ITestOutputHelper output)
    {
        (_cluster, _output, _host) = (cluster, output, cluster.Hosts[0]);
        _network = new FirstPacketNetwork(cluster.Cluster, cluster.Hosts[1].Node, ["auto", "nft", "ebpf"]);
        cluster.AwaitNetwork(_network.Name);
    }

    private static string[] Image => ["-v", $"{FirstPacketNetwork.Client}:{Client}:ro", Images.Busybox];

    [Fact]
    public void A_new_container_reaches_everything_at_once_on_either_host()
    {
        foreach (var host in _cluster.Hosts)
            _network.AssertAllAnswered(RunOnce(host));
    }

    [Fact]
    public void So_does_a_restarted_container()
    {
        _host.Run(["run", "--name", "again", "--network", _network.Name, .. Image, Client, .. _network.Targets]);
        _host.Run("restart", "again");
        _host.Run("wait", "again");

        _network.AssertAllAnswered(_host.Run("logs", "again").Output, [.. _network.Targets, .. _network.Targets]);
    }

    [Fact]
    public void So_does_a_running_container_that_is_connected()
    {
        _cluster.CreateNetwork("closed", "--internal");
        _host.Run(["run", "-d", "--name", "joiner", "--network", "closed", .. Image, "sleep", "1d"]);

        _host.Run("network", "connect", _network.Name, "joiner");

        _network.AssertAllAnswered(_host.Exec("joiner", [Client, .. _network.Targets]).Output);
    }

    [Fact]
    public void Service_VIPs_work_when_the_process_starts_before_the_daemon_sees_its_namespace_and_connections_last()
    {
        string[] targets = [.. _network.Vips.SelectMany(vip => new[] { $"hold,{vip},80", $"udp,{vip},80" })];
        var daemon = Cluster.Number(_host.Node.Pid);
        // Docker runs the runtime after Join, and the runtime creates the namespace.
        _host.BeforeRuntime($"kill -STOP {daemon}");
        try
        {
            _host.Run(["run", "-d", "--name", "early", "--runtime", DockerHost.HookedRuntime, "--network", _network.Name, .. Image,
                "sh", "-c", $"{Client} {string.Join(' ', targets)}; exec sleep 1d"]);
            _network.AssertAllAnswered(string.Join('\n', AwaitLines("early", targets.Length)), targets);
        }
        finally
        {
            Commands.Run("kill", "-CONT", daemon).Succeeded();
        }

        var address = _host.Address("early", _network.Name);
        Wait.Until("the container has its own rules", () => _cluster.Endpoints(_network.Name).Contains(("early", address, "healthy")));
        string[] later = [.. _network.Vips.Where(vip => !vip.Contains(':')).Select(vip => $"tcp,{vip},80")];
        Assert.Equal(later.Select(target => $"{target} ok {address}").Order(), _host.Exec("early", [Client, .. later]).Lines.Order());
        _host.Exec("early", "touch", "/tmp/again").Succeeded();
        Assert.All(AwaitLines("early", targets.Length + _network.Vips.Count).Skip(targets.Length),
            line => Assert.Contains(" again ", line));
    }

    [Fact]
    public void The_first_query_is_answered_when_the_process_starts_before_the_daemon_sees_its_namespace()
    {
        const string target = "tcp,nft,80";
        var netns = _host.Node.NetworkNamespace(_network.Name);
        var daemon = Cluster.Number(_host.Node.Pid);
        _host.BeforeRuntime($"kill -STOP {daemon}");
        try
        {
            _host.Run(["run", "-d", "--name", "asks-early", "--runtime", DockerHost.HookedRuntime, "--network", _network.Name, .. Image,
                "sh", "-c", $"{Client} {target}; exec sleep 1d"]);
            Wait.Until("the query that Docker forwarded waits for the daemon", () =>
                Commands.AsRootIn(netns, "ss", "-Hlun", "sport", "=", ":10053").Text.Split(' ', StringSplitOptions.RemoveEmptyEntries)
                    is [_, not "0", ..]);
        }
        finally
        {
            Commands.Run("kill", "-CONT", daemon).Succeeded();
        }

        _network.AssertAllAnswered(AwaitLines("asks-early", 1)[0], [target]);
    }

    [Fact]
    [Trait("Category", "Soak")]
    public void Fifty_new_containers_are_answered_at_once_also_under_CPU_load()
    {
        const int containers = 50;
        foreach (var workers in new[] { 0, 4 * Environment.ProcessorCount })
        {
            using var load = workers == 0 ? null : BackgroundProcess.InHost("stress-ng", "--cpu", Cluster.Number(workers));
            var ownAddress = 0;
            for (var i = 0; i < containers; i++)
            {
                var output = RunOnce(_cluster.Hosts[i % 2]);
                _network.AssertAllAnswered(output);
                // The addresses that the servers in the network saw: one of each family, unless the node's own stood in.
                var seen = output.Split('\n').Where(line => line.Contains(",80 ok ")).Select(line => line.Split(' ')[2]);
                ownAddress += seen.Distinct().Count() == 2 ? 1 : 0;
            }
            _output.WriteLine($"{workers} busy processes: {containers} of {containers} containers had all {_network.Targets.Count} first " +
                $"requests answered, {ownAddress} of them all from their own address");
        }
    }

    public void Dispose() => _network.Dispose();

    private string RunOnce(DockerHost host) =>
        host.Run(["run", "--rm", "--network", _network.Name, .. Image, Client, .. _network.Targets]).Output;

    private IReadOnlyList<string> AwaitLines(string container, int count)
    {
        IReadOnlyList<string> lines = [];
        Wait.Until($"{count} lines from {container}", () => (lines = _host.Run("logs", container).Lines).Count >= count,
            seen: () => string.Join('\n', lines));
        return lines;
    }
}
