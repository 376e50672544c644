using System.Text.Json.Nodes;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Consul;

/// <summary>Nomad on a worker, and Traefik, Prometheus and the consul command on a worker without containers.</summary>
public sealed class RealClientTests : IDisposable
{
    private readonly Cluster _cluster = Cluster.Start(3, 4, ConsulClient.Settings);

    private ClusterNode Runner => _cluster.Nodes[1];

    private ClusterNode Edge => _cluster.Nodes[2];

    public void Dispose() => _cluster.Dispose();

    [Theory]
    [InlineData("host", "host", "\"http\"", "$NOMAD_PORT_http", "192.0.2.2:")]
    [InlineData("cni/app", "alloc", "8080", "8080", "10.40.0.")]
    public void Nomad_runs_a_job_that_Traefik_routes_to_and_Prometheus_discovers(string network, string mode, string port, string listen,
        string address)
    {
        _cluster.Nodes[0].Cli("network", "create", "--subnet", "10.40.0.0/24", "app");
        var edge = new ConsulClient(Edge.Netns);
        edge.Register("{'Name':'db','Port':5432}");
        using var nomad = StartNomad();
        using var traefik = Start(Edge, "traefik", "--global.checknewversion=false", "--entrypoints.web.address=127.0.0.1:8000",
            "--providers.consulcatalog.exposedbydefault=false", "--providers.consulcatalog.watch=true");
        using var prometheus =
            Start(Edge, "prometheus", $"--storage.tsdb.path={_cluster.Directory}/tsdb", "--config.file=" + Write("prom.yml",
            "scrape_configs: [{job_name: web, scrape_interval: 1s, consul_sd_configs: [{tags: [scrape], refresh_interval: 1s}]}]"));
        string Page() => Commands.In(Edge.Netns, "curl", "-sm", "5", "-H", "Host: web.example", "127.0.0.1:8000/metrics").Text;
        string Targets() => string.Join(' ', JsonNode.Parse(Commands.In(Edge.Netns, "curl", "-s", "127.0.0.1:9090/api/v1/targets").Text)!
            ["data"]!["activeTargets"]!.AsArray().Select(one => $"{one!["health"]} {one["labels"]!["instance"]}"));
        try
        {
            // Returns when the deployment is healthy, which takes passing checks.
            var run = Run(Runner, "nomad", "job", "run", Write("web.nomad", Job(network, mode, port, listen)));
            Assert.True(run.Code == 0, $"{nomad.Output}\n{run}");

            Wait.Until("Traefik routes to the job", () => Page() == "answer 42\n# 192.0.2.3:5432", seen: () => Page() + traefik.Output);
            Wait.Until("Prometheus scrapes it", () => Targets().StartsWith($"up {address}", StringComparison.Ordinal), seen: Targets);
            edge.Register("{'Name':'db','Port':5433}");
            Wait.Until("the template is rendered again", () => Page().EndsWith(":5433", StringComparison.Ordinal), seen: Page);
            Assert.Equal(3, edge.Get("health/checks/web").AsArray().Count(check => $"{check!["Status"]}" == "passing"));
            Assert.DoesNotMatch(@"(?i)\[(WARN|ERROR)\] +consul", nomad.Output);
        }
        finally
        {
            Run(Runner, "nomad", "job", "stop", "-detach", "web");
            Wait.Until("the task has ended", () => !Run(Runner, "nomad", "job", "allocs", "web").Text.Contains("running"));
            nomad.End();
        }
        edge.Until("web", "");
        Wait.Until("Traefik and Prometheus have dropped it", () => (Page(), Targets()) == ("404 page not found", ""));
    }

