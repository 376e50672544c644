using System.Net;

namespace OverlayNet.Contracts.Routes;

/// <summary>Routes about the read-only tokens of the Consul API.</summary>
public static class CatalogTokensApi
{
    public static readonly ApiOperation<NoBody, List<CatalogTokenInfo>> List = new("GET", "/v1/catalog-tokens", Access.Read,
        "List the read-only tokens of the Consul API, without their secrets");

    public static readonly ApiOperation<CatalogTokenCreateRequest, CatalogTokenInfo> Create = new("POST", "/v1/catalog-tokens",
        Access.Manage, "Create a read-only token for the Consul API")
    { Success = HttpStatusCode.Created };

    public static readonly ApiOperation<NoBody, CatalogTokenInfo> Show = new("GET", "/v1/catalog-tokens/{ref}", Access.Read,
        "Show a read-only token of the Consul API, without its secret");

    public static readonly ApiOperation<NoBody, CatalogTokenInfo> Revoke = new("DELETE", "/v1/catalog-tokens/{ref}", Access.Manage,
        "Revoke a read-only token of the Consul API");
}
