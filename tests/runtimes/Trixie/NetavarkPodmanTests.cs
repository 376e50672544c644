using OverlayNet.RuntimeTests.Cni;
using OverlayNet.RuntimeTests.Podman;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Trixie;

/// <summary>podman with netavark, of a newer Debian, on one node: with a store and a configuration of its own, in the node's network
/// namespace.</summary>
public sealed class NetavarkHost : IDisposable
{
    private readonly BackgroundProcess _holder;
    private readonly string _directory;
    private readonly ClusterNode _node;

    public NetavarkHost(ClusterNode node)
    {
        _node = node;
        _directory = Path.Combine(node.Directory, $"podman-{Guid.NewGuid():N}"[..13]);
        foreach (var name in new[] { "root", "run", "networks", "plugins", "tmp" })
            Directory.CreateDirectory(Path.Combine(_directory, name));
        File.WriteAllText(Path.Combine(_directory, "storage.conf"),
            $"[storage]\ndriver=\"vfs\"\ngraphroot=\"{_directory}/root\"\nrunroot=\"{_directory}/run\"\n");
        // As the package's, but with this tree's program and this node's daemon.
        var plugin = Path.Combine(_directory, "plugins", "overlaynet");
        File.WriteAllText(plugin, $"#!/bin/sh\nexec env " +
            $"OVERLAYNET_SOCKET={node.Socket} DOTNET_ROOT=/usr/share/dotnet {Path.Combine(Tree.Out, "overlaynet")} netavark \"$@\"\n");
        File.SetUnixFileMode(plugin, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
        File.WriteAllText(Path.Combine(_directory, "containers.conf"),
            $"""
            [containers]
            pids_limit=0
            default_ulimits=["nofile=20000:20000","nproc=20000:20000"]
            [network]
            network_backend="netavark"
            netavark_plugin_dirs=["{_directory}/plugins"]
            network_config_dir="{_directory}/networks"
            [engine]
            runtime="runc"
            cgroup_manager="cgroupfs"
            events_logger="file"
            lock_type="file"
            tmp_dir="{_directory}/tmp"

            """);
        // The daemon has to see the namespaces that podman pins below /run/netns.
        _holder = BackgroundProcess.InHost("unshare", "--mount", "--propagation", "unchanged", "sh", "-c",
            "mount --make-private / 2>/dev/null; " +
                $"{OtherRoot.PivotRoot(OtherRoot.Trixie, "/usr/share/dotnet", Tree.Out)} && " +
                // podman 6 refuses a hybrid cgroup hierarchy. It gets the unified part, which may have no controller for a pids limit.
                (IsPodman6 ? "mount --make-rprivate /sys && mount -t cgroup2 cgroup2 /sys/fs/cgroup && " : "") +
                "echo held && exec sleep infinity").Says("held");
    }

    public static bool IsPodman6 => Environment.GetEnvironmentVariable("OVERLAYNET_DEBIAN") == "experimental";

    public CommandResult Run(params IEnumerable<string> arguments) => Commands.Run("nsenter",
    [
        $"--mount=/proc/{Cluster.Number(_holder.Pid)}/ns/mnt", $"--net=/run/netns/{_node.Netns}", "env",
        $"CONTAINERS_CONF={_directory}/containers.conf", $"CONTAINERS_STORAGE_CONF={_directory}/storage.conf", "podman", .. arguments,
    ]);

    /// <summary>Serves podman's API on a socket.</summary>
    public BackgroundProcess Serve(string socket) => BackgroundProcess.InHost(
        "nsenter", $"--mount=/proc/{Cluster.Number(_holder.Pid)}/ns/mnt", $"--net=/run/netns/{_node.Netns}", "env",
        $"CONTAINERS_CONF={_directory}/containers.conf", $"CONTAINERS_STORAGE_CONF={_directory}/storage.conf",
        "podman", "system", "service", "--time", "0", $"unix://{socket}");

    public void Dispose()
    {
        Run("rm", "--all", "--force", "--time", "0");
        _holder.Dispose();
    }
}

/// <summary>
/// podman 5 through the netavark plugin, or podman 6 with OVERLAYNET_DEBIAN=experimental. Optional: it fetches a Debian
/// (<c>tools/test soak Trixie</c>).
/// </summary>
[Trait("Category", "Soak")]
public sealed class NetavarkPodmanTests(CniCluster world) : IClassFixture<CniCluster>
{
    private const string Image = "localhost/busybox:test";

