using OverlayNet.RuntimeTests.Cni;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Podman;

/// <summary>This machine's podman, with CNI.</summary>
public sealed class PodmanLifecycleTests(CniCluster world) : PodmanLifecycleScenario(world), IClassFixture<CniCluster>
{
    [Fact]
    public void Traffic_follows_labels_health_pauses_and_stops()
    {
        using var host = new PodmanHost(Worker);
        host.AddNetwork(CniCluster.Network);
        host.AddNetwork(CniCluster.Network, "--service", CniCluster.Service, "--name", "front");
        using var api = host.Serve(Socket);
        Check(host.Run);
    }
}

/// <summary>podman's containers follow their lifecycle through its API socket. They run on the worker, the client on the manager.</summary>
public abstract class PodmanLifecycleScenario(CniCluster world)
{
    protected ClusterNode Worker => world.Cluster.Nodes[1];

    protected string Socket => Path.Combine(Worker.Directory, "podman.sock");

    /// <param name="podman">Runs a podman that has the networks <c>app</c> and, for backends of the service, <c>front</c>.</param>
    protected void Check(Func<string[], CommandResult> podman)
    {
        Worker.Stop();
        Worker.Configure($"podman.socket: {Socket}");
        Worker.Start();
        var root = Path.Combine(world.Cluster.Directory, "busybox.tar");
        BusyboxImage.WriteRoot(root);
        Podman("import", root, PodmanCluster.Image);
        Wait.Until("podman's socket exists", () => File.Exists(Socket));
        var pool = new ServicePool(world.Cluster.Attach("client", world.Manager, CniCluster.Network), CniCluster.Network,
            CniCluster.Service);
        Run("by-label", "--network", "app", "--hostname", "mq", "--label", $"overlaynet.service={CniCluster.Service}", "--label",
            "overlaynet.alias=nick", "--label", "overlaynet.weight=2");
        pool.Await("by-label", "healthy");
        Assert.Equal(2, (int)world.Manager.CliJson("endpoint", "inspect", "by-label")[0]!["weight"]!);
        Assert.All(["mq", "nick"], name => Assert.Equal(Assert.Single(pool.Resolve("by-label")), Assert.Single(pool.Resolve(name))));

        var steady = pool.Client.AskSteadily($"http://{CniCluster.Service}/");
        Run("checked", "--network", "front", "--health-cmd", "cat /ready", "--health-retries", "1");
        pool.Await("checked", "starting");
        var seen = steady.Finish();
        Assert.Equal((0, "by-label"), (seen.Failed, string.Join(' ', seen.Backends.Keys)));
        // Without systemd, podman runs no HEALTHCHECK by itself.
        foreach (var (command, state) in new[] { ("touch", "healthy"), ("rm", "unhealthy"), ("touch", "healthy") })
        {
            Podman("exec", "checked", "busybox", command, "/ready");
            podman(["healthcheck", "run", "checked"]);
            pool.Await("checked", state);
            pool.IsServedBy(state == "healthy" ? ["by-label", "checked"] : ["by-label"]);
        }

        Podman("kill", "-s", "HUP", "checked");
        Podman("pause", "checked");
        pool.Await("checked", "paused");
        pool.IsServedBy("by-label");
        Podman("unpause", "checked");
        pool.Await("checked", "healthy");
        var status = Worker.Status()["parts"]!.AsArray().Single(part => (string?)part!["name"] == "podman")!;
        Assert.Contains("connected to podman", (string)status["detail"]!, StringComparison.Ordinal);
        Assert.True((bool)status["ok"]!, status.ToJsonString());

        var stop = Task.Run(() => podman(["stop", "--time", "50", "checked"]));
        pool.Await("checked", "stopping");
        pool.IsServedBy("by-label");
        Podman("kill", "checked");
        Wait.Until("the stop ends", () => stop.IsCompleted);

        CheckReload();
        CheckPod();
        CheckInitContainer();
        CheckOwnNameServers();
        CheckAttachedByProcess();

        void CheckAttachedByProcess()
        {
            Run("boxed", "--network", "none");
            Worker.Cli("attach", "--network", CniCluster.Network, "--service", CniCluster.Service, "--name", "boxed", "--pid",
                podman(["inspect", "-f", "{{.State.Pid}}", "boxed"]).Succeeded().Text);
            pool.Await("boxed", "healthy");
            Podman("pause", "boxed");
            pool.Await("boxed", "paused");
            Podman("unpause", "boxed");
        }

        void CheckReload()
        {
            Run("reloaded", "--network", "front", "--label", "overlaynet.weight=2");
            pool.Await("reloaded", "healthy");
            world.Manager.Cli("endpoint", "set-weight", "reloaded", "5");
            world.Manager.Cli("endpoint", "drain", "reloaded");
            Podman("network", "reload", "reloaded");
            Assert.Contains("reloaded draining 5",
                world.Manager.Cli("endpoint", "ls", "--format", "{{.Name}} {{.State}} {{.Weight}}").Lines);
            pool.IsServedBy("by-label");
            world.Manager.Cli("endpoint", "activate", "reloaded");
            world.Manager.Cli("endpoint", "set-health", "--health", "tcp:81", "reloaded");
            Podman("network", "reload", "reloaded");
            Assert.Equal(81, (int?)world.Manager.CliJson("endpoint", "inspect", "reloaded")[0]!["health"]?["port"]);
            pool.IsServedBy("by-label");
            Podman("restart", "--time", "0", "reloaded");
            pool.Await("reloaded", "healthy");
            Podman("rm", "--force", "--time", "0", "reloaded");
        }

        void CheckPod()
        {
            Podman("pod", "create", "--name", "shop", "--network", "app", "--infra-image", PodmanCluster.Image, "--infra-command",
                "/bin/sleep 600", "--infra-name", "systemd-shop-infra");
            Podman("run", "-d", "--pod", "shop", PodmanCluster.Image, "sleep", "600");
            Run("member", "--pod", "shop", "--label", $"overlaynet.service={CniCluster.Service}", "--health-cmd", "cat /ready",
                "--health-retries", "1");
            pool.Await("shop", "starting");
            Podman("exec", "member", "busybox", "touch", "/ready");
            Podman("healthcheck", "run", "member");
            pool.Await("shop", "healthy");
            pool.IsServedBy("by-label", "member");
            var stopMember = Task.Run(() => podman(["stop", "--time", "50", "member"]));
            pool.Await("shop", "stopping");
            Podman("kill", "member");
            Wait.Until("the member has stopped", () => stopMember.IsCompleted);
            // The other container still runs. This waits for the daemon to have seen the end, which a later event follows.
            Run("later", "--network", "app", "--label", "overlaynet.alias=seen");
            Wait.Until("the daemon has caught up", () => pool.Resolve("seen").Any());
            pool.IsServedBy("by-label");
            // The next daemon must not take the endpoint's state for a stop signal to the pod.
            Worker.Stop();
            Worker.Start();
            Wait.Until("the daemon follows podman",
                () => Worker.Cli("status").Output.Contains("connected to podman", StringComparison.Ordinal));
            Podman("start", "member");
            Podman("healthcheck", "run", "member");
            pool.Await("shop", "healthy");
        }

        void CheckInitContainer()
        {
            Podman("pod", "create", "--name", "kube", "--network", "app", "--infra-image", PodmanCluster.Image, "--infra-command",
                "/bin/sleep 600");
            // 'podman kube play' gives an init container the pod's labels, and the pod's name as a prefix.
            Podman("create", "--pod", "kube", "--name", "kube-set_up", "--init-ctr", "always", "--label",
                $"overlaynet.service={CniCluster.Service}", "--label", "overlaynet.alias=set-up", PodmanCluster.Image, "sh", "-c",
                "until [ -e /done ]; do sleep 0.1; done");
            Podman("create", "--pod", "kube", "--stop-timeout", "0", PodmanCluster.Image, "sh", "-c", ServicePool.Server("kube"));
            var start = Task.Run(() => podman(["pod", "start", "kube"]));
            Wait.Until("the daemon has seen the init container", () => pool.Resolve("set-up").Any());
            pool.Await("kube", "starting");
            Wait.Until("the init container is told to end", () => podman(["exec", "kube-set_up", "busybox", "touch", "/done"]).Code == 0
                || start.IsCompleted);
            pool.Await("kube", "healthy");
            // This does not run init containers again.
            Podman("pod", "restart", "kube");
            pool.Await("kube", "healthy");
            Podman("pod", "rm", "--force", "--time", "0", "kube");
        }

        void CheckOwnNameServers()
        {
            const string own = "192.0.2.254", dead = "192.0.2.253";
            using var server = NameServers.NameServer(world.Cluster.Outside, own, NameServers.PrivateAnswer);
            Run("own-dns", "--network", "app", "--dns", dead, "--dns", own);
            Wait.Until("the cluster's names and those of the second own server resolve",
                () => podman(["exec", "own-dns", "wget", "-qO-", "http://by-label/"]).Text == "by-label"
                    && podman(["exec", "own-dns", "nslookup", "-type=a", "corp.example"]).Output
                        .Contains(NameServers.PrivateAnswer, StringComparison.Ordinal));
            const string own6 = "2001:db8:2::fe";
            using var server6 = NameServers.NameServer(world.Cluster.Outside, own6, NameServers.PrivateAnswer);
            foreach (var address in (string[])[own, own6, own, own6])
            {
                var first = podman(
                    ["run", "--rm", "--network", "app", "--dns", address, PodmanCluster.Image, "nslookup", "-type=a", "a.example"]);
                Assert.Contains(NameServers.PrivateAnswer, first.Output, StringComparison.Ordinal);
            }
        }

        void Podman(params string[] arguments) => podman(arguments).Succeeded();

        void Run(string name, params string[] options)
        {
            Podman(["run", "-d", "--name", name, .. options, PodmanCluster.Image, "sh", "-c", ServicePool.Server(name)]);
            Wait.Until($"{name} listens", () => podman(["exec", name, "wget", "-qO-", "http://127.0.0.1/"]).Code == 0);
        }
    }
}
