using System.Net;
using System.Text.Json;
using System.Text.Json.Nodes;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Api;
using OverlayNet.Daemon.Http;
using static OverlayNet.Contracts.OverlayNetJson;

namespace OverlayNet.UnitTests.Daemon.Api;

public sealed class ManagerApiTests
{
    private static readonly HttpMethod Get = HttpMethod.Get, Post = HttpMethod.Post, Patch = HttpMethod.Patch, Delete = HttpMethod.Delete;

    [Fact]
    public async Task TheMainJobOverTheSocket()
    {
        await using var f = await ApiFixture.StartAsync();
        var (status, network, _) = await ApiFixture.SendAsync(f.Local, Post, "/v1/networks",
            """{"name":"net","subnet":"10.1.0.0/24","subnet6":"fd00:1::/64"}""", Default.Network);
        Assert.Equal(HttpStatusCode.Created, status);
        Assert.Equal(IPNetwork.Parse("10.1.0.0/24"), network!.Subnet4);
        var (_, service, _) = await ApiFixture.SendAsync(f.Local, Post, "/v1/services",
            """{"name":"web","network":"net","ports":["http=8080:80"]}""", Default.Service);
        Assert.Equal(IPAddress.Parse("fd00:1::2"), service!.Vip6);
        var node = f.Identity.Membership.NodeId;
        var (_, endpoint, _) = await ApiFixture.SendAsync(f.Local, Post, "/v1/endpoints",
            $$"""{"id":"c1-id","name":"c1","nodeId":"{{node}}","network":"net","service":"web","future":1}""", Default.Endpoint);
        Assert.Equal(EndpointState.Starting, endpoint!.State);
        var (_, healthy, _) = await ApiFixture.SendAsync(f.Local, Patch, "/v1/endpoints/c1?network=net",
            """{"state":"healthy","weight":3}""", Default.Endpoint);
        Assert.Equal((EndpointState.Healthy, 3), (healthy!.State, healthy.Weight));
        var (_, backends, _) = await ApiFixture.SendAsync(f.Local, Get, "/v1/services/web/backends", null, Default.ListBackendReport);
        Assert.Equal(("c1", "manager", 1.0), (backends![0].Endpoint, backends[0].Node, backends[0].Share));
        foreach (var (query, count) in new[] { ("", 2), ("?network=net", 2), ("?service=web", 1), ("?node=manager", 2) })
        {
            var (_, list, _) = await ApiFixture.SendAsync(f.Local, Get, "/v1/endpoints" + query, null, Default.ListEndpoint);
            Assert.Equal(count, list!.Count);
        }
        var (_, snapshot, _) = await ApiFixture.SendAsync(f.Local, Get, "/v1/snapshot", null, Default.RegistrySnapshot);
        Assert.Equal((2, 1, f.Registry.Current.Revision), (snapshot!.Endpoints.Count, snapshot.Nodes.Count, snapshot.Revision));
        await ApiFixture.SendAsync(f.Local, Delete, "/v1/endpoints/c1-id", null, Default.Endpoint);
        await ApiFixture.SendAsync(f.Local, Delete, "/v1/services/web", null, Default.Service);
        var (_, pruned, _) = await ApiFixture.SendAsync(f.Local, Post, "/v1/networks/prune", null, Default.ListNetwork);
        Assert.Equal("net", Assert.Single(pruned!).Name);
        Assert.Equal(
            ["network create", "service create", "endpoint create", "endpoint update", "endpoint remove", "service remove",
                "network remove"],
            f.Events.Since(0).Select(e => $"{e.Kind} {e.Action}"));
        Assert.All(f.Events.Since(0), e => Assert.EndsWith("by local", e.Message));
    }

