using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Consul;

public sealed class HAProxyTests
{
    [Fact]
    public void With_default_settings_it_uses_the_same_servers_of_a_name_that_has_too_many_for_one_answer()
    {
        using var cluster = Cluster.Start(1, 4, ConsulClient.Settings);
        var (node, agent) = (cluster.Nodes[0], new ConsulClient(cluster.Nodes[0].Netns));
        for (var i = 1; i <= 40; i++)
            agent.Register($"{{'Name':'api','ID':'{i}','Address':'198.51.100.{i}','Port':80}}");
        var (file, socket) = ($"{cluster.Directory}/haproxy.cfg", $"{cluster.Directory}/haproxy.sock");
        File.WriteAllText(file, $"""
            global
              stats socket {socket}
            resolvers consul
              nameserver node 127.0.0.1:8600
            listen api
              bind 127.0.0.1:8080
              server-template api 50 api.service.consul:80 resolvers consul init-addr none

            """);
        string Show(string what) => Commands.RunWithInput($"show {what}\n", TimeSpan.FromSeconds(10), "socat", "-", socket).Output;
        List<string> Servers() => [.. Show("servers state").Split(' ').Where(word => word.StartsWith("198.", StringComparison.Ordinal))];
        int Answers() => int.Parse(Show("resolvers").Split('\n').First(line => line.Contains(" valid:")).Split(':')[1]);

        using var haproxy = BackgroundProcess.In(node.Netns, "/usr/sbin/haproxy", "-db", "-f", file);

        Wait.Until("it has the servers that fit", () => Servers().Count == 29, seen: () => Show("resolvers") + haproxy.Output);
        var (first, answers) = (Servers(), Answers());
        Wait.Until("it has asked three more times", () => Answers() >= answers + 3, seen: () => Show("resolvers"));
        Assert.Equal(first, Servers());
    }
}
