using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Runtimes.Docker;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Runtimes;

public class ContainerPlanTests
{
    private const string ContainerId = "5b1793410fae7cf3b1bbe83d1d40b3528bea32f2747723dec7392eb4ead63000";
    private static readonly Endpoint Fresh = TestRegistry.Endpoint("docker-1", TestRegistry.NodeA, 20, service: null) with
    {
        Labels = new Dictionary<string, string> { [RuntimeLabels.DockerEndpoint] = "e1" },
    };

    [Fact]
    public void The_containers_name_becomes_the_endpoints()
    {
        var (change, problem) = Plan(Fresh, "/web_1.Front");
        Assert.Null(problem);
        Assert.Equal("web-1-front", change!.Name);
        Assert.Equal(["web_1.front"], change.Aliases!);
        Assert.Equal(ContainerId, change.Labels![RuntimeLabels.DockerContainer]);
        Assert.Equal("e1", change.Labels[RuntimeLabels.DockerEndpoint]);
    }

    [Fact]
    public void A_name_that_another_host_uses_gets_the_nodes_behind_and_stays_as_an_alias()
    {
        var (change, _) = Plan(Fresh, "/db",
            others: TestRegistry.Endpoint("other", TestRegistry.NodeB, 21, service: null) with { Name = "db" });
        Assert.Equal("db-a", change!.Name);
        Assert.Equal(["db"], change.Aliases!);
    }

    [Fact]
    public void A_name_from_a_label_that_is_taken_gets_the_suffix_too()
    {
        var (change, _) = Plan(Fresh, "/a", labels: new() { ["overlaynet.name"] = "db" },
            others: TestRegistry.Endpoint("other", TestRegistry.NodeB, 21, service: null) with { Name = "db" });
        Assert.Equal("db-a", change!.Name);
        Assert.Equal(["a", "db"], change.Aliases!);
    }

    [Fact]
    public void A_services_name_is_left_to_its_members_and_that_is_said()
    {
        var (change, problem) = Plan(Fresh, "/web", aliases: ["web", "front"]);
        Assert.Equal(("web-a", "front"), (change!.Name, Assert.Single(change.Aliases!)));
        Assert.Contains("'web'", problem, StringComparison.Ordinal);
        (change, problem) = Plan(Fresh, "/web", labels: new() { ["overlaynet.service"] = "web" });
        Assert.Equal(("web", null), (change!.Name, problem));
    }

    [Fact]
    public void The_alias_from_Compose_is_no_problem_if_the_import_has_renamed_the_service()
    {
        var snapshot = TestRegistry.With([Fresh],
            services: [TestRegistry.Service(), TestRegistry.Service() with { Id = "renamed", Name = "shop_web" }]);
        var container = Container("/shop-web-1", new() { ["overlaynet.service"] = "shop_web", ["com.docker.compose.service"] = "web" });
        var attached = new ContainerEndpoint(Fresh, new() { Aliases = ["web"], DNSNames = ["shop-web-1", "web"] });

        var (change, problem) = new ContainerPlan(snapshot, container, [attached]).For(attached, RuntimeState.Running);

        Assert.Equal(("renamed", null, null), (change!.Service, change.Aliases, problem));
    }

    [Fact]
    public void A_container_of_compose_run_is_a_backend_only_with_use_aliases()
    {
        Dictionary<string, string> labels =
            new() { ["overlaynet.service"] = "web", ["com.docker.compose.oneoff"] = "True", ["com.docker.compose.service"] = "web" };
        var service = Plan(Fresh, "/shop-web-run-1", aliases: ["web"], labels: labels).Change!.Service;

        Assert.NotNull(service);
        Assert.Null(Plan(Fresh, "/shop-web-run-1", labels: labels).Change!.Service);
        Assert.Equal("", Plan(Fresh with { ServiceId = service }, "/shop-web-run-1", labels: labels).Change!.Service);
    }

    [Fact]
    public void Aliases_include_Dockers_short_id()
    {
        var (change, _) = Plan(Fresh, "/a", aliases: ["nick", ContainerId[..12], "Other_Nick"]);
        Assert.Equal(["nick", ContainerId[..12], "other-nick", "other_nick"], change!.Aliases!);
    }

