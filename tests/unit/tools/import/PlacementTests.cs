using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Tools.Import;

/// <summary>The replicas and nodes that the importers give a service, and what they say changes at run time.</summary>
public sealed class PlacementTests : ImportFixture
{
    private const string Db = "db: {volumes: ['data:/d']}", OnNode2 = "placement: {constraints: [node.hostname == n2.example.com]}";

    protected override string[] Features =>
        [ServiceOptions.PlacementFeature, NewCapabilities.AllPortsFeature, NewCapabilities.PublishingFeature, EgressRule.Feature];

    [Theory]
    [InlineData("web: {}", "web 0")]
    [InlineData("web: {restart: always}", "web 1")]
    [InlineData("web: {deploy: {replicas: 3}}", "web 3")]
    [InlineData("web: {deploy: {mode: global}}", "web 2")]
    [InlineData($"web: {{deploy: {{mode: global, {OnNode2}}}}}", "web 1 n2")]
    [InlineData("web: {deploy: {placement: {constraints: [node.hostname != n2]}}}", "web 0 n1")]
    [InlineData("job: {restart: always}, web: {depends_on: {job: {condition: service_completed_successfully}}}", "job 0, web 0")]
    [InlineData(Db, "db 0 n1")]
    [InlineData($"db: {{volumes: ['data:/d'], deploy: {{{OnNode2}}}}}", "db 0 n2")]
    [InlineData("db: {volumes: ['./data:/d']}", "db 0 n1")]
    [InlineData("db: {volumes: [/d]}", "db 0 n1")]
    [InlineData("db: {volumes: ['data:/d'], deploy: {replicas: 2}}", "db 2 n1")]
    [InlineData("db: {volumes: ['data:/d'], deploy: {replicas: 2, placement: {max_replicas_per_node: 1}}}", "db 2")]
    [InlineData("db: {volumes: ['data:/d'], deploy: {mode: global}}", "db 2")]
    [InlineData("web: {volumes: ['./a:/a:ro', 'nfs:/n', '/var/run/docker.sock:/s', {type: tmpfs, target: /t}]}", "web 0")]
    [InlineData($"{Db}, backup: {{volumes: ['data:/d:ro'], deploy: {{{OnNode2}}}}}", "backup 0 n2, db 0 n2")]
    [InlineData($"db: {{volumes: ['./a/b:/d']}}, backup: {{volumes: ['./a:/d:ro'], deploy: {{{OnNode2}}}}}", "backup 0 n2, db 0 n2")]
    [InlineData($"vpn: {{}}, guest: {{network_mode: 'service:vpn', deploy: {{{OnNode2}}}}}", "vpn 0 n2")]
    public async Task Replicas_and_nodes_follow_from_the_file(string services, string expected)
    {
        await Apply((await Import(Project(services))).Output);

        Assert.Equal(expected, Placed());
    }

    [Fact]
    public async Task A_service_is_tied_to_the_host_that_has_its_volume_and_stays_there()
    {
        Hosts[1] = Hosts[1] with { Volumes = ["shop_data"] };
        var (output, notes) = await Import(Project(Db));
        await Apply(output);

        Assert.Equal("db 0 n2", Placed());
        Assert.Matches("^[^\n]*change at run time: service 'db' can run only on n2, which has its data", notes);
        Hosts[0] = Hosts[0] with { Volumes = ["shop_data"] };
        Assert.Empty((await Apply((await Import(Project(Db))).Output)).Changes);
        await AssertRefused("cannot move from n2",
            Project("db: {volumes: ['data:/d'], deploy: {placement: {constraints: [node.hostname == n1]}}}"));
    }

    [Fact]
    public async Task Data_on_two_hosts_is_refused_and_a_silent_host_is_named()
    {
        Hosts[1] = new() { Node = "n2", Error = "it does not answer" };
        Assert.Contains("may be on n2", (await Import(Project(Db))).Notes, StringComparison.Ordinal);

        (Hosts[0], Hosts[1]) = (Hosts[0] with { Volumes = ["shop_data"] }, Hosts[0] with { Node = "n2", Volumes = ["shop_data"] });
        await AssertRefused("n1 and n2 each have data", Project(Db));
    }

