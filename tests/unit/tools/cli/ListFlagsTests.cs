using System.Text.Json.Nodes;
using OverlayNet.Contracts;

namespace OverlayNet.UnitTests.Tools;

/// <summary><c>-add</c> and <c>-rm</c> of update commands, and what replacing a list reports.</summary>
public sealed class ListFlagsTests
{
    private const string Service = """
        {"id":"s1","name":"web","networkId":"n1","aliases":["www"],"allowFrom":["10.0.0.5/32"],"labels":{"a":"1","b=c":"2","overlaynet.set":"shop"},
         "ports":[{"port":80,"target":80},{"port":443,"target":443,"published":8443},{"name":"dns","port":53,"target":53,"protocol":"udp"}]}
        """;

    private const string Vip = """
        {"id":"v1","name":"front","addresses":["192.0.2.100/24","2001:db8::1/64"],"vrid":51,"interface":"eth0","priority":100,
         "nodeLabels":{"edge":"yes"},"routes":["10.1.0.0/16,table=5","10.1.0.0/16,table=6","10.2.0.0/16"]}
        """;

    private const string Export = """
        {"objects":[{"service":{"name":"web","network":"other","health":["tcp"]}},
         {"service":{"name":"web","network":"app","health":["exec:test a=b","interval=2s","hold=1s","ramp=5s"]}},
         {"vip":{"name":"front","vrid":51,"interface":"eth0","ports":["80","443@api.app"],"nodeInterfaces":["node2=ens3"],
                 "notify":"/bin/all","notifyStates":{"holder":"/bin/up"}}}]}
        """;

    [Theory]
    [InlineData("service update --port-add 81 web", """{"ports":["80","8443:443","dns=53/udp","81"]}""")]
    [InlineData("service update --port-add 80/tcp web", """{"ports":["80/tcp","8443:443","dns=53/udp"]}""")]
    [InlineData("service update --port-add 8080:80 web", """{"ports":["8080:80","8443:443","dns=53/udp"]}""")]
    [InlineData("service update --port-rm 8443 --port-rm 53/udp --drain 5 web", """{"ports":["80"],"drainSeconds":5}""")]
    [InlineData("service update --port-add 80 bare", """{"ports":["80"],"allPorts":true}""")]
    [InlineData("service update --port-add 80 --all-ports=false bare", """{"ports":["80"],"allPorts":false}""")]
    [InlineData("service update --alias-rm WWW web", """{"aliases":[]}""")]
    [InlineData("service update --allow-from-rm 10.0.0.5 --allow-from-add 10.1.0.0/16 web", """{"allowFrom":["10.1.0.0/16"]}""")]
    [InlineData("service update --label-add a=x=y --label-add d=4 web",
        """{"labels":{"a":"x=y","b=c":"2","d":"4","overlaynet.set":"shop"}}""")]
    [InlineData("service update --label-rm a web", """{"labels":{"b=c":"2","overlaynet.set":"shop"}}""")]
    [InlineData("service update --health-option-rm hold --health-failures 4 web",
        """{"health":["exec:test a=b","interval=2s","ramp=5s","failures=4"]}""")]
    [InlineData("floating-vip update --address-rm 2001:DB8:0::1 front", """{"addresses":["192.0.2.100/24"]}""")]
    [InlineData("floating-vip update --priority-add node1=150 front", """{"priorities":["100","node1=150"]}""")]
    [InlineData("floating-vip update --priority-add 90 front", """{"priorities":["90"]}""")]
    [InlineData("floating-vip update --node-interface-add node2=ens4 front", """{"nodeInterfaces":["node2=ens4"]}""")]
    [InlineData("floating-vip update --port-rm 443@api --port-add 8080:80 front", """{"ports":["80","8080:80"]}""")]
    [InlineData("floating-vip update --port-rm 80 front", """{"ports":["443@api.app"]}""")]
    [InlineData("floating-vip update --route-rm 10.1.0.0/16 front", """{"routes":["10.2.0.0/16"]}""")]
    [InlineData("floating-vip update --route-rm 10.1.0.0/16,table=5 front", """{"routes":["10.1.0.0/16,table=6","10.2.0.0/16"]}""")]
    [InlineData("floating-vip update --notify-rm holder front", """{"notify":"/bin/all","notifyStates":{}}""")]
    [InlineData("floating-vip update --notify-rm /bin/all front", """{"notify":"","notifyStates":{"holder":"/bin/up"}}""")]
    [InlineData("network update --label-add a=1 app", """{"labels":{"a":"1","overlaynet.docker.name":"x"}}""")]
    [InlineData("node update --label-rm overlaynet.gateway node1", """{"labels":{}}""")]
    public async Task An_edit_keeps_the_other_entries(string command, string request)
    {
        await using var daemon = await StartAsync();

        var (code, _, error) = await daemon.Run(command.Split(' '));

        Assert.Equal((0, ""), (code, error));
        var sent = Assert.Single(Updates(daemon));
        Assert.True(JsonNode.DeepEquals(JsonNode.Parse(request), JsonNode.Parse(sent)), sent);
    }

