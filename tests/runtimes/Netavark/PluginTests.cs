using System.Text.Json.Nodes;
using OverlayNet.TestHarness;

namespace OverlayNet.RuntimeTests.Netavark;

/// <summary>The netavark plugin, called as netavark calls it. The soak NetavarkPodmanTests has a real podman 5.</summary>
public sealed class PluginTests
{
    [Fact]
    public void After_setup_the_first_packet_works_and_teardown_removes_the_endpoint()
    {
        using var cluster = Cluster.Start(2);
        using var network = new FirstPacketNetwork(cluster, cluster.Nodes[0], ["auto"]);
        var container = cluster.AddContainer("job", cluster.Nodes[1]);
        var call = $$$"""
            {"container_id":"752947ff91f961eb","container_name":"job","port_mappings":[],"network_options":{"interface_name":"eth0"},
             "network":{"name":"front","id":"aa11","driver":"overlaynet","options":{"network":"{{{network.Name}}}"}} }
            """;

        var status = JsonNode.Parse(Plugin("setup"))!;
        // podman writes this file from the answer.
        Directory.CreateDirectory($"/etc/netns/{container.Netns}");
        File.WriteAllText($"/etc/netns/{container.Netns}/resolv.conf", $"nameserver {status["dns_server_ips"]![0]}\n");
        network.AssertAllAnswered(container.Exec(FirstPacketNetwork.Client, network.Targets).Output);

        Assert.Contains("job", EndpointNames());
        Plugin("teardown");
        Assert.DoesNotContain("job", EndpointNames());

        string Plugin(string verb) => Commands.Run("sh", "-c", "printf %s \"$0\" | \"$@\"", call, Path.Combine(Tree.Out, "overlaynet"),
            "--socket", container.Node.Socket, "netavark", verb, container.NetnsPath).Succeeded().Output;

        IEnumerable<string?> EndpointNames() => cluster.Nodes[0].Get("/v1/endpoints").AsArray().Select(one => (string?)one!["name"]);
    }
}
