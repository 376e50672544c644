using OverlayNet.Contracts;

namespace OverlayNet.UnitTests.Tools.Import;

/// <summary>Importing a second project or stack changes nothing of the first.</summary>
public sealed class SeparateProjectsTests : ImportFixture
{
    private const string OnProxy = """
        services: {web: {networks: [default, proxy], ports: ["8080:80"]}, db: {}}
        networks: {proxy: {external: true}}
        """;

    private const string SwarmNetworks = """
        [{"Name": "proxy", "Id": "p", "Driver": "overlay", "IPAM": {}},
         {"Name": "blog_back", "Id": "blog", "Driver": "overlay", "IPAM": {}, "Internal": true,
             "Labels": {"com.docker.stack.namespace": "blog"}},
         {"Name": "wiki_back", "Id": "wiki", "Driver": "overlay", "IPAM": {}, "Labels": {"com.docker.stack.namespace": "wiki"}}]
        """;

    [Fact]
    public async Task Only_the_service_that_clashes_on_a_shared_network_is_renamed()
    {
        var blog = await Add("blog", OnProxy);
        var wiki = await Add("wiki", OnProxy);

        Assert.Equal(
            ["blog-default/db", "blog-default/web 8080:80", "proxy/web 80", "proxy/wiki_web", "wiki-default/db",
                "wiki-default/wiki_web web"],
            Services());
        Assert.Contains("overlaynet.service: \"wiki_web\"", File.ReadAllText(PathOf("wiki/override.yaml")), StringComparison.Ordinal);
        Assert.Equal((blog, wiki), (await Add("blog", OnProxy), await Add("wiki", OnProxy)));
    }

    [Theory]
    [InlineData("ipv4_address: 172.26.0.2", "{subnet: 172.26.0.0/16, ip_range: 172.26.0.0/24}", "172.26.0.2")]
    [InlineData("ipv6_address: 'fd79::2'", "{subnet: 'fd79::/64'}", "fd79::2")]
    public async Task No_service_VIP_takes_a_static_address(string setting, string pool, string address)
    {
        await Add("blog", $"services: {{dns: {{networks: {{default: {{{setting}}}}}}}, web: {{}}}}\n" +
            $"networks: {{default: {{ipam: {{config: [{pool}]}}}}}}");

        var vips = Registry.Current.Services.Values.Select(service => $"{(address.Contains(':') ? service.Vip6 : service.Vip4)}").ToList();
        Assert.Equal(2, vips.Count(vip => vip.Length > 0));
        Assert.DoesNotContain(address, vips);
    }