    [Theory]
    [InlineData("service update --port-rm 443 web", "name one of '80', '8443:443', 'dns=53/udp'")]
    [InlineData("service update --port-rm 53 web", "--port-rm '53': there is no such entry")]
    [InlineData("service update --port-rm 80 --port-rm 8443 --port-rm 53/udp web", "would allow all ports")]
    [InlineData("service update --allow-from-rm 10.0.0.5/32 web", "would allow all clients")]
    [InlineData("service update --allow-from-rm 10.0.0.5/8 web", "no such entry")]
    [InlineData("service update --label-rm overlaynet.set web", "OverlayNet manages")]
    [InlineData("service update --label-add overlaynet.weight=5 web", "OverlayNet manages")]
    [InlineData("network update --label a=b app", "use --label-add")]
    [InlineData("service update --label-add a web", "KEY=VALUE")]
    [InlineData("service update --alias-add  web", "--alias-add '': the value is empty")]
    [InlineData("service update --port 80 --port-add 81 web", "--port and --port-add cannot be used together")]
    [InlineData("service update --health tcp --health-option-rm hold web", "cannot be used together")]
    [InlineData("floating-vip update --node-label-rm edge front", "would allow all nodes")]
    [InlineData("floating-vip update --port-rm 443@other front", "no such entry")]
    [InlineData("endpoint update web1", "give --label-add or --label-rm")]
    public async Task A_wrong_edit_changes_nothing(string command, string says)
    {
        await using var daemon = await StartAsync();

        var (code, _, error) = await daemon.Run(command.Split(' '));

        Assert.Equal(2, code);
        Assert.Contains(says, error);
        Assert.Empty(Updates(daemon));
    }

    [Fact]
    public async Task Replacing_a_list_reports_what_it_lost_on_standard_error()
    {
        await using var daemon = await StartAsync();
        daemon.On("PATCH /v1/services/web",
            """{"id":"s1","name":"web","networkId":"n1","aliases":["www"],"ports":[{"port":80,"target":80}]}""");

        var result = await daemon.Run("service", "update", "--port", "80/tcp", "--alias", "www", "web");

        Assert.Equal((0, "s1\n",
            "overlaynet: --port replaced the list and removed '8443:443', 'dns=53/udp'; --port-add keeps the other entries\n"), result);
        Assert.Empty(daemon.Conditions);
    }

    [Fact]
    public async Task A_changed_label_is_not_reported_as_removed()
    {
        await using var daemon = await StartAsync();
        daemon.On("PATCH /v1/services/web", Service.Replace("\"a\":\"1\"", "\"a\":\"9\""));

        Assert.Equal((0, "s1\n", ""), await daemon.Run("service", "update", "--label", "a=9", "web"));
    }

    [Theory]
    [InlineData(ErrorCodes.PreconditionFailed, new[] { "\"1\"", "\"3\"" })]
    [InlineData(ErrorCodes.UnsupportedPrecondition, new[] { "\"1\"" })]
    public async Task A_refused_condition_leads_to_a_new_read(string error, string[] conditions)
    {
        await using var daemon = await StartAsync();
        daemon.RefuseCondition(error);

        var (code, _, _) = await daemon.Run("service", "update", "--alias-add", "shop", "web");

        Assert.Equal(0, code);
        Assert.Equal(["GET", "PATCH", "GET", "PATCH"], daemon.Asked.Select(asked => asked.Request.Split(' ')[0]));
        Assert.Equal(conditions, daemon.Conditions);
    }

    [Fact]
    public async Task A_peer_cluster_gets_no_condition()
    {
        await using var daemon = await StartAsync();

        Assert.Equal(0, (await daemon.Run("service", "update", "--peer", "west", "--alias-add", "shop", "web")).Code);
        Assert.Empty(daemon.Conditions);
    }

    private static IEnumerable<string> Updates(FakeDaemon daemon) =>
        daemon.Asked.Where(asked => asked.Request.StartsWith("PATCH")).Select(asked => asked.Body);

    private static async Task<FakeDaemon> StartAsync()
    {
        const string network = """{"id":"n1","name":"app","vni":1,"gatewayMac":"02:00:00:00:00:01","labels":{"overlaynet.docker.name":"x"}}""";
        var daemon = (await FakeDaemon.Start()).On("GET /v1/export", Export).On("GET /v1/vips/v1/risks", "[]");
        foreach (var (path, body) in new[]
        {
            ("services/web", Service), ("services/bare", """{"id":"s2","name":"bare","networkId":"n1"}"""), ("vips/front", Vip),
            ("networks/app", network), ("networks/n1", network),
            ("nodes/node1", """{"id":"a","name":"node1","address":"192.0.2.1","dc":"dc1","labels":{"overlaynet.gateway":"true"}}"""),
        })
            daemon.On($"GET /v1/{path}", body).On($"PATCH /v1/{path}", body);
        return daemon;
    }
}
