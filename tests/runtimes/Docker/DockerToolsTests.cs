using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Docker;

/// <summary>What is built on Docker: compose, and swarm mode with the managed plugin.</summary>
public sealed class DockerToolsTests(DockerCluster cluster) : IClassFixture<DockerCluster>
{
    [Fact]
    public void A_compose_file_uses_the_clusters_network_as_it_is()
    {
        cluster.CreateNetwork("compose-net");
        cluster.Manager.Cli("service", "create", "--network", "compose-net", "--port", "80", "web");
        var (one, two) = (cluster.Hosts[0], cluster.Hosts[1]);
        var file = Path.Combine(one.Directory, "compose.yaml");
        File.WriteAllText(file, $$"""
            version: "3.7"
            services:
              front:
                image: {{Images.Debian}}
                command: ["socat", "TCP-LISTEN:80,fork,reuseaddr", "SYSTEM:echo composed"]
                labels: { overlaynet.service: web }
                networks: [shared]
            networks:
              shared:
                external: true
                name: compose-net
            """);
        string[] compose = ["-H", $"unix://{one.Socket}", "-p", "ours", "-f", file];
        var program = Programs.Require("docker-compose", "docker-compose");
        Commands.Run(program, [.. compose, "up", "-d", "--scale", "front=2"]).Succeeded();
        two.Run("run", "-d", "--name", "compose-asker", "--network", "compose-net", Images.Busybox, "sleep", "1d");
        Wait.Until("two members",
            () => cluster.Manager.CliJson("service", "backends", "--network", "compose-net", "web").AsArray().Count == 2);
        Wait.Until("an answer through the VIP", () => two.Exec("compose-asker", "nc", "web", "80").Text == "composed");
        // The service's name in the compose file is an alias of both containers.
        Assert.Equal(2, two.Exec("compose-asker", "resolve", "front").Succeeded().Lines.Count);
        Commands.Run(program, [.. compose, "down"]).Succeeded();
        Ledger.Balances(cluster, "compose-net");
    }

