using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Tools.Import;

/// <summary>What a Compose import puts into the Consul catalog, and what it says about Traefik.</summary>
public sealed class CatalogImportTests : ImportFixture
{
    private const string Routed = "labels: [traefik.enable=true, 'traefik.http.routers.r.rule=Host(`a`)', " +
        "traefik.http.services.s.loadbalancer.server.port=80";

    protected override string[] Features => [NewCapabilities.AllPortsFeature, Catalog.Feature];

    [Theory]
    [InlineData("", null)]
    [InlineData("labels: [team=a]", null)]
    [InlineData("labels: [traefik.enable=false]", null)]
    [InlineData("labels: ['consul.tags=v1,blue']", "web")]
    [InlineData("deploy: {labels: [team=a]}", "web")]
    [InlineData("x-overlaynet: {unlisted: false}", "web")]
    [InlineData("x-overlaynet: {catalog-name: site}", "site")]
    [InlineData(Routed + "]", "web")]
    // Traefik derives a service's name, or the rule, from the name in the catalog.
    [InlineData("labels: [traefik.enable=true, 'traefik.http.routers.r.rule=Host(`a`)']", "web-shop")]
    [InlineData("labels: [traefik.http.services.s.loadbalancer.server.port=80]", "web-shop")]
    public async Task A_new_service_is_listed_only_if_it_has_tags_or_asks(string settings, string? name)
    {
        Assert.Equal(name, ListedName(await Deploy("shop", settings)));
        Assert.Equal(name, ListedName(await Deploy("shop", settings)));
    }

    [Fact]
    public async Task A_service_is_listed_when_it_gets_tags_and_then_stays_listed()
    {
        Assert.Null(ListedName(await Deploy("shop", "")));
        Assert.Equal("web", ListedName(await Deploy("shop", Routed + "]")));
        Assert.Equal("web", ListedName(await Deploy("shop", "")));
        Assert.Null(ListedName(await Deploy("shop", "x-overlaynet: {unlisted: true}")));
    }

    [Fact]
    public async Task A_name_that_is_listed_already_is_not_taken()
    {
        await Deploy("shop", Routed + "]");

        Assert.Contains("is named 'web-blog'", (await Import(Project("blog", Routed + "]"))).Notes, StringComparison.Ordinal);
        Assert.Equal("web-blog", ListedName(await Deploy("blog", Routed + "]")));
        Assert.Equal("web", ListedName(await Deploy("shop", Routed + "]")));
    }

    [Fact]
    public async Task With_a_node_of_an_earlier_release_everything_stays_listed()
    {
        await Registry.Nodes.RegisterAsync(
            RegistryFixture.Node(9) with { Version = "0.1.0", Features = [NewCapabilities.AllPortsFeature] });

        Assert.Equal("web", ListedName(await Deploy("shop", "")));
    }

    [Fact]
    public async Task Traefiks_labels_become_tags_and_refer_to_the_new_provider()
    {
        var service = await Deploy("shop", Routed + ", 'traefik.http.routers.r.middlewares=auth@docker,zip@file,limit@docker', " +
            "traefik.docker.network=shop_default, traefik.tags=private, secret=1]");

        Assert.Equal(["traefik.enable", "traefik.http.routers.r.middlewares", "traefik.http.routers.r.rule",
            "traefik.http.services.s.loadbalancer.server.port", "traefik.tags"],
            service.Labels.Keys.Except([ApplyRequest.SetLabel]).Order());
        Assert.Equal(80, Assert.Single(service.Ports).Target);
        Assert.Equal("auth@consulcatalog,zip@file,limit@consulcatalog", service.Labels["traefik.http.routers.r.middlewares"]);
    }

    [Theory]
    [InlineData("command: [--providers.docker.exposedByDefault=false]", "--providers.consulcatalog.endpoint.address=169.254.53.53:8500")]
    [InlineData("environment: {TRAEFIK_PROVIDERS_DOCKER: 'true'}", "catalog-token create")]
    [InlineData("image: 'traefik:v3', volumes: ['/var/run/docker.sock:/var/run/docker.sock:ro']", "Docker provider")]
    [InlineData("labels: [traefik.enable=true]", "loadbalancer.server.port")]
    [InlineData("image: 'traefik:v3', command: [--providers.docker=false]", null)]
    [InlineData("image: portainer, volumes: ['/var/run/docker.sock:/var/run/docker.sock']", null)]
    [InlineData("labels: [traefik.enable=true], expose: [80]", null)]
    public async Task What_must_change_for_Traefik_is_said(string settings, string? advice)
    {
        var (_, notes) = await Import(Project("shop", settings));

        if (advice is null)
            Assert.DoesNotContain("Traefik", notes, StringComparison.Ordinal);
        else
            Assert.Contains(advice, notes, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("labels: [traefik.http.services.s.loadbalancer.server.port=80]", "traefik.http.services.s")]
    [InlineData("labels: ['traefik.http.routers.r.rule=Host(`b`)']", "traefik.http.routers.r")]
    [InlineData("labels: ['traefik.http.routers.r.rule=Host(`a`)']", null)]
    [InlineData("labels: [traefik.enable=false, traefik.http.services.s.loadbalancer.server.port=80]", null)]
    [InlineData(Routed + "], x-overlaynet: {catalog-name: pool}", null)]
    public async Task Another_projects_Traefik_names_are_reported(string settings, string? shared)
    {
        await Deploy("shop", Routed + "], x-overlaynet: {catalog-name: pool}");

        var (_, notes) = await Import(Project("blog", settings));

        Assert.Equal(shared is not null, notes.Contains($"of 'shop' both define {shared}", StringComparison.Ordinal));
    }

    [Fact]
    public async Task A_new_port_in_the_labels_is_a_change_at_run_time()
    {
        await Deploy("shop", Routed + "]");

        Assert.DoesNotContain("new port", (await Import(Project("shop", Routed + "]"))).Notes, StringComparison.Ordinal);
        Assert.Contains("new port", (await Import(Project("shop", Routed + "80]"))).Notes, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("{external: true}", "b_web")]
    [InlineData("{}", "web")]
    public async Task A_floating_VIP_follows_its_service_when_another_project_has_the_name(string network, string name)
    {
        var shared = $"services: {{web: {{networks: [edge], expose: [80]}}}}\nnetworks: {{edge: {network}}}\n";
        await Apply("networks: {edge: {}}");
        await Apply((await Import("compose", Write("a/compose.yaml", $"name: a\n{shared}"))).Output);

        await Apply((await Import("compose", Write("b/compose.yaml", $"name: b\n{shared}" +
            "x-overlaynet: {vips: {front: {address: 192.0.2.100/24, interface: eth0, vrid: 5, service: web, ports: [80]}}}"))).Output);

        var service = Registry.Current.Services[Assert.Single(Registry.Current.Vips.Values).ServiceId!];
        Assert.Equal((name, "b"), (service.Name, service.Labels[ApplyRequest.SetLabel]));
    }

    private static string? ListedName(Service service) => service.Unlisted ? null : Catalog.NameOf(service);

    private string[] Project(string name, string settings) =>
        ["compose", Write($"{name}/compose.yaml", $"name: {name}\nservices: {{web: {{{settings}}}}}")];

    private async Task<Service> Deploy(string name, string settings)
    {
        await Apply((await Import(Project(name, settings))).Output);
        return Registry.Current.Services.Values.Single(service => service.Labels[ApplyRequest.SetLabel] == name);
    }
}
