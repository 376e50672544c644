using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Docker;

public sealed class ComposeImportTests(DockerCluster cluster) : ComposeImportScenarios(cluster), IClassFixture<DockerCluster>;

/// <summary>Import, apply and <c>docker compose up</c> on two hosts, without editing any file.</summary>
public abstract class ComposeImportScenarios(DockerCluster cluster)
{
    private readonly DockerHost _one = cluster.Hosts[0], _two = cluster.Hosts[1];

    [Fact]
    public void Two_projects_on_a_shared_network_keep_their_names_and_ports()
    {
        Deploy("blog", 8081, 9081);
        Deploy("wiki", 8082, 9082);

        foreach (var (project, published, local) in new[] { ("blog", 8081, 9081), ("wiki", 8082, 9082) })
        {
            // The client is on the other host, where Docker knows no container of these services.
            string Ask(string name, string port) => _two.Exec($"{project}-client-1", "nc", name, port).Text;
            Assert.Equal([$"{project}-db", $"{project}-web", $"{project}-unlisted"],
                [Ask("db", "5432"), Ask("web", "80"), Ask("web", "81")]);
            Assert.Equal($"{project}-web", Connect(_two.Node, _two.Node.Address, published));
            Assert.Equal($"{project}-db", Connect(_one.Node, "127.0.0.1", local));
            Assert.Equal(["", ""], cluster.Hosts.Select(host => Connect(_two.Node, host.Node.Address, local)));
        }
        Assert.Equal(["blog-web-1", "wiki-web-1"], [Assert.Single(Backends("proxy", "web")), Assert.Single(Backends("proxy", "wiki_web"))]);

        var stranger = ComposeProgram.Run(Path.Combine(_one.Directory, "blog"), _one.Socket, "-p", "other", "up", "-d", "db");
        Assert.Contains("other-default declared as external", stranger.Error, StringComparison.Ordinal);

        // This container sees a service named web on each of its networks. It gets its own project's, and still finds other names.
        string[] Resolve(string name) =>
            _one.Exec("wiki-web-1", "getent", "hosts", name).Succeeded().Text.Split(' ', StringSplitOptions.RemoveEmptyEntries);
        Assert.Equal(Resolve("web.wiki-default.overlay.internal"), Resolve("web"));
        Assert.Equal(Resolve("web")[0], Resolve("web.wiki_default")[0]);
        Assert.Equal(_one.Address("blog-web-1", "proxy"), Resolve("blog-web-1")[0]);
    }

    [Fact]
    public void A_service_binds_to_its_own_name_and_checks_its_health_through_it()
    {
        var directory = Directory.CreateDirectory(Path.Combine(_one.Directory, "self")).FullName;
        static string Server(string bind, string check) => $$"""
            image: {{Images.Debian}}
                command: [socat, "TCP4-LISTEN:9092,fork,bind={{bind}}", "SYSTEM:echo {{bind}}"]
                healthcheck: {test: [CMD, socat, -u, "TCP4:{{check}}:9092", "-"], interval: 1s, retries: 60}
            """;
        File.WriteAllText($"{directory}/compose.yaml", $$$"""
            services:
              kafka:
                {{{Server("kafka", "kafka")}}}
              named:
                {{{Server("named", "named")}}}
                hostname: box
                extra_hosts: {other: 127.0.0.9}
              store:
                {{{Server("store", "s3")}}}
                networks: {default: {aliases: [s3]}}
              client:
                image: {{{Images.Busybox}}}
                command: [sleep, 1d]
            """);
        ImportAndApply(directory, "self-default");
        string[] servers = ["kafka", "named", "store"];

        ComposeProgram.Run(directory, _one.Socket, ["up", "-d", "--wait", .. servers]).Succeeded();
        Wait.Until("the backends are healthy", () => servers.All(server => Backends("self-default", server).Count == 1));
        ComposeProgram.Run(directory, _two.Socket, "up", "-d", "client").Succeeded();

        Assert.Equal(servers, servers.Select(server => _two.Exec("self-client-1", "nc", server, "9092").Text));
        Assert.Equal("box", _one.Exec("self-named-1", "cat", "/etc/hostname").Text);
        Assert.StartsWith("127.0.0.9 ", _one.Exec("self-named-1", "getent", "hosts", "other").Text, StringComparison.Ordinal);
        // For other containers, the name still means the service VIP.
        var resolved = _one.Exec("self-store-1", "getent", "hosts", "kafka").Succeeded().Text.Split(' ')[0];
        Assert.NotEqual(_one.Address("self-kafka-1", "self-default"), resolved);
    }