    [Fact]
    public void Swarm_mode_uses_the_driver_through_the_managed_plugin()
    {
        var (one, two) = (cluster.Hosts[0], cluster.Hosts[1]);
        foreach (var host in cluster.Hosts)
        {
            var plugin = Path.Combine(host.Directory, "managed");
            Commands.Run(Path.Combine(Tree.Root, "tools", "docker-plugin"), "--socket",
                Path.Combine(host.Node.Directory, "docker-swarm.sock"), plugin).Succeeded();
            host.Run("plugin", "create", "overlaynet-swarm", plugin);
            host.Run("plugin", "enable", "overlaynet-swarm");
        }
        // Two drivers cannot have the port of VXLAN at once (swarm mode makes its ingress network in any case).
        one.Run("swarm", "init", "--advertise-addr", one.Node.Address, "--data-path-port", "7789");
        var token = one.Run("swarm", "join-token", "-q", "worker").Text;
        one.Run("network", "create", "-d", "overlaynet-swarm:latest", "--subnet", "10.64.0.0/24", "-o", "overlaynet.network=early",
            "early");
        Wait.Until("a host outside the swarm has it as a local network", () => Networks(two).Contains("early local"));
        two.Run("swarm", "join", "--token", token, $"{one.Node.Address}:2377");
        Wait.Until("which goes when the host joins", () => !Networks(two).Contains("early local"));
        one.Run("service", "create", "-d", "--name", "early", "--network", "early", "--mode", "global", "--stop-grace-period", "1s",
            "--no-resolve-image", Images.Busybox, "sleep", "1d");
        Wait.Until("the missing range is reported",
            () => one.Node.TryCli("doctor", "--quick").Output.Contains("--ip-range 10.64.0.0/25", StringComparison.Ordinal));
        one.Run("service", "rm", "early");
        one.Run("network", "create", "-d", "overlaynet-swarm:latest", "-o", "overlaynet.network=refused", "-o", "colour=red", "refused");
        Wait.Until("the unknown option is refused", () => one.Node.Cli("events").Output.Contains("colour", StringComparison.Ordinal));
        Assert.NotEqual(0, cluster.Manager.TryCli("network", "inspect", "refused").Code);
        one.Run("network", "rm", "refused");
        one.Run("network", "create", "-d", "overlaynet-swarm:latest", "--attachable", "--subnet", "10.63.0.0/24",
            "--ip-range", "10.63.0.0/25", "-o", "overlaynet.network=swarm-made", "swarm-made");
        one.Run("service", "create", "-d", "--name", "tasks-of-swarm", "--network", "swarm-made", "--replicas", "2", "--endpoint-mode",
            "dnsrr", "--stop-grace-period", "1s", "--no-resolve-image", Images.Busybox, "sleep", "1d");
        Wait.Until("two tasks on the network", () => cluster.Endpoints("swarm-made").Count(endpoint => endpoint.State == "healthy") == 2,
            TimeSpan.FromSeconds(90), () => one.Run("service", "ps", "--no-trunc", "tasks-of-swarm").Output);
        var tasks = cluster.Endpoints("swarm-made").ToList();
        Wait.Until("both tasks have started",
            () => cluster.Hosts.Sum(host => host.Run("ps", "-q", "--filter", "name=tasks-of-swarm").Lines.Count) == 2);
        var from = cluster.Hosts.Select(host => (host, id: host.Run("ps", "-q", "--filter", "name=tasks-of-swarm").Lines))
            .First(entry => entry.id.Count > 0);
        foreach (var task in tasks)
            from.host.Exec(from.id[0], "ping", "-c", "2", "-W", "2", task.Address).Succeeded();
        Wait.Until("Swarm's own names resolve", () => from.host.Exec(from.id[0], "resolve", "tasks.tasks-of-swarm").Lines.Order()
            .SequenceEqual(tasks.Select(task => task.Address).Order()));
        Assert.DoesNotContain("10.63.0.0/25", from.host.Node.TryCli("doctor", "--quick").Output, StringComparison.Ordinal);
        one.Run("service", "rm", "tasks-of-swarm");
        Wait.Until("no task is left", () => cluster.Endpoints("swarm-made").Count == 0, TimeSpan.FromSeconds(60));
        two.Run("run", "-d", "--name", "stays", "--network", "swarm-made", "--network-alias", "kept", Images.Busybox, "sleep", "1d");
        Wait.Until("its connection is saved", () => File.Exists(Path.Combine(two.Node.State, "docker-attachable.json")));
        var node = two.Run("info", "--format", "{{.Swarm.NodeID}}").Text;
        two.Run("swarm", "leave");
        // Until then, Swarm counts the container as a user of the network.
        one.Run("node", "rm", "--force", node);
        Wait.Until("the host that has left has the network again", () => Networks(two).Contains("swarm-made local"));
        Wait.Until("the running container is connected again, with its alias",
            () => cluster.Endpoints("swarm-made") is [("stays", var address, "healthy")]
                && two.Exec("stays", "resolve", "kept").Text == address,
            seen: () => $"{string.Join(' ', cluster.Endpoints("swarm-made"))} {two.Exec("stays", "sh", "-c", "ip route; resolve kept")}");
        Assert.InRange(int.Parse(cluster.Endpoints("swarm-made")[0].Address.Split('.')[3], null), 192, 254);
        two.Exec("stays", "ping", "-c", "1", "10.63.0.1").Succeeded();
        two.Run("run", "--name", "left", "--network", "swarm-made", Images.Busybox, "ping", "-c", "1", "10.63.0.1");
        two.Run("rm", "-f", "stays");
        two.Run("swarm", "init", "--advertise-addr", two.Node.Address, "--data-path-port", "7790");
        cluster.CreateNetwork("synced");
        two.Run("start", "--attach", "left");
        two.Run("rm", "left");
        Wait.Until("the network goes", () => one.TryRun("network", "rm", "swarm-made").Code == 0);
        Wait.Until("also from the cluster", () => cluster.Manager.TryCli("network", "inspect", "swarm-made").Code != 0);

        static IReadOnlyList<string> Networks(DockerHost host) => host.Run("network", "ls", "--format", "{{.Name}} {{.Scope}}").Lines;
    }
}