    [Theory]
    [InlineData("Rabbit2", "", "", "rabbit2")]
    [InlineData("mq", "example.com", "", "mq mq.example.com")]
    [InlineData("mq.example.com", "", "", "mq.example.com")]
    [InlineData("host1", "", "host", "")]
    [InlineData("localhost", "", "", "")]
    public void Host_names_become_aliases(string host, string domain, string uts, string aliases)
    {
        var container = Container("/a") with
        {
            Config = new() { Hostname = host, Domainname = domain },
            HostConfig = new() { UTSMode = uts }
        };
        var attached = new ContainerEndpoint(Fresh, new() { DNSNames = ["a", host] });
        var (change, _) = new ContainerPlan(TestRegistry.With([Fresh]), container, [attached]).For(attached, RuntimeState.Running);
        Assert.Equal(aliases, string.Join(' ', change!.Aliases ?? []));
    }

    [Fact]
    public void A_label_names_services_on_several_networks_and_a_missing_one_stops_no_other()
    {
        var second = Fresh with { Id = "docker-2", NetworkId = "back" };
        var snapshot = TestRegistry.With([Fresh, second], [TestRegistry.Network(), TestRegistry.Network("back", "back", 4098)],
        [
            TestRegistry.Service(), TestRegistry.Service() with { Id = "web2", NetworkId = "back" },
            TestRegistry.Service() with { Id = "admin", Name = "admin", NetworkId = "back" },
        ]);
        ContainerEndpoint[] both = [new(Fresh, new() { Aliases = ["web"] }), new(second, new() { Aliases = ["web"] })];
        List<(EndpointUpdateRequest? Change, string? Problem)> Plans(string label) => [.. both.Select(one =>
            new ContainerPlan(snapshot, Container("/a", new() { ["overlaynet.service"] = label }), both).For(one, RuntimeState.Running))];

        Assert.Equal([(TestRegistry.Web, null), ("web2,admin", null)],
            Plans("web,admin").Select(plan => (plan.Change!.Service, plan.Problem)));
        Assert.All(Plans("web,admin"), plan => Assert.Equal(["web"], plan.Change!.Aliases!));
        Assert.Equal([TestRegistry.Web, "web2"], Plans("nothing,web").Select(plan => plan.Change!.Service));
        Assert.All(Plans("nothing,web"),
            plan => Assert.StartsWith("networks 'app', 'back' have no service 'nothing'", plan.Problem, StringComparison.Ordinal));
    }

    [Fact]
    public void A_service_that_was_joined_through_the_API_is_kept() =>
        Assert.Null(Plan(Fresh with { ServiceId = TestRegistry.Web }, "/a").Change!.Service);

    [Fact]
    public void Joining_a_service_and_the_runtime_state_are_one_change()
    {
        var attached = new ContainerEndpoint(Fresh, new());
        var (change, _) = new ContainerPlan(TestRegistry.With([Fresh]), Container("/a", new() { ["overlaynet.service"] = "web" }),
            [attached])
            .For(attached, RuntimeState.Starting);
        Assert.Equal((TestRegistry.Web, "starting", null), (change!.Service, change.Labels![RuntimeStates.Label], change.State));
    }

    [Fact]
    public void A_podman_endpoint_keeps_the_names_that_its_plugin_gave()
    {
        var endpoint = TestRegistry.Endpoint("db-a", TestRegistry.NodeA, 20, service: null) with { Aliases = ["db", "nick"] };
        var attached = new ContainerEndpoint(endpoint, null);
        var container = Container("/db", new() { ["overlaynet.alias"] = "more", ["overlaynet.weight"] = "3" });
        var (change, _) = new ContainerPlan(TestRegistry.With([endpoint]), container, [attached]).For(attached, RuntimeState.Running);
        Assert.Equal((null, 3, ContainerId), (change!.Name, change.Weight, change.Labels![RuntimeLabels.PodmanContainer]));
        Assert.Equal(["more", "db", "nick"], change.Aliases!);
    }

    [Fact]
    public void A_label_joins_the_service_and_a_driver_option_goes_before_it()
    {
        Assert.Equal(TestRegistry.Web, Plan(Fresh, "/a", labels: new() { ["overlaynet.service"] = "web" }).Change!.Service);
        var optioned = Fresh with
        {
            Labels = new Dictionary<string, string>(Fresh.Labels) { ["overlaynet.service"] = "web" },
            ServiceId = TestRegistry.Web,
        };
        Assert.Null(Plan(optioned, "/a", labels: new() { ["overlaynet.service"] = "nothing" }).Problem);
    }

    [Fact]
    public void A_service_that_is_not_there_is_told_with_the_remedy_and_names_come_all_the_same()
    {
        var (change, problem) = Plan(Fresh, "/a", labels: new() { ["overlaynet.service"] = "late" });
        Assert.Contains("overlaynet service create --network app late", problem, StringComparison.Ordinal);
        Assert.Equal("a", change!.Name);
        Assert.Null(change.Service);
    }

