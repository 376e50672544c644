using System.Globalization;
using System.Net;
using Microsoft.AspNetCore.Http;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Api;
using OverlayNet.Daemon.Http;

namespace OverlayNet.UnitTests.Daemon.Api;

/// <summary>A query parameter is honoured, refused, or named in a warning.</summary>
public sealed class QueryValidationTests
{
    [Fact]
    public async Task Every_route_refuses_a_dry_run_that_it_does_not_declare()
    {
        await using var api = await StartAsync();
        var revision = api.Registry.Current.Revision;

        // The route between clusters refuses a local caller before it looks at the query.
        foreach (var route in ManagerRoutes.All.Where(route => route.Access != Access.Peer))
        {
            var path = route.Path.Replace("{ref}", "web", StringComparison.Ordinal);
            var (status, error) = await ApiFixture.TryAsync(api.Local, route.Method, $"{path}?dry_run=true", null);
            Assert.Equal((path, HttpStatusCode.BadRequest, "unknown-parameter", "dry_run"), (path, status, error?.Code, error?.Value));
        }

        Assert.Equal(revision, api.Registry.Current.Revision);
    }

    [Theory]
    [InlineData("DELETE", "/v1/services/web?dry-run=true", "unknown-parameter", "/removal")]
    [InlineData("DELETE", "/v1/services/web?force=true&dryRun", "unknown-parameter", "/removal")]
    [InlineData("DELETE", "/v1/services/web?netwrok=spare", "unknown-parameter", "did you mean ?network=")]
    [InlineData("DELETE", "/v1/services/web?DRY.RUN=1", "unknown-parameter", "/removal")]
    [InlineData("POST", "/v1/networks/prune?label=a", "unknown-parameter", "?label=KEY=VALUE")]
    [InlineData("POST", "/v1/networks/prune?label[tier]=a", "unknown-parameter", "?label=KEY=VALUE")]
    [InlineData("POST", "/v1/networks/prune?filters={}", "unknown-parameter", "?label=KEY=VALUE")]
    [InlineData("POST", "/v1/apply?revision=1", "unknown-parameter", "in the body")]
    [InlineData("GET", "/v1/networks?labelSelector=a", "unknown-parameter", "?label=")]
    [InlineData("GET", "/v1/networks?label=", "invalid-query", "?label=KEY")]
    [InlineData("GET", "/v1/networks?label=a!=b", "invalid-query", "?label=KEY")]
    [InlineData("GET", "/v1/networks?a&b&c&d&e&f&g&h&i&j&k", "invalid-query", "remove them")]
    [InlineData("DELETE", "/v1/services/web?force=2", "invalid-query", "?force=true")]
    [InlineData("DELETE", "/v1/services/web?network=net&network=spare", "invalid-query", "once")]
    [InlineData("POST", "/v1/networks/prune?dry-run=true", "unknown-parameter", "nothing was changed")]
    [InlineData("POST", "/v1/services/gc?dryRun=true", "unknown-parameter", "did you mean ?dry-run=")]
    [InlineData("POST", "/v1/services/gc?dry-run=maybe", "invalid-query", "?dry-run=true")]
    [InlineData("POST", "/v1/services/gc?after=soon", "invalid-query", "?after=30s")]
    [InlineData("POST", "/v1/services/gc?after=-1h", "invalid-query", "such as 1h")]
    [InlineData("POST", "/v1/services/gc?dry-run", "invalid-query", "?dry-run=true")]
    [InlineData("POST", "/v1/services/gc?dry-run=false&Dry-Run=true", "invalid-query", "once")]
    [InlineData("GET", "/v1/managers/events?follow=always", "invalid-query", "?follow=true")]
    public async Task A_query_that_would_not_be_honoured_is_refused_with_a_remedy(string method, string path, string code, string remedy)
    {
        await using var api = await StartAsync();
        var revision = api.Registry.Current.Revision;

        var (status, error) = await ApiFixture.TryAsync(api.Local, method, path, null);

        Assert.Equal((HttpStatusCode.BadRequest, code), (status, error?.Code));
        Assert.Contains(remedy, error!.Remedy, StringComparison.Ordinal);
        Assert.Equal(revision, api.Registry.Current.Revision);
    }

