using OverlayNet.Tools.Import.Compose;

namespace OverlayNet.UnitTests.Tools.Import;

/// <summary><c>import compose --override</c>.</summary>
public sealed class OverrideFileTests : ImportFixture
{
    private const string Project = """
        services:
          web: {ports: ["80:80", "127.0.0.1::9000"], networks: [default, "no"], labels: ["overlaynet.service=old$$x"]}
          api: {ports: ["81:80"]}
          db: {ports: ["5432"], networks: ["no"]}
        networks:
          "no": {driver_opts: {com.docker.network.bridge.host_binding_ipv4: 127.0.0.1}}
        """;

    private string Override => PathOf("shop/compose.override.yaml");

    [Fact]
    public async Task It_has_the_networks_the_labels_and_the_ports_that_stay_with_docker()
    {
        await Import("compose", Write("shop/compose.yaml", Project.Replace("[default, \"no\"]", "[default]", StringComparison.Ordinal)),
            "--override", Override);

        Assert.Equal(
            """
            # Project: "shop"
            services:
              "web":
                labels:
                  overlaynet.service: "web,old$$x"
                ports: !override ["127.0.0.1::9000"]
              "api":
                labels:
                  overlaynet.service: "api"
                ports: !reset []
              "db":
                labels:
                  overlaynet.service: "db"
                ports: !override ["127.0.0.1::5432"]
            networks:
              "no": !override
                name: "${COMPOSE_PROJECT_NAME}-no"
                external: true
              "default": !override
                name: "${COMPOSE_PROJECT_NAME}-default"
                external: true

            """, File.ReadAllText(Override).Split('\n', 2)[1]);
    }

