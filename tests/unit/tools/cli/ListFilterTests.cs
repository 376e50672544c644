using System.Text.Json.Nodes;

namespace OverlayNet.UnitTests.Tools;

public sealed class ListFilterTests
{
    private const string Networks = """
        [{"id":"aaaa11112222","name":"shop-front","vni":1,"gatewayMac":"m","subnet4":"10.1.0.0/24","subnet6":"fd00::/64","labels":{"team":"shop","tier":"a=b"},"newer":1},
         {"id":"bbbb11112222","name":"shop-back","vni":11,"gatewayMac":"m","encrypted":true,"labels":{"team":"shop"}},
         {"id":"cccc11112222","name":"ci","vni":3,"gatewayMac":"m"}]
        """;

    [Theory]
    [InlineData("label=team", "shop-back shop-front")]
    [InlineData("label=team=sho", "")]
    [InlineData("label=team=shop label=tier=a=b", "shop-front")]
    [InlineData("name=back", "shop-back")]
    [InlineData("name=back name=ci", "ci shop-back")]
    [InlineData("name=shop Encrypted=FALSE", "shop-front")]
    [InlineData("id=cccc", "ci")]
    [InlineData("subnets=10.1.0.0", "shop-front")]
    [InlineData("vni=1", "shop-front")]
    [InlineData("subnets=fd00::/64", "shop-front")]
    public async Task Columns_and_labels_select_rows(string filters, string names)
    {
        await using var daemon = (await FakeDaemon.Start()).On("GET /v1/networks", Networks);

        var (_, output, error) =
            await daemon.Run(["network", "ls", "--format", "{{.Name}}", .. filters.Split(' ').SelectMany(one => new[] { "-f", one })]);

        Assert.Equal((names, ""), (output.Trim().Replace('\n', ' '), error));
    }

    [Fact]
    public async Task Json_has_the_selected_objects_as_the_daemon_sent_them()
    {
        await using var daemon = (await FakeDaemon.Start()).On("GET /v1/networks", Networks);

        var (_, output, _) = await daemon.Run("network", "ls", "--json", "--filter", "label=tier");

        Assert.True(JsonNode.DeepEquals(JsonNode.Parse(Networks)![0], Assert.Single(JsonNode.Parse(output)!.AsArray())), output);
    }

    [Fact]
    public async Task Peers_are_known_by_name()
    {
        await using var daemon = (await FakeDaemon.Start()).On("GET /v1/peering",
            """[{"name":"a-long-name-of-a-peer","allow":"read","offers":[],"ways":{}},{"name":"west","allow":"none","offers":[],"ways":{}}]""");

        Assert.Equal("a-long-name-of-a-peer\n", (await daemon.Run("peer", "ls", "-q", "--filter", "allowed=read")).Output);
        Assert.Single(JsonNode.Parse((await daemon.Run("peer", "ls", "--json", "--filter", "name=west")).Output)!.AsArray());
    }

    [Fact]
    public async Task Tunnels_are_selected_within_their_report()
    {
        await using var daemon = (await FakeDaemon.Start()).On("GET /v1/tunnel", """
            {"generation":2,"userspace":false,"peers":[
             {"node":"a","publicKey":"k","endpoint":"192.0.2.1:7374","connected":true,"handshakeAgeSeconds":3},
             {"node":"b","publicKey":"l","endpoint":"192.0.2.2:7374","connected":false}]}
            """);

        Assert.Equal("b\n", (await daemon.Run("tunnel", "ls", "-q", "--filter", "handshake=never")).Output);
        var report = JsonNode.Parse((await daemon.Run("tunnel", "ls", "--json", "--filter", "node=a")).Output)!;
        Assert.Equal((2, "k"), ((int)report["generation"]!, (string)Assert.Single(report["peers"]!.AsArray())!["publicKey"]!));
    }

    [Theory]
    [InlineData("network ls --filter colour=red", "keys label, id, name, vni")]
    [InlineData("service ls --filter web", "--filter 'web'")]
    [InlineData("tunnel ls --filter label=a", "keys node, endpoint")]
    [InlineData("node ls --managers --filter name=a", "role=manager")]
    public async Task A_filter_that_cannot_apply_is_refused(string command, string says)
    {
        var (code, _, error) = await Cli.Run(command.Split(' '));

        Assert.Equal(2, code);
        Assert.Contains(says, error);
    }
}
