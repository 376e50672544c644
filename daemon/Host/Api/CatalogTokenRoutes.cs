using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Api;

/// <summary>Routes of the Consul API's read-only tokens.</summary>
internal static class CatalogTokenRoutes
{
    public static IReadOnlyList<ApiRoute> All { get; } =
    [
        CatalogTokensApi.List.Answer(call =>
            call.Current.ValidCatalogTokens.OrderBy(token => token.Name, StringComparer.Ordinal).Select(CatalogTokenInfo.Of).ToList()),
        CatalogTokensApi.Create.Answer((call, request) => call.Registry.CatalogTokens.CreateAsync(request, call.By, call.Aborted)),
        CatalogTokensApi.Show.Answer(call => CatalogTokenInfo.Of(CatalogTokenRegistry.Find(call.Current, call.Route("ref")))),
        CatalogTokensApi.Revoke.Answer(call => call.Registry.CatalogTokens.RevokeAsync(call.Route("ref"), call.By, call.Aborted)),
    ];
}
