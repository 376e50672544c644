using System.Text.Json.Nodes;
using OverlayNet.RuntimeTests.Cni;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Conformance;

/// <summary>What every adapter of the attachment service must do. A new runtime adds a <see cref="Workload"/> and its name here.</summary>
public sealed class AttachmentTests(AttachmentCluster world) : IClassFixture<AttachmentCluster>
{
    private static readonly string[] All = ["docker", "cni", "netavark", "attach"];

    public static TheoryData<string> Runtimes { get; } = [.. All];

    [Theory]
    [MemberData(nameof(Runtimes))]
    public void A_container_has_its_names_and_one_endpoint_until_it_is_detached_and_gets_them_back(string runtime)
    {
        using var container = world.New(runtime, world.Worker, "My_DB.1");
        container.Alias = "Old_Name";

        Assert.Null(container.Attach());
        var endpoint = world.Expect("my-db-1")["my-db-1"];
        foreach (var name in (string[])["my-db-1", "my_db.1", "old_name"])
            world.ExpectResolves(name, endpoint);

        // The plugins answer a repeated call as the first; the commands refuse it.
        Assert.Equal(runtime is "cni" or "netavark", container.Attach() is null);
        world.ExpectResolves("my-db-1", endpoint);
        world.Expect("my-db-1");

        container.Detach();
        Assert.Empty(world.Endpoints());
        Assert.DoesNotContain("eth", container.Links(), StringComparison.Ordinal);

        Assert.Null(container.Attach());
        world.ExpectResolves("old_name", world.Expect("my-db-1")["my-db-1"]);
    }

    [Theory]
    [MemberData(nameof(Runtimes))]
    public void A_name_that_is_taken_on_another_node_gets_a_suffix_and_resolves_to_both(string runtime)
    {
        using var first = world.New(runtime, world.Manager, "twin");
        using var second = world.New(runtime, world.Worker, "twin");
        Assert.Null(first.Attach());
        world.ExpectResolves("twin", world.Expect("twin")["twin"]);

        Assert.Null(second.Attach());

        var endpoints = world.Expect("twin", "twin-node2");
        var later = endpoints["twin-node2"];
        world.ExpectResolves("twin", endpoints["twin"], later);
        world.ExpectResolves("twin-node2", later);
        // The name that earlier releases gave it.
        if (runtime == "cni")
            world.ExpectResolves($"twin-{((string)later["id"]!)[..6]}", later);
    }

    [Theory]
    [MemberData(nameof(Runtimes))]
    public void A_services_name_is_reserved_for_its_backends(string runtime)
    {
        using var outsider = world.New(runtime, world.Worker, "web");
        using var backend = world.New(runtime, world.Manager, "web");
        backend.Service = "web";
        var service = AttachmentCluster.Api(world.Manager, "/v1/services/web");

        Assert.Null(outsider.Attach());
        world.ExpectResolves("web-node2", world.Expect("web-node2")["web-node2"]);
        world.ExpectResolves("web", service);

        Assert.Null(backend.Attach());
        Assert.Equal((string?)service["id"], (string?)world.Expect("web", "web-node2")["web"]["serviceId"]);
    }