    [Fact]
    public async Task A_service_of_an_inactive_profile_keeps_the_address_that_its_network_gave_its_ports()
    {
        await Import("compose", "--override", Override, Write("shop/compose.yaml", """
            services:
              db: {}
              adminer: {profiles: [debug], ports: ["6080:80", "192.0.2.1:6081:81"]}
              public: {profiles: [debug], ports: ["6082:80"], networks: [other]}
            networks:
              default: {driver_opts: {com.docker.network.bridge.host_binding_ipv4: 127.0.0.1}}
              other: {}
            """));

        Assert.Contains("  \"adminer\":\n    ports: !override [\"127.0.0.1:6080:80\", \"192.0.2.1:6081:81\"]\nnetworks:",
            File.ReadAllText(Override), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_bridge_of_Docker_gives_its_address_to_the_ports_and_is_named_if_it_would_hide_the_clusters_network()
    {
        await using var docker = await FakeDaemon.Start();
        docker.On("GET /networks",
            """[{"Name": "edge", "Driver": "bridge", "Options": {"com.docker.network.bridge.host_binding_ipv4": "127.0.0.1"}}]""");
        var file = Write("shop/compose.yaml", "services: {web: {ports: ['80:80'], networks: [edge]}}\nnetworks: {edge: {external: true}}");

        var (output, notes) = await Import("compose", file, "--override", Override, "--docker", docker.Socket);

        Assert.Contains("ports: [\"127.0.0.1:80:80\"]", output, StringComparison.Ordinal);
        Assert.Contains("ports: !reset []", File.ReadAllText(Override), StringComparison.Ordinal);
        Assert.Contains("docker network rm edge", notes, StringComparison.Ordinal);
        Assert.Equal(1, (await TryImport("compose", file, "--docker", PathOf("absent.sock"))).Code);
    }

    [Theory]
    [InlineData("dockerd", "127.0.0.2")]
    [InlineData("dockerd --config-file /absent.json", null)]
    [InlineData("dockerd --default-network-opt bridge=com.docker.network.bridge.host_binding_ipv4=127.0.0.3", "127.0.0.3")]
    [InlineData("dockerd --default-network-opt=bridge=com.docker.network.bridge.host_binding_ipv4=127.0.0.4", "127.0.0.4")]
    public void The_default_address_of_dockerd_comes_from_its_arguments_or_its_file(string command, string? address) =>
        Assert.Equal(address, HostDocker.Of(null, command.Split(' '), path => path == "/etc/docker/daemon.json"
            ? """{"default-network-opts": {"bridge": {"com.docker.network.bridge.host_binding_ipv4": "127.0.0.2"}}}"""
            : null).DefaultBindAddress);

    [Fact]
    public async Task A_second_import_does_not_read_it_and_gives_the_same_result()
    {
        var first = await Import("compose", Write("shop/compose.yaml", Project), "--override", Override);
        var written = File.ReadAllText(Override);
        await Apply(first.Output);
        File.WriteAllText(Override, written.ReplaceLineEndings("\r\n"));

        Assert.Equal(first, await Import("compose", PathOf("shop"), "--override", Override));
        Assert.Equal(written, File.ReadAllText(Override));
        Assert.DoesNotContain("docker compose", first.Notes, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("services: {web: {restart: always}}\n")]
    [InlineData("")]
    public async Task A_file_of_the_user_is_never_replaced(string text)
    {
        Write("shop/compose.override.yaml", text);

        await AssertRefused("was not generated", "compose", Write("shop/compose.yaml", Project), "--override", Override);

        Assert.Equal(text, File.ReadAllText(Override));
    }

    [Fact]
    public async Task Another_projects_file_is_never_replaced()
    {
        await Import("compose", Write("shop/compose.yaml", Project), "--override", Override);
        var written = File.ReadAllText(Override);

        await AssertRefused("compose.stage.yaml", "compose", "-p", "stage", PathOf("shop/compose.yaml"), "--override", Override);

        Assert.Equal(written, File.ReadAllText(Override));
    }

    [Fact]
    public async Task A_note_says_if_the_networks_do_not_follow_the_project_name_or_an_interface_is_named()
    {
        var file = Write("shop/compose.yaml", "services: {web: {networks: {default: {interface_name: lan0}}}}");

        var (_, notes) = await Import("compose", "-p", "my_shop", file, "--override", Override);

        Assert.Contains("on network 'my-shop-default' under any project name", notes, StringComparison.Ordinal);
        Assert.Contains("remove interface_name", notes, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("53:53/udp", false)]
    [InlineData("53-54:53/udp", true)]
    [InlineData("192.0.2.7:53:53/udp", false)]
    public async Task A_note_says_that_port_53_needs_one_address_if_it_stays_with_docker(string port, bool isNoted)
    {
        var (_, notes) = await Import("compose", Write("shop/compose.yaml", $"services: {{dns: {{ports: [\"{port}\"]}}}}"));

        Assert.Equal(isNoted, notes.Contains("to one address of the host", StringComparison.Ordinal));
    }

    [Fact]
    public async Task Edits_of_a_generated_file_are_never_lost()
    {
        await Import("compose", Write("shop/compose.yaml", Project), "--override", Override);
        File.AppendAllText(Override, "volumes: {data: }\n");

        await AssertRefused("has been edited", "compose", PathOf("shop/compose.yaml"), "--override", Override);

        Assert.EndsWith("volumes: {data: }\n", File.ReadAllText(Override), StringComparison.Ordinal);
    }

    [Fact]
    public async Task It_never_hides_the_users_override_file_of_another_name()
    {
        Write("shop/compose.yaml", Project);
        Write("shop/docker-compose.override.yml", "services: {api: {ports: !reset []}}");

        await AssertRefused("instead of docker-compose.override.yml", "compose", PathOf("shop"), "--override", Override);
        var (_, notes) = await Import("compose", PathOf("shop"), "--override", PathOf("shop/last.yaml"));

        Assert.False(File.Exists(Override));
        Assert.Contains($"docker-compose.override.yml -f {PathOf("shop/last.yaml")} up", notes, StringComparison.Ordinal);
    }
}