    [Fact]
    public void A_service_is_not_missing_while_the_container_is_still_joining_its_networks()
    {
        var attached = new ContainerEndpoint(Fresh, new DockerContainerEndpoint { EndpointID = "e1" });
        var starting = Container("/a", new() { ["overlaynet.service"] = "elsewhere" }) with { State = new() { Running = false } };
        Assert.Null(new ContainerPlan(TestRegistry.With([Fresh]), starting, [attached]).For(attached, RuntimeState.Starting).Problem);
    }

    [Theory]
    [InlineData("10.5.0.53,::1,169.254.53.53,10.5.0.54", "10.5.0.53,10.5.0.54", false)]
    [InlineData("169.254.53.53", null, false)]
    [InlineData("169.254.53.53,10.5.0.53", null, false)]
    [InlineData("127.0.0.1,fd00::53", "fd00::53", false)]
    [InlineData("127.0.0.1,fe80::53", null, true)]
    public void The_name_servers_of_a_podman_container_are_relayed_to_or_reported(string given, string? relayed, bool isReported)
    {
        var labels = new Dictionary<string, string> { [RuntimeLabels.NetavarkContainer] = ContainerId };
        var attached = new ContainerEndpoint(Fresh with { Labels = labels }, null);
        var container = Container("/a") with { HostConfig = new() { Dns = [.. given.Split(',')] } };

        var (change, problem) = new ContainerPlan(TestRegistry.With([attached.Endpoint]), container, [attached])
            .For(attached, RuntimeState.Running);

        Assert.Equal(relayed, change!.Labels!.GetValueOrDefault(RedirectedContainer.ServersLabel));
        Assert.Equal(isReported, problem?.Contains($"--dns {given}", StringComparison.Ordinal) == true);
    }

    [Theory]
    [InlineData("80/tcp", "8090", true)]
    [InlineData("80/udp", "8090", false)]
    [InlineData("8090/tcp", "80", false)]
    public void A_port_that_a_service_also_publishes_is_reported(string target, string published, bool isReported)
    {
        var web = TestRegistry.Service() with { Ports = [new ServicePort { Port = 80, Target = 80, Published = 8090 }] };
        var snapshot = TestRegistry.With([Fresh], services: [web]);
        var attached = new ContainerEndpoint(Fresh, new DockerContainerEndpoint { EndpointID = "e1" });
        var container = Container("/a") with
        {
            NetworkSettings = new() { Ports = new() { [target] = [new() { HostPort = published }], ["81/tcp"] = null } },
        };

        var problem = new ContainerPlan(snapshot, container, [attached]).For(attached, RuntimeState.Running).Problem;

        Assert.Equal(isReported, problem?.Contains($"also published by service '{web.Name}'", StringComparison.Ordinal) == true);
    }

    [Fact]
    public void What_is_so_already_changes_nothing()
    {
        var settled = Fresh with
        {
            Name = "a",
            Aliases = ["nick"],
            Labels = Plan(Fresh, "/a").Change!.Labels!,
        };
        Assert.Equal((null, null), Plan(settled, "/a", aliases: ["nick"]));
    }

    [Fact]
    public void A_weight_that_cannot_be_is_told() =>
        Assert.Contains("overlaynet.weight", Plan(Fresh, "/a", labels: new() { ["overlaynet.weight"] = "heavy" }).Problem,
            StringComparison.Ordinal);

    [Theory]
    [InlineData("Web_1", "web-1")]
    [InlineData("__", null)]
    [InlineData("tasks", null)]
    [InlineData("ends-", "ends")]
    public void Labels_of_DNS_are_made_of_names(string name, string? label) => Assert.Equal(label, ContainerNames.Label(name));

    private static (EndpointUpdateRequest? Change, string? Problem) Plan(
        Endpoint endpoint, string name, List<string>? aliases = null, Dictionary<string, string>? labels = null, params Endpoint[] others)
    {
        var attached = new ContainerEndpoint(endpoint, new DockerContainerEndpoint { EndpointID = "e1", Aliases = aliases });
        return new ContainerPlan(TestRegistry.With([endpoint, .. others]), Container(name, labels), [attached])
            .For(attached, RuntimeState.Running);
    }

    private static DockerContainer Container(string name, Dictionary<string, string>? labels = null) =>
        new() { Id = ContainerId, Name = name, Config = new() { Labels = labels } };
}