    /// <summary>One outage for all runtimes, because it takes seconds.</summary>
    [Fact]
    public void Removal_without_a_manager_is_queued_survives_a_kill_and_completes_when_the_manager_returns()
    {
        var containers = All.Select(runtime => world.New(runtime, world.Worker, runtime)).ToList();
        Assert.All(containers, container => Assert.Null(container.Attach()));
        foreach (var (name, endpoint) in world.Expect(All))
            world.ExpectResolves(name, endpoint);

        world.Manager.Stop();
        try
        {
            containers.ForEach(container => container.Detach());
            AssertDisconnected();
            var findings = world.Worker.TryCli("doctor", "--json").Output;
            Assert.Contains("registry.", findings, StringComparison.Ordinal);
            Assert.DoesNotMatch(@"(link|address)\.missing|balancer\.table", findings);
            world.Worker.Kill();
            world.Worker.Start();
            Wait.Until("the worker has applied its cached state",
                () => (long?)AttachmentCluster.Api(world.Worker, "/v1/status")["appliedRevision"] > 0);
            AssertDisconnected();
        }
        finally
        {
            world.Manager.Start();
        }

        world.Expect();
        Wait.Until("the queue is empty", () => Directory.GetFiles($"{world.Worker.State}/removals").Length == 0);
        Assert.All(containers, container => Assert.Null(container.Attach()));
        world.Expect(All);
        containers.ForEach(container => container.Dispose());

        void AssertDisconnected()
        {
            Assert.Contains("4 endpoint removals pending", AttachmentCluster.Api(world.Worker, "/v1/status").ToJsonString(),
                StringComparison.Ordinal);
            foreach (var container in containers)
            {
                world.ExpectResolves(container.Name);
                Wait.Until($"{container.Name} has no interface", () => !container.Links().Contains("eth", StringComparison.Ordinal));
            }
        }
    }

    [Theory]
    [InlineData("docker", "--internal", "is not internal")]
    [InlineData("netavark", "'internal':true", "is not internal")]
    [InlineData("cni", "'internal':true", "is not internal")]
    [InlineData("cni", "'mtu':1300", "has mtu 1450")]
    [InlineData("cni", "'wieght':2", "wieght")]
    [InlineData("docker", "--subnet 10.99.0.0/24", "has subnet 10.10.0.0/24")]
    [InlineData("netavark", "'subnets':[{'subnet':'10.99.0.0/24'}]", "has subnet 10.10.0.0/24")]
    [InlineData("docker", "--subnet 10.10.0.0/24 --gateway 10.10.0.9", "has gateway 10.10.0.1")]
    [InlineData("netavark", "'subnets':[{'subnet':'10.10.0.0/24','gateway':'10.10.0.9'}]", "has gateway 10.10.0.1")]
    [InlineData("docker", "--subnet 10.10.0.0/24 --ip-range 10.10.0.128/25", "has ip-range 10.10.0.0/24")]
    [InlineData("docker", "-o com.docker.network.driver.mtu=1300", "has mtu 1450")]
    [InlineData("docker", "-o overlaynet.vni=77", "has vni")]
    [InlineData("docker", "-o encrypted", "is not encrypted")]
    [InlineData("cni", "'encrypted':true", "is not encrypted")]
    [InlineData("docker", "-o colour=blue", "colour")]
    [InlineData("docker", "--ipam-opt colour=blue", "colour")]
    [InlineData("docker", "--ipv6 --subnet fd00:10::/64 --ip-range fd00:10::/80", "only IPv4")]
    [InlineData("docker", "-o encrypted=maybe", "neither true nor false")]
    [InlineData("netavark", "'options':{'colour':'blue'}", "colour")]
    [InlineData("cni", "'runtimeConfig':{'ips':['10.10.0.8','10.10.0.9']}", "only one address")]
    public void An_option_that_the_network_cannot_honour_is_refused(string runtime, string option, string reason)
    {
        var json = $$"""{"cniVersion":"1.1.0","name":"app","socket":"{{world.Worker.Socket}}",{{option.Replace('\'', '"')}}}""";

        var refusal = runtime switch
        {
            "docker" => world.Hosts[1].TryRun(["network", "create", "-d", "overlaynet", "--ipam-driver", "overlaynet", "--ipam-opt",
                "overlaynet.network=app", "-o", "overlaynet.network=app", .. option.Split(' '), "linked"]).Error,
            "netavark" => (string?)JsonNode.Parse(NetavarkWorkload.Plugin(world.Worker.Socket, json, "create").Output)!["error"],
            _ => CniPlugin.Call("ADD", json, "refused", world.Namespace(world.Worker).NetnsPath, "eth0").Message,
        };

        Assert.Contains(reason, refusal, StringComparison.Ordinal);
        Assert.Empty(world.Endpoints());
    }

