using System.Text.Json.Nodes;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Docker;

/// <summary>
/// Runs a project on one host under plain Compose and then imported, and compares what its containers and outside clients can do. The
/// projects have the shape of common self-hosted applications, with a web server in place of each program.
/// </summary>
public sealed class ComposeBehaviourTests(DockerCluster cluster) : IClassFixture<DockerCluster>, IDisposable
{
    private const string Box = $$"""
        x-box: &box
          image: {{Images.Busybox}}
          stop_signal: SIGKILL
          entrypoint: [sh, -c, 'mkdir -p /www; echo $$0 >/www/index.html; httpd -p 80 -h /www; httpd -p 5432 -h /www; exec sleep 1d']
        """;

    /// <summary>Side by side, because a name or address that leads nowhere takes a timeout.</summary>
    private const string Ask =
        """for url; do (answer=$(timeout 4 wget -qO- "http://$url/" 2>/dev/null) && echo "$url $answer") & done; wait""";

    private readonly DockerHost _host = cluster.Hosts[0];
    private readonly string _folder = Directory.CreateTempSubdirectory("overlaynet-behaviour-").FullName;

    public void Dispose() => Scratch.Remove(_folder);

    /// <param name="names">What each container tries to reach, beside every service and the outside.</param>
    /// <param name="lost">The one thing that no longer works; null: nothing.</param>
    /// <param name="change">What the import must say about that.</param>
    /// <param name="gained">What works only afterwards: the alias of a link is a name for the whole network.</param>
    [Theory]
    [InlineData("blog", "db:5432", """
        services:
          web: {<<: *box, command: [web], ports: ['8701:80'], depends_on: [db], environment: {DB_HOST: db}}
          db: {<<: *box, command: [db], volumes: ['data:/data'], ports: ['127.0.0.1:8702:5432']}
        volumes: {data: }
        """)]
    [InlineData("cloud", "cache files", """
        services:
          app: {<<: *box, command: [app], volumes: ['html:/html'], links: ['redis:cache'], networks: {default: {aliases: [files]}}}
          cron: {<<: *box, command: [cron], volumes: ['html:/html']}
          redis: {<<: *box, command: [redis], expose: ['6379']}
        volumes: {html: }
        """, null, null, "cron: cache redis", "redis: cache redis")]
    [InlineData("forge", "", """
        services:
          git: {<<: *box, command: [git], ports: ['8701:80', '8702:5432'], networks: [front, back]}
          db: {<<: *box, command: [db], networks: [back]}
          runner: {<<: *box, command: [runner], networks: [front]}
        networks: {front: , back: {internal: true}}
        """)]
    [InlineData("edge", "", """
        services:
          proxy: {<<: *box, command: [proxy], ports: ['8701:80'], networks: [front]}
          site: {<<: *box, command: [site], networks: [front, back], labels: {traefik.docker.network: edge_front}}
        networks: {front: , back: }
        """)]
    [InlineData("vault", "", """
        services:
          vault: {<<: *box, command: [vault], ports: ['8701:80'], healthcheck: {test: 'true', interval: 5m}}
          backup: {<<: *box, command: [backup]}
        """)]
    [InlineData("media", "", """
        services:
          vpn: {<<: *box, command: [vpn], ports: ['8701:80']}
          fetcher: {<<: *box, network_mode: 'service:vpn', entrypoint: [sleep, 1d]}
          library: {<<: *box, command: [library]}
        """)]
    [InlineData("filter", "10.71.0.53", """
        services:
          filter: {<<: *box, command: [filter], ports: ['192.0.2.1:8701:80'], environment: {UPSTREAM: 10.71.0.53}}
          resolver: {<<: *box, command: [resolver], networks: {default: {ipv4_address: 10.71.0.53}}}
        networks: {default: {ipam: {config: [{subnet: 10.71.0.0/24}]}}}
        """)]
    [InlineData("papers", "papers-store broker", """
        services:
          web: {<<: *box, command: [web], deploy: {replicas: 2}, depends_on: {setup: {condition: service_completed_successfully}}}
          setup: {<<: *box, entrypoint: [sh, -c, 'until wget -qO- http://db/; do sleep 1; done']}
          db: {<<: *box, command: [db], container_name: papers-store, hostname: broker, healthcheck: {test: 'false', interval: 5m}}
        """)]
    [InlineData("sandbox", "", """
        services:
          worker: {<<: *box, command: [worker], networks: [sealed]}
          api: {<<: *box, command: [api], networks: [sealed, default]}
        networks: {sealed: {external: true, name: sealed_net}}
        """)]
    [InlineData("cameras", "", """
        services:
          recorder: {<<: *box, command: [recorder], networks: [lan]}
          viewer: {<<: *box, command: [viewer]}
        networks: {lan: {external: true, name: camera_lan}}
        """)]
    [InlineData("home", "broker:8703", """
        services:
          hub: {<<: *box, command: [hub], extra_hosts: ['broker:10.72.0.1']}
        networks: {default: {ipam: {config: [{subnet: 10.72.0.0/24}]}}}
        """, "hub: broker:8703 host", "gateway 10.72.0.1")]
    [InlineData("monitor", "", """
        services:
          server: {<<: *box, command: [server]}
          agent:
            <<: *box
            depends_on: [server]
            environment: {SERVER_HOST: server}
            entrypoint:
              - sh
              - -c
              - |
                until peer=$$(resolve $$SERVER_HOST) && wget -qO- http://server/; do sleep 1; done
                printf 'A:%s\nD:*\n' $$peer >/tmp/allowed; mkdir /www; echo agent >/www/index.html
                exec httpd -f -p 0.0.0.0:80 -c /tmp/allowed -h /www
        """, "server: agent agent", "source address")]
    public void An_import_keeps_the_projects_behaviour(string name, string names, string yaml, string? lost = null, string? change = null,
        params string[] gained)
    {
        File.WriteAllText($"{_folder}/compose.yaml", $"name: {name}\n{Box}\n{yaml}\n");
        File.WriteAllText($"{_folder}/index.html", "host\n");
        using BackgroundProcess onHost = Serve(_host.Node.Netns, "0.0.0.0:8703"),
            outside = Serve(cluster.Cluster.Outside, "198.51.100.1:8703");
        if (name == "sandbox")
            _host.Run("network", "create", "--internal", "sealed_net");
        if (name == "cameras")
            _host.Run("network", "create", "--driver", "macvlan", "--opt", "parent=eth0", "--subnet", "10.73.0.0/24", "camera_lan");
        List<string> urls =
            [.. Compose("config", "--services").Lines, .. names.Split(' ', StringSplitOptions.RemoveEmptyEntries), "198.51.100.1:8703"];

        Compose("up", "--detach");
        var plain = Observe(name, urls);
        Wait.Until("all have started", () => plain.SetEquals(plain = Observe(name, urls)), TimeSpan.FromMinutes(2));
        Compose("down");
        Wait.Until("the node has reported that its bridges are gone",
            () => !$"{_host.Node.Get("/v1/nodes")}".Contains("\"10.7", StringComparison.Ordinal));
        var import = _host.Node.Cli("import", "compose", "--docker", _host.Socket, "--override", $"{_folder}/compose.override.yaml",
            $"{_folder}/compose.yaml");
        File.WriteAllText($"{_folder}/cluster.yaml", import.Output);
        _host.Node.Cli("apply", "-f", $"{_folder}/cluster.yaml");
        _host.Node.Cli("network", "ls", "--format", "{{.Name}}").Lines.ToList().ForEach(cluster.AwaitNetwork);
        try
        {
            Compose("up", "--detach");

            Assert.Contains(plain, line => line.EndsWith("198.51.100.1:8703 host", StringComparison.Ordinal));
            Assert.True(lost is null || plain.Remove(lost), string.Join('\n', plain));
            plain.UnionWith(gained);
            var imported = new HashSet<string>();
            Wait.Until("it behaves alike", () => plain.SetEquals(imported = Observe(name, urls)), TimeSpan.FromMinutes(1),
                () => $"lost: {string.Join(", ", plain.Except(imported))}\ngained: {string.Join(", ", imported.Except(plain))}");
            Assert.Matches(change is null ? "" : $"change at run time: .*{change}", import.Error);
        }
        finally
        {
            Compose("down", "--volumes");
            File.WriteAllText($"{_folder}/cluster.yaml", $"name: {name}\n");
            _host.Node.TryCli("apply", "--prune", "-f", $"{_folder}/cluster.yaml");
        }
    }