    [Fact]
    public void Peers_on_two_hosts_whose_health_checks_need_each_other_become_healthy()
    {
        var directory = Directory.CreateDirectory(Path.Combine(_one.Directory, "peers")).FullName;
        static string Member(string peer) => $$"""
            image: {{Images.Debian}}
                command: [socat, "TCP4-LISTEN:2380,fork", "SYSTEM:echo member"]
                healthcheck: {test: [CMD, socat, -u, "TCP4:{{peer}}:2380", "-"], interval: 1s, retries: 120}
            """;
        File.WriteAllText($"{directory}/compose.yaml", $"services:\n  n1:\n    {Member("n2")}\n  n2:\n    {Member("n1")}\n");
        ImportAndApply(directory, "peers-default");

        ComposeProgram.Run(directory, _one.Socket, "up", "-d", "n1").Succeeded();
        ComposeProgram.Run(directory, _two.Socket, "up", "-d", "--wait", "n2").Succeeded();

        ComposeProgram.Run(directory, _one.Socket, "up", "-d", "--wait", "n1").Succeeded();
    }

    private void ImportAndApply(string directory, params string[] networks)
    {
        File.WriteAllText($"{directory}/overlaynet.yaml",
            _two.Node.Cli("import", "compose", $"{directory}/compose.yaml", "--override", $"{directory}/compose.override.yaml").Output);
        cluster.Manager.Cli("apply", "--prune", "-f", $"{directory}/overlaynet.yaml");
        foreach (var network in networks)
            cluster.AwaitNetwork(network);
    }

    private void Deploy(string project, int published, int local)
    {
        var directory = Directory.CreateDirectory(Path.Combine(_one.Directory, project)).FullName;
        string Listen(int port, string answer) => $"socat TCP-LISTEN:{port},fork,reuseaddr 'SYSTEM:echo {project}-{answer}'";
        File.WriteAllText($"{directory}/compose.yaml", $$"""
            services:
              web:
                image: {{Images.Debian}}
                command: [sh, -c, "{{Listen(81, "unlisted")}} & exec {{Listen(80, "web")}}"]
                ports: ["{{published}}:80"]
                networks: [default, proxy]
              db:
                image: {{Images.Debian}}
                command: [sh, -c, "exec {{Listen(5432, "db")}}"]
                ports: ["127.0.0.1:{{local}}:5432"]
              client:
                image: {{Images.Busybox}}
                command: [sleep, 1d]
            networks:
              proxy: {external: true}
            """);
        ImportAndApply(directory, $"{project}-default", "proxy");
        ComposeProgram.Run(directory, _one.Socket, "up", "-d", "web", "db").Succeeded();
        var web = project == "blog" ? "web" : $"{project}_web";
        Wait.Until("the backends are healthy", () => new[] { ($"{project}-default", web), ($"{project}-default", "db"), ("proxy", web) }
            .All(service => Backends(service.Item1, service.Item2).Count == 1));
        ComposeProgram.Run(directory, _two.Socket, "up", "-d", "client").Succeeded();
    }

    private IReadOnlyList<string> Backends(string network, string service) =>
    [
        .. cluster.Manager.Cli("endpoint", "ls", "--network", network, "--service", service, "--format", "{{.Name}} {{.State}}").Lines
            .Where(line => line.EndsWith(" healthy", StringComparison.Ordinal)).Select(line => line.Split(' ')[0]),
    ];

    private static string Connect(ClusterNode from, string address, int port) =>
        Commands.In(from.Netns, "socat", "-u", $"TCP:{address}:{port},connect-timeout=3", "-").Text;
}