    [Theory]
    [InlineData("cni")]
    [InlineData("netavark")]
    public void A_container_that_comes_back_in_a_new_namespace_without_a_teardown_replaces_its_endpoint(string runtime)
    {
        using var container = (NamespaceWorkload)world.New(runtime, world.Worker, "crashed");
        Assert.Null(container.Attach());

        container.Netns = world.Namespace(world.Worker).NetnsPath;
        Assert.Null(container.Attach());

        Assert.Equal(container.Netns, (string?)world.Expect("crashed")["crashed"]["netns"]);
    }

    [Fact]
    public void An_attachment_that_a_kill_interrupted_is_completed_by_the_next_run()
    {
        var (nodeId, netns) = (world.Worker.Id, world.Namespace(world.Worker).NetnsPath);
        world.Worker.Kill();
        AttachmentCluster.Api(world.Manager, "/v1/endpoints", "--json",
            $$"""{"id":"0123456789abcdef","name":"half","nodeId":"{{nodeId}}","network":"app","netns":"{{netns}}"}""");

        world.Worker.Start();

        world.ExpectResolves("half", world.Expect("half")["half"]);
        world.Worker.Cli("detach", "half");
    }

    [Fact]
    public void Without_a_manager_each_detach_of_a_name_takes_the_next_of_its_networks()
    {
        var (container, worker) = (world.Namespace(world.Worker), world.Worker);
        world.Manager.Cli("network", "create", "second");
        foreach (var network in (string[])["app", "second"])
            worker.Cli("attach", "--network", network, "--netns", container.NetnsPath, "--name", "twice");

        world.Manager.Stop();
        try
        {
            worker.Cli("detach", "twice");
            worker.Cli("detach", "twice");
            Wait.Until("both interfaces are gone", () => container.Exec("ls", "/sys/class/net").Text == "lo");
        }
        finally
        {
            world.Manager.Start();
        }

        Wait.Until("the second network is unused", () => world.Manager.TryCli("network", "rm", "second").Code == 0);
        world.Expect();
    }

    [Theory]
    [InlineData("overlaynet.servce=web", "driver-opt 'overlaynet.servce'")]
    [InlineData("com.docker.network.endpoint.ifname=lan0", "does not let a network plugin name an interface")]
    public void A_driver_option_of_a_Docker_container_that_cannot_work_is_refused(string option, string reason)
    {
        var refused = world.Hosts[1].TryRun(["run", "--rm", "--network", $"name=app,driver-opt={option}", Images.Busybox, "true"]);

        Assert.Contains(reason, refused.Error, StringComparison.Ordinal);
        world.Expect();
    }

    [Fact]
    public void An_explicit_name_that_is_taken_is_refused()
    {
        var result = world.Manager.TryCli("attach", "--network", "app", "--name", "client", "--netns",
            world.Namespace(world.Manager).Netns);

        Assert.Equal(2, result.Code);
        Assert.Contains("already has this name", result.Error, StringComparison.Ordinal);
    }

    [Fact]
    public void Podmans_port_of_an_unsupported_protocol_and_several_addresses_are_refused()
    {
        var container = (NetavarkWorkload)world.New("netavark", world.Worker, "refused");
        container.Ports = JsonNode.Parse("""[{"host_ip":"","host_port":8080,"container_port":80,"protocol":"sctp","range":1}]""");
        Assert.Contains("'sctp' is not a supported protocol", container.Attach(), StringComparison.Ordinal);

        (container.Ports, container.Addresses) = (null, new JsonArray("fd00:10::8", "fd00:10::9"));
        Assert.Contains("only one address", container.Attach(), StringComparison.Ordinal);
        Assert.Empty(world.Endpoints());
    }

    [Fact]
    public void Podman_tears_down_a_container_that_an_earlier_release_attached()
    {
        var container = (NetavarkWorkload)world.New("netavark", world.Worker, "old");
        AttachmentCluster.Api(world.Worker, "/v1/attach", "--json",
            $$$"""{"network":"app","netns":"{{{container.Netns}}}","name":"old","labels":{"overlaynet.netavark.container":"c1"}}""");
        world.Expect("old");

        container.Detach();

        Assert.Empty(world.Endpoints());
    }
}
