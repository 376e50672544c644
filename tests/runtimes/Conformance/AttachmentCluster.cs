using System.Text.Json.Nodes;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Conformance;

/// <summary>A manager and a worker, each with a dockerd; a dual-stack network 'app' with a service 'web'; a client on the worker.</summary>
public sealed class AttachmentCluster : IDisposable
{
    private readonly Container _client;
    private int _containers;

    public AttachmentCluster()
    {
        Cluster = Cluster.Start(2);
        Hosts = [.. Cluster.Nodes.Select(node => new DockerHost(node))];
        try
        {
            Parallel.ForEach(Hosts, host =>
            {
                host.Start();
                host.Import(Images.Busybox);
            });
            Manager.Cli("network", "create", "--subnet", "10.10.0.0/24", "--subnet6", "fd00:10::/64", "app");
            Manager.Cli("service", "create", "--network", "app", "--port", "80", "web");
            _client = Cluster.Attach("client", Worker, "app");
            foreach (var host in Hosts)
                Wait.Until($"Docker on {host.Node.Name} has the network", () => host.TryRun("network", "inspect", "app").Code == 0);
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    public Cluster Cluster { get; }
    public IReadOnlyList<DockerHost> Hosts { get; }
    public ClusterNode Manager => Cluster.Nodes[0];
    public ClusterNode Worker => Cluster.Nodes[1];

    /// <summary>A container that is not attached yet.</summary>
    public Workload New(string runtime, ClusterNode node, string name) => runtime switch
    {
        "docker" => new DockerWorkload(Hosts[node.Index - 1], name),
        "cni" => new CniWorkload(Namespace(node), name),
        "netavark" => new NetavarkWorkload(Namespace(node), name),
        _ => new AttachWorkload(Namespace(node), name),
    };

    public Container Namespace(ClusterNode node) => Cluster.AddContainer($"box{Cluster.Number(++_containers)}", node);

    /// <summary>A request to a node's API; much faster than starting the command line.</summary>
    public static JsonNode Api(ClusterNode node, string path, params string[] options) => JsonNode.Parse(
        Commands.Run("curl", ["-sSf", "--unix-socket", node.Socket, .. options, $"http://localhost{path}"]).Succeeded().Output)!;

    /// <summary>The containers in the registry, without the client, by name.</summary>
    public Dictionary<string, JsonNode> Endpoints() => Api(Manager, "/v1/endpoints").AsArray()
        .Where(endpoint => (string?)endpoint!["kind"] == "container" && (string?)endpoint["name"] != "client")
        .ToDictionary(endpoint => (string)endpoint!["name"]!, endpoint => endpoint!);

    /// <summary>Waits until the registry has exactly these containers, all ready. Docker reports a name only after the start.</summary>
    public Dictionary<string, JsonNode> Expect(params string[] names)
    {
        Dictionary<string, JsonNode> found = [];
        Wait.Until($"the endpoints are [{string.Join(", ", names)}]", () => (found = Endpoints()).Keys.ToHashSet().SetEquals(names)
            && found.Values.All(endpoint => (string?)endpoint["state"] == "healthy"), seen: () => string.Join('\n', found.Values));
        return found;
    }

    /// <summary>Waits until the client resolves a name to exactly the addresses of these objects, in both families.</summary>
    public void ExpectResolves(string name, params JsonNode[] targets)
    {
        var expected = targets.SelectMany(target => (string[])[(string)(target["address4"] ?? target["vip4"])!,
            (string)(target["address6"] ?? target["vip6"])!]).ToHashSet();
        IReadOnlyList<string> answer = [];
        var fqdn = $"{name}.app.overlay.internal";
        Wait.Until($"{name} resolves to [{string.Join(", ", expected)}]",
            () => expected.SetEquals(answer = _client.Exec("dig", "+short", "@10.10.0.1", fqdn, "A", fqdn, "AAAA").Lines),
            seen: () => string.Join(", ", answer));
    }

    public void Dispose()
    {
        Parallel.ForEach(Hosts, host => host.Dispose());
        Cluster.Dispose();
    }
}