    [Theory]
    [InlineData("POST", "/v1/services/gc?dry-run=true&after=0")]
    [InlineData("DELETE", "/v1/services/web?Force=false&network=")]
    [InlineData("POST", "/v1/services/gc?dry-run=yes&after=1h30m")]
    [InlineData("POST", "/v1/services/gc?after=99999999999999999999")]
    [InlineData("GET", "/v1/services?")]
    public async Task Declared_parameters_are_accepted(string method, string path)
    {
        await using var api = await StartAsync();

        Assert.Null((await ApiFixture.TryAsync(api.Local, method, path, null)).Error);
    }

    [Theory]
    [InlineData("dry-run=true", "unexpected-body")]
    [InlineData("""{"dryRun":true}""", "unexpected-body")]
    [InlineData("{ }\n", null)]
    [InlineData("", null)]
    public async Task Parameters_sent_as_the_body_of_a_removal_are_refused(string body, string? code)
    {
        await using var api = await StartAsync();

        var (_, error) = await ApiFixture.TryAsync(api.Local, "DELETE", "/v1/services/web", body);

        Assert.Equal((code, code is null), (error?.Code, api.Registry.Current.Services.Count == 0));
    }

    [Theory]
    [InlineData("GET", "/v1/services?colour=red&colour=blue", "unknown query parameter 'colour'")]
    [InlineData("DELETE", "/v1/services/web?colour=red", "unknown query parameter 'colour'")]
    [InlineData("GET", "/v1/services?%0D%0A%22%C3%A9", "unknown query parameter '%0D%0A%22%C3%A9'")]
    [InlineData("GET", "/v1/services?network=", "empty query parameter 'network'")]
    public async Task Other_parameters_get_a_warning(string method, string path, string warning)
    {
        await using var api = await StartAsync();
        using var request = new HttpRequestMessage(new HttpMethod(method), path);

        using var response = await api.Local.SendAsync(request);

        Assert.Equal(HttpStatusCode.OK, response.StatusCode);
        Assert.Equal($"\"{warning} has no effect\"", Assert.Single(response.Headers.Warning).Text);
    }

    [Fact]
    public async Task A_request_for_another_data_centre_is_checked_before_it_is_forwarded()
    {
        await using var api = await StartAsync();
        api.Local.DefaultRequestHeaders.Add(Protocol.DcHeader, "dc2");

        var (_, error) = await ApiFixture.TryAsync(api.Local, "DELETE", "/v1/services/web?dry-run=true", null);

        Assert.Equal("unknown-parameter", error?.Code);
    }

    [Fact]
    public async Task A_newer_node_may_read_with_unknown_parameters_but_not_write()
    {
        await using var api = await StartAsync();
        using var newer = api.Node(api.Identity);
        newer.DefaultRequestHeaders.Add(Protocol.Header, (Protocol.Version + 1).ToString(CultureInfo.InvariantCulture));

        Assert.Null((await ApiFixture.TryAsync(newer, "GET", "/v1/services?future=1", null)).Error);
        Assert.Equal("unknown-parameter", (await ApiFixture.TryAsync(newer, "DELETE", "/v1/services/web?future=1", null)).Error?.Code);
    }

    /// <summary>A manager of an earlier release would take ?dry-run=yes for false, and remove the endpoints.</summary>
    [Theory]
    [InlineData("?dry-run=YES&network=a%26b", "?network=a%26b&dry-run=true", true)]
    [InlineData("?dry-run=0", "?dry-run=false", false)]
    public void A_flag_is_forwarded_as_true_or_false(string query, string forwarded, bool value)
    {
        var context = new DefaultHttpContext { Request = { QueryString = new QueryString(query) } };
        var call = new ApiCall(context, null!, null!);

        QueryValidation.Check(ManagerRoutes.All.Single(route => route.Path == "/v1/services/gc"), call);

        Assert.Equal((forwarded, value), (context.Request.QueryString.Value, call.Flag("dry-run")));
    }

    private static async Task<ApiFixture> StartAsync()
    {
        var api = await ApiFixture.StartAsync();
        await api.Registry.Networks.CreateAsync(new NetworkCreateRequest { Name = "net" });
        await api.Registry.Networks.CreateAsync(new NetworkCreateRequest { Name = "spare" });
        await api.Registry.Services.CreateAsync(new ServiceCreateRequest { Name = "web", Network = "net" });
        return api;
    }
}