    [Fact]
    public async Task IPv6_that_a_project_turns_on_later_gets_a_note()
    {
        await Add("blog", "services: {web: {}}");

        var (_, notes) = await Import("compose",
            Write("blog/compose.yaml", "{services: {web: {}}, networks: {default: {enable_ipv6: true}}}"));

        Assert.Contains("network 'blog-default' stays without IPv6", notes, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("[default, proxy]", 2)]
    [InlineData("[default]", 1)]
    public async Task A_client_that_sees_a_name_in_two_projects_searches_its_own_network_first(string networksOfWeb, int clients)
    {
        await Add("blog", OnProxy);
        await Add("wiki", $$$"""
            services: {web: {networks: {{{networksOfWeb}}} }, worker: {networks: [default, proxy]}, db: {}}
            networks: {proxy: {external: true}}
            """);

        Assert.Equal(Enumerable.Repeat($"    dns_search: [\"wiki-default.{Registry.Current.ToContract().ClusterDomain}\"]", clients),
            Searches("wiki"));
        Assert.Empty(Searches("blog"));

        IEnumerable<string> Searches(string project) =>
            File.ReadLines(PathOf($"{project}/override.yaml")).Where(line => line.Contains("dns_search", StringComparison.Ordinal));
    }

    [Fact]
    public async Task A_renamed_service_keeps_its_name_when_the_other_project_goes()
    {
        await Registry.Networks.CreateAsync(new NetworkCreateRequest { Name = "proxy" });
        await Add("blog", OnProxy);
        await Add("wiki", OnProxy);
        await Apply("name: blog");

        await Add("wiki", OnProxy);

        Assert.Contains("proxy/wiki_web web 80", Services());
    }

    [Fact]
    public async Task Without_the_cluster_apply_refuses_a_clash_and_the_import_says_so()
    {
        await Registry.Networks.CreateAsync(new NetworkCreateRequest { Name = "proxy" });
        IsOnline = false;
        await Add("blog", OnProxy);

        var (wiki, notes) = await Import("compose", Write("wiki/compose.yaml", OnProxy));

        Assert.Contains("not compared with the cluster", notes, StringComparison.Ordinal);
        Assert.Contains((await TryApply(wiki)).Problems, problem => problem.Error.Code == "other-set");
    }

    [Theory]
    [InlineData("my_app", "x", "my-app", "x")]
    [InlineData("a-b", "c", "a", "b-c")]
    public async Task Names_that_differ_only_in_underscores_stay_apart(string first, string firstKey, string second, string secondKey)
    {
        foreach (var (project, key) in new[] { (first, firstKey), (second, secondKey) })
            await Add(project, $"services: {{db: {{networks: [{key}]}}}}\nnetworks: {{{key}: }}");

        Assert.Equal((2, 2), (Registry.Current.Networks.Count, Registry.Current.Services.Count));
    }

    [Fact]
    public async Task Another_projects_network_is_shared_whichever_is_imported_first()
    {
        await Add("proxy", "services: {nginx: {}}\nnetworks: {default: {name: shop_default, external: true}}");
        await Add("shop", "services: {web: {}}");

        Assert.Equal(["shop-default/nginx", "shop-default/web"], Services());
    }

    [Fact]
    public async Task Stacks_that_are_imported_together_lose_only_the_alias_that_both_have()
    {
        await Apply((await Import(["swarm", .. Stacks()])).Output);

        Assert.Equal(["blog-back/blog_web web", "proxy/blog_web", "proxy/wiki_web", "wiki-back/wiki_web web"], Services());
    }

    [Fact]
    public async Task Stacks_can_be_imported_one_after_the_other()
    {
        foreach (var stack in (string[])["blog", "wiki"])
            await Apply((await Import(["swarm", "--stack", stack, .. Stacks()])).Output);

        Assert.Equal(["blog-back/blog_web web", "proxy/blog_web web", "proxy/wiki_web", "wiki-back/wiki_web web"], Services());
        await AssertRefused("blog, wiki", ["swarm", "--stack", "shop", .. Stacks()]);
        await AssertRefused("exactly one stack", ["swarm", "--override", PathOf("override.yaml"), .. Stacks()]);
        await AssertRefused("missing from the input", "swarm", Stacks()[1]);
    }

    [Fact]
    public async Task A_stack_on_an_internal_network_still_publishes_its_ports()
    {
        var services = Write("services.json", """
            {"Spec": {"Name": "blog_web", "Labels": {"com.docker.stack.namespace": "blog"},
                "TaskTemplate": {"Networks": [{"Target": "blog"}]},
                      "EndpointSpec": {"Ports": [{"TargetPort": 80, "PublishedPort": 8080}, {"TargetPort": 81}]}}}
            """);

        await Apply((await Import("swarm", "--stack", "blog", "--override", PathOf("override.yaml"), Stacks()[0], services)).Output);

        Assert.Equal(["blog-back/blog_web 80", "blog-web-ingress/blog_web 8080:80"], Services());
        Assert.Equal(
            """
            # Project: "blog"
            services:
              "web":
                labels:
                  overlaynet.service: "blog_web"
                restart: "always"
                ports: !override ["81"]
                networks: ["blog_web-ingress"]
            networks:
              "back": !override
                name: "${COMPOSE_PROJECT_NAME}-back"
                external: true
              "blog_web-ingress": !override
                name: "${COMPOSE_PROJECT_NAME}-web-ingress"
                external: true

            """, File.ReadAllText(PathOf("override.yaml")).Split('\n', 2)[1]);
    }

    [Fact]
    public async Task The_override_file_removes_a_host_name_that_only_Swarm_expands()
    {
        var services = Write("services.json", """
            {"Spec": {"Name": "wiki_web", "Labels": {"com.docker.stack.namespace": "wiki"},
                      "TaskTemplate": {"ContainerSpec": {"Hostname": "web-{{.Task.Slot}}"}, "Networks": [{"Target": "wiki"}]}}}
            """);

        var (_, notes) = await Import("swarm", "--stack", "wiki", "--override", PathOf("override.yaml"), Stacks()[0], services);

        Assert.Contains("web-{{.Task.Slot}}", notes, StringComparison.Ordinal);
        Assert.Contains("    hostname: !reset null\n", File.ReadAllText(PathOf("override.yaml")), StringComparison.Ordinal);
    }

    // One JSON value on each line, as 'docker service inspect --format' writes them.
    private string[] Stacks() =>
    [
        Write("networks.json", SwarmNetworks),
        Write("stacks.json", string.Join('\n', "blog wiki".Split(' ').Select(stack => $$"""
            {"Spec": {"Name": "{{stack}}_web", "Labels": {"com.docker.stack.namespace": "{{stack}}"},
              "TaskTemplate": {"Networks": [{"Target": "p", "Aliases": ["web"]}, {"Target": "{{stack}}", "Aliases": ["web"]}] } } }
            """))),
    ];

    private async Task<string> Add(string project, string text)
    {
        var (written, _) = await Import("compose", Write($"{project}/compose.yaml", text), "--override",
            PathOf($"{project}/override.yaml"));
        await Apply(written);
        return written;
    }
}