    [Fact]
    public async Task Importing_again_leaves_a_service_of_an_earlier_import_as_it_is()
    {
        var project = Project($"db: {{volumes: ['data:/d'], restart: always, deploy: {{{OnNode2}}}}}");
        IsOnline = false;
        await Apply((await Import(project)).Output);
        IsOnline = true;

        var (output, notes) = await Import(project);

        Assert.Empty((await Apply(output)).Changes);
        Assert.Contains("nothing keeps service 'db' on one host", notes, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Swarms_replicas_placement_and_restart_policy_are_kept()
    {
        const string stack = """
            "Labels": {"com.docker.stack.namespace": "shop"}
            """;
        string Service(string name, string mode, string task) => $$"""
            {"ID": "{{name}}", "Spec": {"Name": "shop_{{name}}", {{stack}}, "Mode": {{mode}},
             "TaskTemplate": {"Networks": [{"Target": "n"}] {{task}} } } }
            """;
        var file = Write("swarm.json", $$"""
            [{"Name": "shop_default", "Id": "n", "Driver": "overlay", "IPAM": {}, {{stack}} },
             {{Service("web", """{"Replicated": {"Replicas": 3}}""", """, "Placement": {"Constraints": ["node.hostname==n2"]}""")}},
             {{Service("db", """{"Replicated": {"Replicas": 1}}""", """, "ContainerSpec": {"Mounts": [{"Type": "volume", "Source": "d"}]}""")}},
             {{Service("job", """{"ReplicatedJob": {}}""", """, "RestartPolicy": {"Condition": "on-failure", "MaxAttempts": 3}""")}}]
            """);

        await Apply((await Import("swarm", file, "--override", PathOf("override.yaml"))).Output);

        Assert.Equal("shop_db 1 n1, shop_job 0, shop_web 3 n2", Placed());
        Assert.DoesNotContain(Registry.Current.Services.Values, service => service.ServeStarting);
        Assert.Equal(["\"always\"", "\"always\"", "\"on-failure:3\""],
            File.ReadLines(PathOf("override.yaml")).Where(line => line.Contains("restart: ")).Select(line => line.Split(": ")[1]));
    }

    [Fact]
    public async Task A_stack_file_gets_Swarms_names_and_restart_policy()
    {
        await Apply((await Import([.. Project("web: {}", "x-overlaynet: {swarm-stack: true}"), "--override", PathOf("o.yaml")])).Output);

        Assert.Equal(["shop-default/shop_web web"], Services());
        Assert.Contains("restart: \"always\"", File.ReadAllText(PathOf("o.yaml")), StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_egress_rule_names_a_network_of_the_project_by_its_key()
    {
        await Apply((await Import(Project("web: {}",
            "x-overlaynet: {vips: {exit: {addresses: [192.0.2.100/24], vrid: 5, interface: eth0, " +
            "egress: [default web internet]}}}"))).Output);

        Assert.Equal([new EgressRule(Assert.Single(Registry.Current.Networks.Keys), "web", "internet")],
            Assert.Single(Registry.Current.Vips.Values).Egress);
    }

    [Fact]
    public async Task Rules_name_the_services_of_a_stack_by_their_keys()
    {
        await Apply((await Import(Project("web: {}, db: {}, pay: {labels: {overlaynet.group: pay}}", """
            networks: {default: {x-overlaynet: {allow: ['web db:5432', 'pay web/routed', 'host any'], ingress: [audit, db=enforce]}}}
            x-overlaynet:
              swarm-stack: true
              vips: {exit: {addresses: [192.0.2.100/24], vrid: 5, interface: eth0, egress: [default web internet]}}
            """))).Output);

        var (web, db) = (NameOf("web"), NameOf("db"));
        var policy = Assert.Single(Registry.Current.Networks.Values).Policy!;
        Assert.NotEqual("web", web);
        Assert.Equal(["host any", $"pay {web}/routed", $"{web} {db}:5432", "audit", $"{db}=enforce"], policy.Allow.Concat(policy.Ingress));
        Assert.Equal(web, Assert.Single(Assert.Single(Registry.Current.Vips.Values).Egress!).From);

        string NameOf(string key) => Registry.Current.Services.Values.Single(one => one.Name.EndsWith(key, StringComparison.Ordinal)).Name;
    }

    [Fact]
    public async Task Settings_come_from_x_overlaynet()
    {
        await Apply((await Import(Project("web: {x-overlaynet: {drain: 7s, serve-starting: false, allow-from: [10.0.0.0/8]}}",
            "networks: {default: {x-overlaynet: {encrypted: true, allow: [web db:5432], ingress: [enforce]}}}"))).Output);

        var service = Assert.Single(Registry.Current.Services.Values);
        Assert.Equal((7, false, 1), (service.DrainSeconds, service.ServeStarting, service.AllowFrom!.Count));
        var network = Assert.Single(Registry.Current.Networks.Values);
        Assert.Equal((true, true, "web db:5432"), (network.Encrypted, network.EnforcesPolicy, Assert.Single(network.Policy!.Allow)));
    }

    [Theory]
    [InlineData("web: {x-overlaynet: {replicas: 2}}", "", "'replicas' cannot be set under x-overlaynet")]
    [InlineData("web: {x-overlaynet: [a]}", "", "must be a mapping")]
    [InlineData("web: {}, host: {network_mode: host, x-overlaynet: {drain: 1s}}", "", "settings cannot apply")]
    [InlineData("web: {deploy: {x-overlaynet: {drain: 1s}}}", "", "x-overlaynet has no effect here")]
    [InlineData("web: {}", "x-overlaynet: {drain: 1s}", "no top-level key 'drain'")]
    [InlineData("web: {deploy: {replicas: many}}", "", "'many' is not a number of replicas")]
    [InlineData("web: {deploy: {mode: everywhere}}", "", "no mode 'everywhere'")]
    public Task Bad_settings_are_refused(string services, string rest, string reason) => AssertRefused(reason, Project(services, rest));

    [Theory]
    [InlineData("web: {command: [--network=shop_default]}", "", "names the network 'shop_default'")]
    [InlineData("web: {environment: {DB_HOST: db}}, db: {}", "", "not the source address")]
    [InlineData("web: {}", "networks: {default: {ipam: {config: [{subnet: 10.7.0.0/24}]}}}", "gateway 10.7.0.1")]
    [InlineData("web: {deploy: {placement: {constraints: [engine.labels.a == b]}}}", "", "cannot be kept")]
    [InlineData("web: {deploy: {placement: {constraints: [node.labels.ssd == true]}}}", "", "no node meets")]
    [InlineData("web: {deploy: {placement: {constraints: [node.hostname != m2]}}}", "", "names no node")]
    public async Task What_cannot_be_kept_comes_first(string services, string rest, string change)
    {
        var first = (await Import(Project(services, rest))).Notes.Split('\n')[0];

        Assert.Contains("change at run time: ", first, StringComparison.Ordinal);
        Assert.Contains(change, first, StringComparison.Ordinal);
    }

    private string[] Project(string services, string rest = "") => ["compose", Write("compose.yaml", $$"""
        name: shop
        services: { {{services}} }
        volumes: {data: , nfs: {driver_opts: {type: nfs} } }
        {{rest}}
        """)];

    private string Placed() => string.Join(", ", Registry.Current.Services.Values
        .Select(service => string.Join(' ', [service.Name, $"{service.Replicas}", .. service.Nodes ?? []])).Order(StringComparer.Ordinal));
}
