using System.Globalization;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.Logging.Abstractions;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Api;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Consul;
using OverlayNet.Daemon.Hosting;
using OverlayNet.Daemon.RemoteDiagnosis;
using OverlayNet.TestHarness.Compatibility;

namespace OverlayNet.UnitTests.Promises;

/// <summary>What is served over HTTP: the API with its bodies, what nodes ask each other, and Consul's API.</summary>
internal static class RoutePromises
{
    public static async Task List(PromiseList list)
    {
        // Never started: only its tables are looked at.
        await using var daemon = new NodeDaemon(new DaemonOptions(), TimeProvider.System, NullLoggerFactory.Instance);
        foreach (var route in ManagerRoutes.All.Concat(NodeRoutes.For(daemon)))
        {
            list.Add($"{route.Method} {route.Path}", [
                .. MayAsk(route.Access), ((int)route.Success).ToString(CultureInfo.InvariantCulture), route.ContentType,
                .. route.Request is { } request
                    ? ["!body", $"takes={MessagePromises.Name(request.Type, request.Options)}"]
                    : Array.Empty<string>(),
                .. route.Response is { } response
                    ? [$"answers={MessagePromises.Name(response.Type, response.Options)}"]
                    : Array.Empty<string>(),
                .. route.Query.Select(parameter => $"?{parameter.Name}"),
            ]);
        }
        foreach (var route in await Mapped(app => RemoteDiagnosisRoutes.Map(app, null!, null!, null!, null!, null!, null!)))
            list.Add($"between nodes {route}");
        foreach (var route in ConsulRoutes.All)
            list.Add($"consul {route.Method} {route.Path}");
    }

    /// <summary>A route that more may ask than before breaks nobody.</summary>
    private static IEnumerable<string> MayAsk(Access access) => access switch
    {
        Access.Anyone => ["anyone", "member", "node-itself", "manager", "local"],
        Access.Read => ["member", "node-itself", "manager", "local"],
        Access.OwnNode => ["node-itself", "manager", "local"],
        Access.Manage => ["manager", "local"],
        _ => ["local"],
    };

    private static async Task<List<string>> Mapped(Action<IEndpointRouteBuilder> map)
    {
        await using var app = WebApplication.CreateSlimBuilder().Build();
        map(app);
        return [.. ((IEndpointRouteBuilder)app).DataSources.SelectMany(source => source.Endpoints).OfType<RouteEndpoint>()
            .SelectMany(
                route => route.Metadata.GetMetadata<HttpMethodMetadata>()!.HttpMethods.Select(
                    method => $"{method} {route.RoutePattern.RawText}"))];
    }
}