    [Fact]
    public void The_consul_command_works()
    {
        string Consul(params string[] arguments) => Run(Edge, "consul", arguments).Succeeded().Text;
        var file =
            Write("api.hcl", """service { name = "api" id = "a/1" port = 80 tags = ["v1"] check { ttl = "1h" status = "passing" } }""");

        Consul("services", "register", file);

        Assert.Matches(@"(?s)node1 .* alive +server +1\.8\.0.*node3 .* alive +client", Consul("members"));
        Assert.Matches("api +v1", Consul("catalog", "services", "-tags"));
        Assert.Matches(@"node3 .*192\.0\.2\.3", Consul("catalog", "nodes", "-service", "api"));
        Assert.Matches("overlaynet_version", Consul("info"));
        Assert.Matches("\"a/1\"", Consul("watch", "-type", "service", "-service", "api", "-passingonly", "true"));
        Consul("maint", "-enable", "-service", "a/1", "-reason", "upgrade");
        Assert.Matches("(?s)a/1.*upgrade", Consul("maint"));
        Assert.Matches("No key exists", Run(Edge, "consul", "kv", "get", "a").Error);
        Assert.Matches("no key-value store", Run(Edge, "consul", "kv", "put", "a", "b").Error);
        Assert.Matches("sessions or locks", Run(Edge, "consul", "lock", "a", "true").Error);
        Consul("services", "deregister", file);
        Assert.Equal("consul", Consul("catalog", "services"));
    }

    private static string Job(string network, string mode, string port, string listen) => $$$"""
        job "web" {
          update {
            min_healthy_time  = "1s"
            healthy_deadline  = "60s"
            progress_deadline = "70s"
          }
          group "web" {
            network {
              mode = "{{{network}}}"
              port "http" {}
            }
            service {
              name         = "web"
              port         = {{{port}}}
              address_mode = "{{{mode}}}"
              tags         = ["scrape", "traefik.enable=true", "traefik.http.routers.web.rule=Host(`web.example`)"]
              dynamic "check" {
                for_each = ["http", "tcp"]
                content {
                  type         = check.value
                  path         = "/metrics"
                  address_mode = "{{{mode}}}"
                  interval     = "2s"
                  timeout      = "2s"
                }
              }
              check {
                type     = "script"
                task     = "server"
                command  = "/bin/true"
                interval = "2s"
                timeout  = "2s"
              }
            }
            task "server" {
              driver = "raw_exec"
              config {
                command = "/bin/sh"
                args    = ["-c", "exec python3 -m http.server --directory local {{{listen}}}"]
              }
              template {
                destination = "local/metrics"
                change_mode = "noop"
                data = "answer {{ keyOrDefault \"web/answer\" \"42\" }}\n{{ range service \"db\" }}# {{ .Address }}:{{ .Port }}\n{{ end }}"
              }
            }
          }
        }
        """;

    private BackgroundProcess StartNomad()
    {
        var plugin = JsonNode.Parse(Runner.Cli("cni", "config", "--network", "app").Output)!;
        plugin["plugins"]![0]!["socket"] = Runner.Socket;
        Write("cni/app.conflist", plugin.ToJsonString());
        var nomad = Start(Runner, "nomad", "agent", "-dev", "-log-level", "warn", "-config", Write("nomad.hcl", $$"""
            disable_update_check = true
            client {
              network_interface = "eth0"
              cpu_total_compute = 2000
              cni_path          = "{{Tree.Out}}/cni"
              cni_config_dir    = "{{_cluster.Directory}}/cni"
              options { "driver.allowlist" = "raw_exec", "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean" }
            }
            plugin "raw_exec" { config { enabled = true, no_cgroups = true } }
            """));
        try
        {
            Wait.Until("Nomad is ready", () => Run(Runner, "nomad", "node", "status").Text.Contains("ready"), TimeSpan.FromMinutes(1),
                () => nomad.Output);
            return nomad;
        }
        catch
        {
            nomad.Dispose();
            throw;
        }
    }

    private string Write(string name, string text)
    {
        var path = $"{_cluster.Directory}/{name}";
        Directory.CreateDirectory(Path.GetDirectoryName(path)!);
        File.WriteAllText(path, text);
        return path;
    }

    /// <summary>Without a mount namespace of its own, so that the daemon sees the network namespaces that Nomad creates.</summary>
    private static BackgroundProcess Start(ClusterNode node, string program, params string[] arguments) =>
        BackgroundProcess.InHost("nsenter", [$"--net=/run/netns/{node.Netns}", $"{ConsulClient.Programs}/{program}", .. arguments]);

    private static CommandResult Run(ClusterNode node, string program, params string[] arguments) =>
        Commands.Run(TimeSpan.FromMinutes(2), "ip", ["netns", "exec", node.Netns, $"{ConsulClient.Programs}/{program}", .. arguments]);
}