    [Theory]
    [InlineData("{\"name\":\"net\",\n \"subnet\": }", "malformed-json", "line 2")]
    [InlineData("", "malformed-json", "body")]
    [InlineData("[]", "malformed-json", "not a JSON object")]
    [InlineData("null", "malformed-json", "not a JSON object")]
    [InlineData("{\"name\":\"net\",\n \"subnets\": \"10.1.0.0/24\"}", "unknown-field", "subnets: line 2, position 2")]
    [InlineData("{\"subnet\":\"10.1.0.0/24\"}", "missing-field", "name")]
    [InlineData("{\"name\":\"net\",\"mtu\":\"big\"}", "invalid-field", "mtu 'big'")]
    [InlineData("{\"name\":\"net\",\"internal\":1}", "invalid-field", "internal '1'")]
    [InlineData("{\"name\":\"net\"} x", "malformed-json", "line 1, position 16: unexpected data after")]
    [InlineData("{\"name\":\"net\",}", "malformed-json", "trailing comma before '}'")]
    [InlineData("{\"name\":\"net\" \"mtu\":1400}", "malformed-json", "a comma is missing")]
    [InlineData("{\"name\":\"net\"", "malformed-json", "the JSON ends unexpectedly")]
    [InlineData("{'name':'net'}", "malformed-json", "single quotation marks")]
    [InlineData("{“name”:“net”}", "malformed-json", "typographic quotation marks")]
    [InlineData("{name:\"net\"}", "malformed-json", "'name' is not in quotation marks")]
    [InlineData("{\"name\":\"net\",\"internal\":True}", "malformed-json", "'True' is not lower-case")]
    [InlineData("{\"name\":\"net\" // mine\n}", "malformed-json", "JSON does not allow comments")]
    [InlineData("{\"name\":\"a\",\n\"name\":\"b\"}", "doubled-field", "name: line 2, position 1: the field is given twice")]
    public async Task BadJsonIsToldWhereItIs(string body, string code, string message)
    {
        await using var f = await ApiFixture.StartAsync();
        var before = f.Registry.Current.Revision;
        var (status, _, error) = await ApiFixture.SendAsync(f.Local, Post, "/v1/networks", body, Default.Network);
        Assert.Equal((HttpStatusCode.BadRequest, code), (status, error!.Code));
        Assert.Contains(message, error.Message);
        Assert.NotNull(error.Field);
        Assert.NotNull(error.Remedy);
        Assert.Equal(before, f.Registry.Current.Revision);
    }

    [Theory]
    [InlineData("utf-8")]
    [InlineData("utf-16")]
    [InlineData("utf-16BE")]
    public async Task ABodyIsReadInTheEncodingThatItSaysItHas(string encoding)
    {
        await using var f = await ApiFixture.StartAsync();
        var text = System.Text.Encoding.GetEncoding(encoding);
        using var body = new ByteArrayContent([.. text.GetPreamble(), .. text.GetBytes("""{"name":"net"}""")]);
        using var response = await f.Local.PostAsync("/v1/networks", body);
        Assert.Equal(HttpStatusCode.Created, response.StatusCode);
    }

    [Fact]
    public async Task AByteOfAnotherEncodingIsNamed()
    {
        await using var f = await ApiFixture.StartAsync();
        using var body = new ByteArrayContent(System.Text.Encoding.Latin1.GetBytes("""{"name":"net","labels":{"a":"ä"}}"""));
        using var response = await f.Local.PostAsync("/v1/networks", body);
        Assert.Contains("line 1, position 30: byte 0xE4 is not UTF-8",
            (string?)JsonNode.Parse(await response.Content.ReadAsStringAsync())!["message"]);
    }

    [Theory]
    [InlineData("""{"name":"web","network":"net","ports":[80]}""", "ports[0] '80'", "write it in quotation marks: \"80\"")]
    [InlineData("""{"name":"web","network":"net","ports":"80"}""", "ports '80'", "write a list: [\"80\"]")]
    [InlineData("""{"name":"web","network":"net","drainSeconds":"5"}""", "drainSeconds '5'", "write it without quotation marks: 5")]
    [InlineData("""{"name":"web","network":"net","port":["80"]}""", "port: line 1", "did you mean ports?")]
    public async Task AValueOfTheWrongKindIsToldHowToWrite(string body, string message, string remedy)
    {
        await using var f = await ApiFixture.StartAsync();
        var (status, _, error) = await ApiFixture.SendAsync(f.Local, Post, "/v1/services", body, Default.Service);
        Assert.Equal(HttpStatusCode.BadRequest, status);
        Assert.Contains(message, error!.Message);
        Assert.Contains(remedy, error.Remedy);
    }

    [Fact]
    public async Task AWorkerRemovesItselfAndNobodyElse()
    {
        await using var f = await ApiFixture.StartAsync();
        using var one = await f.JoinAsync("one", 11);
        using var two = await f.JoinAsync("two", 12);
        using var http = f.Node(one);
        foreach (var other in (string[])["two", two.Membership.NodeId, "manager"])
        {
            var (status, _, error) = await ApiFixture.SendAsync(http, Post, $"/v1/nodes/{other}/leave", null, Default.Node);
            Assert.Equal((HttpStatusCode.Forbidden, "forbidden"), (status, error!.Code));
        }
        Assert.Equal(3, f.Registry.Current.Nodes.Count);
        var (removed, node, _) = await ApiFixture.SendAsync(http, Post, $"/v1/nodes/{one.Membership.NodeId}/leave", null, Default.Node);
        Assert.Equal((HttpStatusCode.OK, "one"), (removed, node!.Name));
        var (again, _, _) = await ApiFixture.SendAsync(http, Post, $"/v1/nodes/{one.Membership.NodeId}/leave", null, Default.Node);
        Assert.Equal(HttpStatusCode.Gone, again);
    }