    [Fact]
    public void Containers_of_podman_are_members_and_clients_across_hosts()
    {
        using var one = new NetavarkHost(world.Cluster.Nodes[0]);
        using var two = new NetavarkHost(world.Cluster.Nodes[1]);
        Assert.StartsWith(NetavarkHost.IsPodman6 ? "6." : "5.",
            one.Run("version", "--format", "{{.Client.Version}}").Succeeded().Text, StringComparison.Ordinal);
        // Where the programs of the other root find it.
        var root = Path.Combine(world.Cluster.Directory, "busybox.tar");
        BusyboxImage.WriteRoot(root);
        foreach (var host in new[] { one, two })
        {
            host.Run("import", root, Image).Succeeded();
            host.Run("network", "create", "-d", "overlaynet", "-o", "network=app", "app").Succeeded();
            host.Run("network", "create", "-d", "overlaynet", "-o", "network=app", "-o", "service=web", "front").Succeeded();
        }
        one.Run("run", "-d", "--name", "web-one", "--hostname", "web-one", "--network", "front", Image, "sh", "-c", PodmanCluster.Serve)
            .Succeeded();
        two.Run("run", "-d", "--name", "web-two", "--hostname", "web-two", "--network", "front:alias=second", Image, "sh", "-c",
            PodmanCluster.Serve).Succeeded();
        var client = world.Cluster.Attach("client", world.Cluster.Nodes[0], CniCluster.Network);
        foreach (var name in new[] { "web-one", "web-two", "second" })
            Wait.Until($"{name} serves", () => client.Exec("curl", "-4", "-s", "-m", "2", $"http://{name}/").Code == 0);

        var answers = one.Run("run", "--rm", "--network", "app", Image, "sh", "-c",
            "i=0; while [ $i -lt 40 ]; do wget -qO- http://web/; i=$((i+1)); done").Succeeded().Lines;
        Assert.All(["web-one", "web-two"], name => Assert.InRange(answers.Count(answer => answer == name), 10, 30));
        Assert.Contains("web.app.overlay.internal", two.Run("run", "--rm", "--network", "app", Image, "nslookup", "web").Succeeded().Output,
            StringComparison.Ordinal);
        Assert.Contains("10.10.0.77", two.Run("run", "--rm", "--network", "app", "--ip", "10.10.0.77", Image, "ip", "-4", "addr", "show",
            "eth0").Succeeded().Output, StringComparison.Ordinal);

        two.Run("rm", "--force", "--time", "0", "web-two").Succeeded();
        Assert.All(client.Ask("http://web/", 20), answer => Assert.Equal("web-one", answer));
        one.Run("rm", "--force", "--time", "0", "web-one").Succeeded();
        Assert.DoesNotContain(world.Cluster.Nodes[0].Get("/v1/endpoints").AsArray(),
            endpoint => endpoint!["labels"]?["overlaynet.netavark.container"] is not null);
    }

    [Fact]
    public void A_published_port_answers_with_the_clients_address_whatever_other_networks_the_container_has()
    {
        using var host = NewHost();
        host.Run("network", "create", "--disable-dns", "--subnet", "10.89.36.0/24", "bridged").Succeeded();
        host.Run("network", "create", "-d", "overlaynet", "--internal", CniCluster.Internal).Succeeded();

        // netavark sets several networks up in random order.
        foreach (var networks in Enumerable.Repeat("app,bridged", 6).Concat(["app", "app,backend", "backend,bridged"]))
        {
            Serve(host, "both", "--network", networks, "-p", "8080:80");
            Assert.Contains("192.0.2.254", Get(world.Cluster.Outside, $"{world.Manager.Address}:8080/cgi-bin/client"),
                StringComparison.Ordinal);
            Assert.Equal("both", Get(world.Manager.Netns, "127.0.0.1:8080"));
            host.Run("rm", "--force", "--time", "0", "both").Succeeded();
        }
    }

    [Fact]
    public void A_container_on_a_bridge_with_DNS_resolves_the_names_of_both_networks_from_its_first_query()
    {
        using var upstream = NameServers.NameServer(world.Cluster.Outside, Cluster.OutsideAddress, NameServers.PublicAnswer);
        using var host = NewHost();
        host.Run("network", "create", "--subnet", "10.89.38.0/24", "--subnet", "fd89:38::/64", "named").Succeeded();
        Serve(host, "neighbour", "--network", "named");
        Serve(host, "member", "--network", "app");
        const string ask = "wget -qO- http://neighbour/; wget -qO- http://member/";

        // netavark sets several networks up in random order, and podman lists their name servers in another.
        foreach (var _ in Enumerable.Range(0, 8))
            Assert.Equal(["neighbour", "member"], host.Run("run", "--rm", "--network", "app,named", Image, "sh", "-c", ask).Lines);
        host.Run("network", "connect", "named", "member").Succeeded();
        Assert.Equal(["neighbour", "member"], host.Run("exec", "member", "sh", "-c", ask).Lines);
        host.Run("network", "disconnect", "named", "member").Succeeded();
        Assert.Equal(["member"], host.Run("exec", "member", "sh", "-c", ask).Lines);
    }