    private BackgroundProcess Serve(string netns, string address) =>
        BackgroundProcess.InHost("ip", "netns", "exec", netns, "busybox", "httpd", "-f", "-p", address, "-h", _folder);

    private CommandResult Compose(params string[] arguments) => ComposeProgram.Run(_folder, _host.Socket, arguments).Succeeded();

    /// <returns>A line for each request that is answered, and for each label that names one of its container's networks.</returns>
    private HashSet<string> Observe(string project, List<string> urls)
    {
        var containers =
            JsonNode.Parse(_host.Run(["inspect", .. _host.Run("ps", "-q", "--filter", $"label=com.docker.compose.project={project}").Lines])
            .Output)!.AsArray();
        List<Func<IEnumerable<string>>> clients =
        [
            () => FromHost("outside", cluster.Cluster.Outside, _host.Node.Address),
            () => FromHost("host", _host.Node.Netns, "127.0.0.1"),
            .. containers.Select<JsonNode?, Func<IEnumerable<string>>>(container => () =>
            {
                var labels = container!["Config"]!["Labels"]!;
                var label = container["NetworkSettings"]!["Networks"]![(string?)labels["traefik.docker.network"] ?? ""] is null ? []
                    : (string[])["label"];
                return _host.Exec((string)container["Id"]!, ["sh", "-c", Ask, "sh", .. urls]).Lines.Concat(label)
                    .Select(line => $"{labels["com.docker.compose.service"]}: {line}");
            }),
        ];
        return [.. clients.Select(client => Task.Run(client)).ToList().SelectMany(task => task.Result)];

        static IEnumerable<string> FromHost(string who, string netns, string address) =>
            Commands.In(netns, "env", "-i", "busybox", "sh", "-c", Ask, "sh", $"{address}:8701", $"{address}:8702")
                .Lines.Select(line => $"{who}: {line}");
    }
}
