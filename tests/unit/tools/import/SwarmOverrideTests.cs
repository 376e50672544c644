namespace OverlayNet.UnitTests.Tools.Import;

/// <summary><c>import swarm --override</c> for networks whose key in the stack file differs from their name.</summary>
public sealed class SwarmOverrideTests : ImportFixture
{
    private const string Inspected = """
        [{"Name": "corp_net", "Id": "n1", "Driver": "overlay", "IPAM": {}, "Labels": {"com.docker.stack.namespace": "shop"}},
         {"Name": "proxy", "Id": "n2", "Driver": "overlay", "IPAM": {}},
         {"Name": "shop_default", "Id": "n3", "Driver": "overlay", "IPAM": {}, "Labels": {"com.docker.stack.namespace": "shop"}},
         {"ID": "s1", "Spec": {"Name": "shop_web", "Labels": {"com.docker.stack.namespace": "shop"}, "TaskTemplate": {
           "ContainerSpec": {"Env": ["A=1", "SLOT={{.Task.Slot}}"], "Labels": {"overlaynet.service": "extra"}},
           "Networks": [{"Target": "n1"}, {"Target": "n2"}, {"Target": "n3"}]}}}]
        """;

    private string[] Arguments => ["swarm", Write("inspect.json", Inspected), "--override", PathOf("override.yaml")];

    [Fact]
    public async Task The_keys_come_from_the_stack_file()
    {
        var stack = Write("stack.yaml", """
            services: {web: {networks: [back, edge, default]}}
            networks: {back: {name: corp_net}, edge: {external: true, name: proxy}}
            """);

        var (output, notes) = await Import([.. Arguments, "--compose-file", stack]);

        Assert.EndsWith(
            """
            networks:
              "back": !override
                name: "corp-net"
                external: true
              "edge": !override
                name: "proxy"
                external: true
              "default": !override
                name: "${COMPOSE_PROJECT_NAME}-default"
                external: true

            """, File.ReadAllText(PathOf("override.yaml")), StringComparison.Ordinal);
        Assert.Contains("overlaynet.service: \"shop_web,extra\"", File.ReadAllText(PathOf("override.yaml")), StringComparison.Ordinal);
        Assert.DoesNotContain("assumes", notes, StringComparison.Ordinal);
        await Apply(output);
    }

    [Fact]
    public async Task A_port_that_Swarm_has_chosen_keeps_its_number()
    {
        var (output, _) = await Import("swarm", Write("inspect.json", """
            {"Spec": {"Name": "web", "TaskTemplate": {}, "EndpointSpec": {"Ports": [{"TargetPort": 80}]}},
             "Endpoint": {"Ports": [{"TargetPort": 80, "PublishedPort": 30000, "PublishMode": "ingress"}]}}
            """));

        Assert.Contains("\"30000:80\"", output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Notes_name_each_assumed_key_and_a_template_in_the_environment()
    {
        var (_, notes) = await Import(Arguments);

        Assert.All(["key for network 'corp_net'", "key for network 'proxy'", "--compose-file", "the variable SLOT of 'shop_web'"],
            text => Assert.Contains(text, notes, StringComparison.Ordinal));
    }

    [Fact]
    public async Task A_stack_file_is_refused_if_it_lacks_a_network_or_has_no_effect()
    {
        var stack = Write("stack.yaml", "services: {web: {}}");

        await AssertRefused("'corp_net', which is not in the files", [.. Arguments, "--compose-file", stack]);
        await AssertRefused("add --override", [.. Arguments[..2], "--compose-file", stack]);

        Assert.False(File.Exists(PathOf("override.yaml")));
    }
}