    [Fact]
    public async Task ARemovalCanBeAskedAboutBeforeItIsMade()
    {
        await using var f = await ApiFixture.StartAsync();
        await f.Registry.Networks.CreateAsync(new NetworkCreateRequest { Name = "free" });
        await f.Registry.Networks.CreateAsync(new NetworkCreateRequest { Name = "used" });
        await f.Registry.Services.CreateAsync(new ServiceCreateRequest { Name = "web", Network = "used" });
        using var worker = await f.JoinAsync("worker", 11);
        await f.Registry.Endpoints.CreateAsync(
            new EndpointCreateRequest
            {
                Id = "e1-id",
                Name = "e1",
                NodeId = f.Identity.Membership.NodeId,
                Network = "used",
                Service = "web",
            });
        var before = f.Registry.Current.Revision;
        foreach (var (path, status, code) in new[]
                 {
                     ("networks/free", HttpStatusCode.OK, null), ("networks/used", HttpStatusCode.Conflict, "network-in-use"),
                     ("networks/none", HttpStatusCode.NotFound, "not-found"),
                     ("services/web", HttpStatusCode.Conflict, "service-in-use"), ("nodes/manager", HttpStatusCode.Conflict,
                         "last-manager"), ("endpoints/e1", HttpStatusCode.OK, null),
                 })
        {
            using var answer = await f.Local.GetAsync($"/v1/{path}/removal");
            var said = JsonNode.Parse(await answer.Content.ReadAsStringAsync())!;
            Assert.Equal((path, status, code), (path, answer.StatusCode, (string?)said["code"]));
        }
        Assert.Equal(HttpStatusCode.OK,
            (await ApiFixture.SendAsync(f.Local, Get, "/v1/services/web/removal?force=true", null, Default.Service)).Status);
        using var http = f.Node(worker);
        Assert.Equal(HttpStatusCode.Forbidden,
            (await ApiFixture.SendAsync(http, Get, "/v1/endpoints/e1/removal", null, Default.Endpoint)).Status);
        Assert.Equal(before, f.Registry.Current.Revision);
    }

    [Fact]
    public async Task AnEnumThatIsUnknownNamesTheKnownOnes()
    {
        await using var f = await ApiFixture.StartAsync();
        var (_, _, error) = await ApiFixture.SendAsync(f.Local, Post, "/v1/services",
            """{"name":"web","network":"net","endpointMode":"magic"}""", Default.Service);
        Assert.Equal(("invalid-field", "endpointMode", "magic"), (error!.Code, error.Field, error.Value));
        Assert.Contains("vip, dnsrr", error.Remedy);
    }

    [Fact]
    public async Task UnknownAndAmbiguousReferences()
    {
        await using var f = await ApiFixture.StartAsync();
        foreach (var path in (string[])["/v1/networks/x", "/v1/services/x", "/v1/endpoints/x", "/v1/nodes/x", "/v1/services/x/backends"])
        {
            var (status, _, error) = await ApiFixture.SendAsync(f.Local, Get, path, null, Default.Network);
            Assert.Equal((HttpStatusCode.NotFound, "not-found", "x"), (status, error!.Code, error.Value));
        }
        foreach (var network in (string[])["a", "b"])
        {
            await f.Registry.Networks.CreateAsync(new NetworkCreateRequest { Name = network });
            await f.Registry.Services.CreateAsync(new ServiceCreateRequest { Name = "web", Network = network });
        }
        var (conflict, _, ambiguous) = await ApiFixture.SendAsync(f.Local, Get, "/v1/services/web", null, Default.Service);
        Assert.Equal((HttpStatusCode.Conflict, "ambiguous"), (conflict, ambiguous!.Code));
        Assert.Contains("--network", ambiguous.Remedy);
        var (ok, _, _) = await ApiFixture.SendAsync(f.Local, Get, "/v1/services/web?network=b", null, Default.Service);
        Assert.Equal(HttpStatusCode.OK, ok);
    }

    [Theory]
    [InlineData("3", HttpStatusCode.BadRequest)]
    [InlineData("x", HttpStatusCode.BadRequest)]
    [InlineData("2", HttpStatusCode.OK)]
    [InlineData("0", HttpStatusCode.OK)]
    public async Task PeersOfDistantVersionsAreRefused(string version, HttpStatusCode expected)
    {
        await using var f = await ApiFixture.StartAsync();
        using var request = new HttpRequestMessage(Get, "/v1/networks");
        request.Headers.Add(Protocol.Header, version);
        using var response = await f.Local.SendAsync(request);
        Assert.Equal(expected, response.StatusCode);
        if (expected != HttpStatusCode.OK)
            Assert.Contains("protocol-version", await response.Content.ReadAsStringAsync());
    }

