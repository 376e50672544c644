using System.Net;
using System.Text.Json.Nodes;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Api;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Api;

/// <summary>If-Match and label filters, on one object of every kind.</summary>
public sealed class ObjectRequestTests : IAsyncLifetime
{
    private const string Labels = """{"labels":{"a":"1","b":"x=y"}}""", Web = "/v1/services/web";
    private ApiFixture _api = null!;

    public async ValueTask InitializeAsync()
    {
        _api = await ApiFixture.StartAsync();
        var registry = _api.Registry;
        await registry.Heartbeats.ReceiveAsync(new HeartbeatRequest
        {
            NodeId = _api.Identity.Membership.NodeId,
            UnderlayMtu = 1500,
            Features = [NodeTunnel.Feature, NewCapabilities.VipSettingsFeature],
            Tunnel = new NodeTunnel { Active = new(1, Convert.ToBase64String(new byte[32]), 7374) },
        });
        await registry.Peers.AddAsync(
            new Peer { Id = "0123456789ab", Name = "dc2", Allow = "read", Slot = 1, SecretHash = "", Site = new("", [], [], []) },
            "secret", null, "local", CancellationToken.None);
        await registry.Nodes.RegisterAsync(RegistryFixture.Node(2));
        await registry.Networks.CreateAsync(new() { Name = "net" });
        await registry.Networks.CreateAsync(new() { Name = "spare" });
        await registry.Services.CreateAsync(new() { Name = "web", Network = "net", Ports = ["80"], Backends = ["192.0.2.31:80"] });
        await registry.Endpoints.CreateAsync(RegistryFixture.Endpoint("c1", node: 2, service: "web"));
        await registry.Vips.CreateAsync(new() { Name = "front", Addresses = ["192.0.2.100/24"], Vrid = 51, Interface = "eth0" });
    }

    public async ValueTask DisposeAsync() => await _api.DisposeAsync();

    [Theory]
    [InlineData("/v1/networks/spare", Labels, "")]
    [InlineData(Web, Labels, "?force=true")]
    [InlineData("/v1/endpoints/c1", Labels, "")]
    [InlineData("/v1/endpoints/192.0.2.31:80", """{"weight":3}""", null)]
    [InlineData("/v1/nodes/n2", Labels, "?force=true")]
    [InlineData("/v1/vips/front", Labels, "")]
    [InlineData("/v1/peering/peers/dc2", """{"allow":"manage"}""", "")]
    public async Task Only_the_current_tag_changes_or_removes_an_object(string path, string body, string? removal)
    {
        var (_, old) = await SendAsync("GET", path);
        var (status, current) = await SendAsync("PATCH", path, old, body);
        var revision = _api.Registry.Current.Revision;

        Assert.Equal(200, status);
        Assert.Equal((200, current), await SendAsync("GET", path, current));
        Assert.Equal((412, null), await SendAsync("GET", path, old));
        Assert.Equal((412, null), await SendAsync("PATCH", path, old, body));
        Assert.Equal((removal is null ? 409 : 412, null), await SendAsync("DELETE", path + removal, old));
        Assert.Equal(revision, _api.Registry.Current.Revision);
        Assert.Equal((removal is null ? 409 : 200, null), await SendAsync("DELETE", path + removal, current));
    }

    [Theory]
    [InlineData("*", 200)]
    [InlineData("\"other\", TAG", 200)]
    [InlineData("W/TAG", 412)]
    [InlineData("\"*\"", 412)]
    [InlineData("*, TAG", 400)]
    [InlineData("17", 400)]
    [InlineData("", 400)]
    public async Task The_header_follows_RFC_9110(string header, int status)
    {
        var (_, tag) = await SendAsync("GET", Web);

        Assert.Equal(status, (await SendAsync("PATCH", Web, header.Replace("TAG", tag, StringComparison.Ordinal), Labels)).Status);
    }

    [Fact]
    public async Task Of_concurrent_updates_with_one_tag_exactly_one_succeeds()
    {
        var (_, tag) = await SendAsync("GET", Web);

        var results = await Task.WhenAll(Enumerable.Range(100, 20).Select(n => SendAsync("PATCH", Web, tag, $"{{\"drainSeconds\":{n}}}")));

        Assert.Equal([200, .. Enumerable.Repeat(412, 19)], results.Select(result => result.Status).Order());
    }

    [Fact]
    public async Task A_condition_that_cannot_be_honoured_is_refused()
    {
        _api.Local.DefaultRequestHeaders.Add("If-Match", "*");
        var requests = ManagerRoutes.All.Where(route => !route.AcceptsIfMatch && route.Access != Access.Peer)
            .Select(route => (route.Method, route.Path)).Append(("PATCH", "/v1/peering/peers/dc2"));
        foreach (var (method, path) in requests)
            Assert.Equal("unsupported-precondition", await CodeAsync(method, path, """{"token":"x"}"""));

        _api.Local.DefaultRequestHeaders.Add(Protocol.DcHeader, "dc2");
        Assert.Equal("not-across", await CodeAsync("PATCH", Web, Labels));
        _api.Local.DefaultRequestHeaders.Remove("If-Match");
        Assert.Equal("not-across", await CodeAsync("GET", "/v1/services?label=a", null));
        _api.Local.DefaultRequestHeaders.Add("If-None-Match", "*");
        Assert.Equal("unsupported-precondition", await CodeAsync("PATCH", Web, Labels));
    }

    [Fact]
    public void A_worker_does_not_forward_a_condition_to_an_older_manager()
    {
        var context = new Microsoft.AspNetCore.Http.DefaultHttpContext { Request = { Headers = { IfMatch = "*" } } };
        using var request = new HttpRequestMessage();

        var refusal = Assert.Throws<RegistryException>(() => ConditionalRequest.Forward(context.Request, request, _api.Registry.Current));

        Assert.Equal("unsupported-precondition", refusal.Error.Code);
    }

    [Theory]
    [InlineData("networks", "spare")]
    [InlineData("services", "web")]
    [InlineData("endpoints", "c1")]
    [InlineData("nodes", "n2")]
    [InlineData("vips", "front")]
    public async Task Lists_are_filtered_by_label(string kind, string name)
    {
        Assert.Equal(HttpStatusCode.OK, (await ApiFixture.TryAsync(_api.Local, "PATCH", $"/v1/{kind}/{name}", Labels)).Status);

        foreach (var (query, expected) in new[] { ("a", name), ("a=1&label=b=x=y", name), ("a=", ""), ("a=1&label=c", "") })
        {
            var list = JsonNode.Parse(await _api.Local.GetStringAsync($"/v1/{kind}?label={query}"))!.AsArray();
            Assert.Equal(expected, string.Join(' ', list.Select(one => one!["name"])));
        }
    }

    private async Task<string?> CodeAsync(string method, string path, string? body) =>
        (await ApiFixture.TryAsync(_api.Local, method, path, body)).Error?.Code;

    private async Task<(int Status, string? Tag)> SendAsync(string method, string path, string? ifMatch = null, string? body = null)
    {
        using var request = new HttpRequestMessage(new HttpMethod(method), path);
        request.Content = body is null ? null : new StringContent(body);
        if (ifMatch is not null)
            request.Headers.TryAddWithoutValidation("If-Match", ifMatch);
        using var response = await _api.Local.SendAsync(request);
        return ((int)response.StatusCode, response.Headers.ETag?.Tag);
    }
}
