using System.Text.Json.Nodes;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Balancing;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Docker;

/// <summary><c>overlaynet compose</c> on two hosts, with real sshd, dockerd and Compose.</summary>
public sealed class ComposeUpTests(DockerCluster cluster) : IClassFixture<DockerCluster>, IDisposable
{
    // A server without a HEALTHCHECK, which takes a moment to open its port.
    private const string Box = $$"""
        x-box: &box
          image: {{Images.Busybox}}
          stop_signal: SIGKILL
          command: [sh, -c, "mkdir -p /www; echo $$SAYS >>/www/index.html; sleep 2; exec httpd -f -h /www"]
        """;

    private readonly OperatorShell _shell = new(cluster);
    private string _project = "";

    public void Dispose()
    {
        _shell.Run(1, _project, "overlaynet compose down --volumes");
        _shell.Dispose();
    }

    [Fact]
    public void One_replica_on_one_host_is_updated_without_a_failed_request()
    {
        Project("single", "web: {<<: *box, environment: {SAYS: $V}, ports: ['8601:80'], x-overlaynet: {drain: 5s}}");
        Up("V=one");
        using var load = BackgroundProcess.In(cluster.Cluster.Outside, "sh", "-c",
            "while :; do curl -sS -m 5 http://192.0.2.2:8601/ 2>&1; sleep 0.05; done").Says("one");

        Assert.Contains("web: replace single-web-1 on node1", Up("V=two"), StringComparison.Ordinal);

        Assert.Equal(["one", "two"], load.Says("two").Output.Split('\n', StringSplitOptions.RemoveEmptyEntries).Distinct());
        Assert.Equal(["web node1"], Running());
        Assert.Contains("single is up to date: 1 container on 1 host", Up("V=two"), StringComparison.Ordinal);

        var before = Ids();
        Run("V=two overlaynet compose up --force-recreate web").Succeeded();
        Assert.NotEqual(before, Ids());
        Assert.Equal(["web node1"], Running());
        Assert.Matches("(?s)exit code 2.*no such service", $"{Run("V=two overlaynet compose up --force-recreate db")}");
        Assert.Matches("(?s)exit code 2.*cannot have port 8601:80", $"{Run("V=two overlaynet compose -p twin up")}");
        Assert.Matches("(?s)exit code 2.*a project of the same name",
            $"{Run("mkdir single; cd single; sed 's/web:/wiki:/; s/8601/8602/' ../*.yaml >compose.yaml; V=two overlaynet compose up")}");
    }

    [Fact]
    public void A_service_does_not_leave_its_images_volume_or_a_read_only_one_behind()
    {
        cluster.Hosts[0].Run("import", "--change", "VOLUME /data", Images.Tar(Images.Busybox), "stateful:1");
        Project("behind", "db: {<<: *box, image: 'stateful:1', deploy: {placement: {constraints: [node.hostname == $ON]}}}");
        Up("ON=node1");
        Assert.Matches("(?s)exit code 2.*without the data of behind-db-1 on node1", $"{Run("ON=node2 overlaynet compose up")}");
        Run("ON=node1 overlaynet compose down").Succeeded();

        cluster.Hosts[0].Run("volume", "create", "behind_site");
        Project("behind", "web: {<<: *box, volumes: ['site:/site:ro'], deploy: {replicas: 2}}", "volumes: {site: }");
        Assert.Matches("(?s)exit code 2.*node2 lacks the volume behind_site.*node1 has it", $"{Run("overlaynet compose up")}");
    }

    [Fact]
    public void A_database_starts_where_its_volume_is_and_nowhere_else()
    {
        using var upstream = NameServers.NameServer(cluster.Cluster.Outside, Cluster.OutsideAddress, NameServers.PublicAnswer);
        cluster.Hosts[1].Run("run", "--rm", "--network", "none", "-v", "store_data:/www", Images.Busybox, "sh", "-c",
            "echo orders >/www/index.html");
        Project("store", """
            db: {<<: *box, restart: always, environment: {SAYS: $V}, volumes: ['data:/www']}
            migrate: {<<: *box, depends_on: [db], command: [sh, -c, 'until wget -qO- http://db/; do sleep 1; done; sleep 2']}
            app: {<<: *box, deploy: {mode: global}, depends_on: {migrate: {condition: service_completed_successfully}}}
            """, "volumes: {data: }");

        Assert.Matches("(?s)can run only on node2, which has its data.*migrate-1 on node1 has finished.*app-1 on node1 is ready",
            Up("V=one"));

        Assert.Equal(["app node1", "app node2", "db node2"], Running());
        Assert.Empty(cluster.Hosts[0].Run("volume", "ls", "--quiet", "--filter", "name=store_data").Lines);
        Wait.Until("the job is no outage",
            () => Run("overlaynet status").Output.Contains("nothing needs attention", StringComparison.Ordinal),
            seen: () => Run("overlaynet status").Output);
        Assert.Contains("db: stop and replace store-db-1 on node2, without rollback", Up("V=two"), StringComparison.Ordinal);

        cluster.Hosts[0].Run("run", "-d", "--name", "second", "--network", "store-default", "--label", "overlaynet.service=db",
            Images.Busybox,
            "sh", "-c", ServicePool.Server("empty"));
        Wait.Until("it is an error", () => Run("overlaynet doctor --quick").Output.Contains("second on node1", StringComparison.Ordinal));
        Assert.Equal("orders one two orders one two",
            string.Join(' ', cluster.Hosts[0].Exec("store-app-1", "wget", "-qO-", "http://db/", "http://db/").Lines));
        cluster.Hosts[0].Run("rm", "--force", "second");

        cluster.Manager.Cli("node", "drain", "node2");
        var refused = Run("V=three overlaynet compose up");
        cluster.Manager.Cli("node", "activate", "node2");
        Assert.Matches("(?s)exit code 1.*service 'db' can run only on node2", $"{refused}");

        Assert.Contains("kept on node2: volume store_data", Run("overlaynet compose down").Succeeded().Output, StringComparison.Ordinal);
        Assert.Equal(("", ""), (string.Concat(Running()), cluster.Manager.Cli("network", "ls", "-q", "--filter", "name=store").Text));
        Assert.Single(cluster.Hosts[1].Run("volume", "ls", "--quiet", "--filter", "name=store_data").Lines);
    }

    [Fact]
    public void A_folder_with_data_is_not_left_behind_and_never_has_two_writers()
    {
        // It fails if another one still writes.
        const string db = "{<<: *box, volumes: ['./disk/data:/www'], environment: {SAYS: $V}, command: [sh, -c, " +
            "'rm -f /www/alive; sleep 1; [ ! -e /www/alive ] && httpd && while :; do touch /www/alive; sleep 0.2; done']";
        const string onNode2 = ", deploy: {placement: {constraints: [node.hostname == node2]}, update_config: {delay: 1s}}}";
        Project("folder", $"db: {db}}}");
        var dockerd = File.ReadAllText($"{cluster.Hosts[1].Directory}/docker.pid");
        Run($"mkdir disk; nsenter --mount --target {dockerd} sh -c \"mount -t tmpfs none $PWD/disk && mkdir $PWD/disk/data\"").Succeeded();
        Assert.Matches("(?s)exit code 2.*node1 lacks .*/disk/data.*node2 has it", $"{Run("overlaynet compose up")}");

        Project("folder", $"db: {db}{onNode2}");
        Assert.Matches("(?s)V.. variable is not set.*without update_config.delay", Up(""));
        Project("folder", $"renamed: {db}}}");
        Assert.Matches("(?s)exit code 2.*without the data of folder-db-1 on node2", $"{Run("overlaynet compose up")}");
        Project("folder", $"renamed: {db}{onNode2}");
        Up("");

        Assert.Equal(["renamed node2"], Running());
        Run("overlaynet compose down").Succeeded();
        Project("folder", $"renamed: {db}{onNode2.Replace("node2", "node1", StringComparison.Ordinal)}");
        Assert.Matches("(?s)exit code 2.*node1 lacks .*/disk/data.*node2 has it", $"{Run("overlaynet compose up")}");
    }

    [Fact]
    public void A_release_that_crashes_while_it_is_monitored_goes_back_and_an_inactive_profile_is_left_alone()
    {
        Project("late", """
            web: {<<: *box, command: [sh, -c, 'httpd; sleep $RUNS; exit 3'], expose: ['80'], deploy: {update_config: {monitor: '${FOR:-1s}'}}}
            admin: {<<: *box, profiles: [debug], expose: ['80']}
            """);
        Up("RUNS=1d COMPOSE_PROFILES=debug");

        Assert.Matches("(?s)exit code 1.*exited with code 3.*went back", $"{Run("RUNS=8 FOR=1m overlaynet compose up")}");
        var again = Up("RUNS=1d");
        Assert.Contains("late is up to date", again, StringComparison.Ordinal);
        Assert.DoesNotContain("not removed", again, StringComparison.Ordinal);
        Assert.Equal(["admin", "web"], Running().Select(one => one.Split(' ')[0]));
    }

    [Fact]
    public void A_killed_update_is_finished_by_the_next_run_and_a_failed_one_goes_back()
    {
        Project("again", """
            web: {<<: *box, environment: {SAYS: $V}, deploy: {replicas: 2}, expose: ['80'], x-overlaynet: {drain: '${DRAIN:-5s}'}}
            last: {<<: *box, depends_on: [web], expose: ['80'], entrypoint: [sh, -c, '${CRASH:-} exec "$$@"', sh]}
            """);
        Up("V=one");
        using (var killed = _shell.Start(1, _project, "env V=two overlaynet compose up"))
        {
            Wait.Until("a container is ready", () => killed.Output.Contains("is ready", StringComparison.Ordinal), TimeSpan.FromMinutes(2));
            killed.Kill();
        }

        Up("V=two");
        var updated = Ids();
        Assert.Equal(["last node1", "web node1", "web node2"], Running());
        var failed = Run("V=three DRAIN=6s CRASH='echo boom; exit 3;' overlaynet compose up");

        Assert.Matches("(?s)exit code 1.*exited with code 3.*boom.*went back to the previous containers", $"{failed}");
        Assert.Equal(updated, Ids());
        Assert.Equal(["two"], cluster.Hosts[0].Exec("again-last-1", "wget", "-qO-", "http://web/", "http://web/").Lines.Distinct());
        Assert.Contains("is up to date", Up("V=two"), StringComparison.Ordinal);
    }

    [Fact]
    public void Every_host_is_checked_before_any_change_and_a_local_image_is_copied()
    {
        cluster.Hosts[0].Run("import", "--change", "ENV OWN=1", Images.Tar(Images.Busybox), "own:1");
        const string web =
            "web: {<<: *box, image: '${IMAGE:-own:1}', deploy: {replicas: 2}, volumes: ['${FILE:-./compose.yaml}:/file:ro']}";
        Project("checked", web, "x-overlaynet: {hosts: {node2: '${URL:-ssh://192.0.2.2}'}}");
        foreach (var (setting, says) in new[]
        {
            ("URL=ssh://192.0.2.2:23", "cannot reach Docker on node2"), ("FILE=./absent", "node2 lacks /"),
            ("IMAGE=localhost:1/absent", "cannot get the image"),
        })
            Assert.Matches($"(?s)exit code [12].*{says}", $"{Run($"{setting} overlaynet compose up")}");
        Assert.Contains("image own:1: copy to node2", Run("overlaynet compose up --dry-run").Succeeded().Output, StringComparison.Ordinal);
        Assert.Equal("", cluster.Manager.Cli("network", "ls", "-q", "--filter", "name=checked").Text + string.Concat(Ids()));

        Up("");
        // The same names in a second project.
        Run("overlaynet compose -p twin up").Succeeded();
        Run("overlaynet compose -p twin down").Succeeded();

        Assert.Equal(["web node1", "web node2"], Running());
    }

    [Fact]
    public void A_renamed_service_keeps_its_egress_rule_until_its_old_container_is_gone()
    {
        using var log = new SourceLog(cluster.Cluster);
        foreach (var key in new[] { "pay", "billing" })
        {
            Project("renamed", $$"""
                {{key}}:
                  <<: *box
                  expose: ['80']
                  command: [sh, -c, "sleep 2; httpd; while :; do tftp -g -r {{key}} -l x {{SourceLog.Address}} {{SourceLog.Port}} &
                    sleep 0.2; kill $$!; done"]
                """, "x-overlaynet: {vips: {renamed: {addresses: [192.0.2.120/24], vrid: 120, interface: eth0, " +
                $"egress: [default {key} internet]}}}}}}");
            Up("");
            Wait.Until("it sends", () => log.SourcesOf(key).Any());
        }

        Assert.Equal(["192.0.2.120", "192.0.2.120"], log.SourcesOf("pay").Concat(log.SourcesOf("billing")));
        Assert.DoesNotContain(" pay ", cluster.Manager.Cli("egress", "ls").Output, StringComparison.Ordinal);
    }

    private void Project(string name, string services, string rest = "")
    {
        _project = Directory.CreateDirectory($"{_shell.Folder}/{name}").FullName;
        File.WriteAllText($"{_project}/compose.yaml", $"{Box}\nservices:\n  {services.ReplaceLineEndings("\n  ")}\n{rest}\n");
    }

    private CommandResult Run(string command) => _shell.Run(1, _project, command);

    private string Up(string variables) => Run($"{variables} overlaynet compose up").Succeeded().Output;

    private JsonArray List() => JsonNode.Parse(Run("overlaynet compose ps --json").Succeeded().Output)!.AsArray();

    private List<string> Ids() => [.. List().Select(container => $"{container!["id"]} {container["state"]}")];

    private List<string> Running() =>
        [.. List().Where(container => (string?)container!["state"] == "running").Select(one => $"{one!["service"]} {one["node"]}")];
}