    [Fact]
    public async Task OnlyOwnerAndGroupMayConnect()
    {
        await using var f = await ApiFixture.StartAsync();
        Assert.Equal(LocalSocket.Mode, File.GetUnixFileMode(f.SocketPath));
    }

    [Fact]
    public async Task ABodyThatIsTooLargeIsRefused()
    {
        await using var f = await ApiFixture.StartAsync();
        var (status, _, error) = await ApiFixture.SendAsync(
            f.Local, Post, "/v1/networks", $$"""{"name":"{{new string('x', RequestBody.MaxBytes)}}"}""", Default.Network);
        Assert.Equal((HttpStatusCode.RequestEntityTooLarge, "body-too-large"), (status, error!.Code));
    }

    [Theory]
    [InlineData("/v1/networks", """{"name":"app"}""", 1, false)]
    [InlineData("/v1/networks", """{"name":"app"}""", 1, true)]
    [InlineData("/v1/apply", "{}", 16, false)]
    [InlineData("/v1/apply", "{}", 16, true)]
    public async Task ABodyIsTakenUpToItsLimitWhichTheRefusalNames(string path, string json, int limitMiB, bool isChunked)
    {
        await using var f = await ApiFixture.StartAsync();
        foreach (var bytes in new[] { 32 << 20, (limitMiB << 20) + 1, limitMiB << 20 })
        {
            using var request = new HttpRequestMessage(HttpMethod.Post, path) { Content = new StringContent(json.PadRight(bytes)) };
            request.Headers.TransferEncodingChunked = isChunked;
            using var response = await f.Local.SendAsync(request);
            var isTooLarge = bytes > limitMiB << 20;
            Assert.True(isTooLarge ? response.StatusCode == HttpStatusCode.RequestEntityTooLarge : response.IsSuccessStatusCode);
            Assert.Equal(isTooLarge, (await response.Content.ReadAsStringAsync()).Contains($"({limitMiB} MiB)", StringComparison.Ordinal));
        }
    }

    [Fact]
    public async Task TheCliReportsABodyThatIsTooLargeAsBadInput()
    {
        await using var f = await ApiFixture.StartAsync();
        using var api = new OverlayNet.Tools.Api.ApiClient(f.SocketPath);
        var failure = await Assert.ThrowsAsync<OverlayNet.Tools.Output.CommandFailure>(
            () => api.SendAsync(ClusterApi.Apply, new ApplyRequest { Set = new string('x', 32 << 20) }, default));
        Assert.Equal((2, "body-too-large"), (failure.ExitCode, failure.Code));
    }

    [Fact]
    public async Task TheOpenApiDocumentListsEveryMappedRoute()
    {
        await using var f = await ApiFixture.StartAsync();
        var document = JsonNode.Parse(await f.Local.GetStringAsync("/v1/openapi.json"))!;
        Assert.StartsWith("3.", document["openapi"]!.GetValue<string>());
        var described = document["paths"]!.AsObject()
            .SelectMany(p => p.Value!.AsObject().Select(o => $"{o.Key.ToUpperInvariant()} {p.Key}")).Order().ToList();
        var mapped = ((Microsoft.AspNetCore.Routing.IEndpointRouteBuilder)f.App).DataSources.SelectMany(s => s.Endpoints)
            .OfType<Microsoft.AspNetCore.Routing.RouteEndpoint>()
            .SelectMany(e => e.Metadata.GetMetadata<Microsoft.AspNetCore.Routing.HttpMethodMetadata>()!.HttpMethods
                .Select(m => $"{m} {e.RoutePattern.RawText}")).Order().ToList();
        Assert.Equal(mapped, described);
        Assert.Equal(ManagerRoutes.All.Count, mapped.Count);
        AssertReferences(document, document);
        var subnet = document["components"]!["schemas"]!["Network"]!["properties"]!["subnet4"]!;
        Assert.Contains("CIDR", subnet["description"]!.GetValue<string>());
    }

    private static void AssertReferences(JsonNode document, JsonNode? node)
    {
        if (node is JsonArray array)
        {
            foreach (var item in array)
                AssertReferences(document, item);
        }
        if (node is not JsonObject properties)
            return;
        foreach (var (name, child) in properties)
        {
            if (name == "$ref" && child?.GetValueKind() == JsonValueKind.String)
            {
                var target = child.GetValue<string>()[2..].Split('/').Aggregate(
                    (JsonNode?)document, (at, part) => at is JsonArray list ? list[int.Parse(part)] : at?[part]);
                Assert.NotNull(target);
            }
            AssertReferences(document, child);
        }
    }
}