    [Fact]
    public void Ports_stay_on_their_address_and_survive_podmans_own_commands()
    {
        using var host = NewHost();
        world.Manager.Cli("network", "create", "--subnet", "10.31.0.0/24", "plain");
        host.Run("network", "create", "-d", "overlaynet", "plain").Succeeded();
        Serve(host, "local", "--network", "app", "-p", "127.0.0.1:8081:80");
        Serve(host, "public", "--network", "app", "-p", $"{world.Manager.Address}:8081:80");
        Serve(host, "four", "--network", "plain", "-p", "8082:80");
        Assert.Equal("four", Get(world.Manager.Netns, "localhost:8082"));

        foreach (var command in (string[])["network reload local", "network connect plain local", "network disconnect app local"])
        {
            host.Run(command.Split(' ')).Succeeded();
            Assert.Equal("local", Get(world.Manager.Netns, "127.0.0.1:8081"));
            Assert.Equal("public", Get(world.Cluster.Outside, $"{world.Manager.Address}:8081"));
        }
        Assert.NotEqual(0, host.Run("run", "--rm", "--network", "app", "-p", "8081:80", Image, "sh", "-c", "true").Code);
    }

    [Fact]
    public void A_pod_has_one_endpoint_with_the_pods_name_and_ports()
    {
        using var host = NewHost();
        host.Run("pod", "create", "--name", "shop", "--network", "app", "-p", "8083:80", "--infra-image", Image, "--infra-command",
            "/bin/sleep 600").Succeeded();
        host.Run("run", "-d", "--name", "member", "--pod", "shop", Image, "sh", "-c", PodmanCluster.Serve).Succeeded();

        Wait.Until("the pod's name leads to its server", () => host.Run("exec", "member", "wget", "-qO-",
            "http://shop.app.overlay.internal/").Text == "shop");
        Assert.Equal("shop", Get(world.Cluster.Outside, $"{world.Manager.Address}:8083"));
        host.Run("pod", "rm", "--force", "--time", "0", "shop").Succeeded();
        Assert.DoesNotContain("shop", world.Manager.Cli("endpoint", "ls").Output, StringComparison.Ordinal);
    }

    [Fact]
    public void Every_option_takes_effect_or_is_answered_with_the_reason()
    {
        using var host = NewHost();
        foreach (var (option, reason) in new[]
        {
            ("--internal", "is not internal"), ("--ipam-driver=dhcp", "ipam-driver 'dhcp'"), ("--interface-name=br7", "br7"),
            ("--route=10.5.0.0/16,10.10.0.9", "static routes"), ("--dns=10.5.0.53", "10.5.0.53"), ("--opt=isolate=true", "isolate"),
            ("--disable-dns", "dns=false"),
        })
        {
            Assert.Contains(reason, host.Run("network", "create", "-d", "overlaynet", "-o", "network=app", option, "other").Error,
                StringComparison.Ordinal);
        }
        Assert.Contains("only one address", Run("--network", "app:ip=10.10.0.8,ip=10.10.0.9", Image, "sh").Error, StringComparison.Ordinal);
        Assert.Contains("0a:00:00:00:00:37", Run("--network", "app", "--mac-address", "0a:00:00:00:00:37", Image, "ip", "link").Output,
            StringComparison.Ordinal);

        host.Run("network", "create", "-d", "overlaynet", "-o", "network=app", "-o", "dns=false", "own-dns").Succeeded();
        Assert.Contains("nameserver 10.5.0.53", Run("--network", "own-dns", "--dns", "10.5.0.53", Image, "cat", "/etc/resolv.conf").Output,
            StringComparison.Ordinal);

        host.Run("network", "create", "-d", "overlaynet", "--internal", CniCluster.Internal).Succeeded();
        var isolated = Run("--network", CniCluster.Internal, "-p", "8084:80", Image, "ip", "route").Succeeded();
        Assert.DoesNotContain("default", isolated.Output, StringComparison.Ordinal);
        Assert.Contains("publishes no ports", isolated.Error, StringComparison.Ordinal);

        CommandResult Run(params string[] arguments) => host.Run(["run", "--rm", .. arguments]);
    }

    private NetavarkHost NewHost()
    {
        var host = new NetavarkHost(world.Manager);
        var root = Path.Combine(world.Cluster.Directory, "busybox.tar");
        BusyboxImage.WriteRoot(root);
        host.Run("import", root, Image).Succeeded();
        host.Run("network", "create", "--ignore", "-d", "overlaynet", "app").Succeeded();
        return host;
    }

    /// <summary>Starts a web server that answers with its name, and at /cgi-bin/client with the client's address.</summary>
    private static void Serve(NetavarkHost host, string name, params string[] options)
    {
        host.Run(["run", "-d", "--name", name, "--hostname", name, .. options, Image, "sh", "-c",
            "busybox mkdir /www/cgi-bin; printf '#!/bin/sh\\necho; echo $REMOTE_ADDR' >/www/cgi-bin/client; " +
            $"busybox chmod +x /www/cgi-bin/client; {PodmanCluster.Serve}"]).Succeeded();
        Wait.Until($"{name} has started", () => host.Run("exec", name, "wget", "-qO-", "http://127.0.0.1/").Code == 0);
    }

    private static string Get(string netns, string url) => Commands.In(netns, "curl", "-s", "-m", "5", $"http://{url}").Text;
}
