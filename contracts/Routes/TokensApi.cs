namespace OverlayNet.Contracts.Routes;

/// <summary>Routes about join tokens.</summary>
public static class TokensApi
{
    public static readonly ApiOperation<NoBody, TokenBody> Show = new("GET", "/v1/tokens", Access.Manage, "Show the join tokens");

    public static readonly ApiOperation<NoBody, TokenBody> Rotate = new("POST", "/v1/tokens/rotate", Access.Manage,
        "Replace the join tokens; the old tokens stop working")
    { Query = [new("role", "token to replace: worker or manager; default: both")] };

    public static readonly ApiOperation<TokenCreateRequest, TokenInfo> Create = new("POST", "/v1/tokens", Access.Manage,
        "Create an additional join token that expires");

    public static readonly ApiOperation<NoBody, List<TokenInfo>> List = new("GET", "/v1/tokens/list", Access.Manage,
        "List join tokens without their secrets");

    public static readonly ApiOperation<NoBody, TokenInfo> Inspect = new("GET", "/v1/tokens/{id}", Access.Manage,
        "Show a join token without its secret");

    public static readonly ApiOperation<TokenUpdateRequest, TokenInfo> Update = new("PATCH", "/v1/tokens/{id}", Access.Manage,
        "Change the labels of an additional join token");

    public static readonly ApiOperation<NoBody, TokenInfo> Revoke = new("DELETE", "/v1/tokens/{id}", Access.Manage,
        "Revoke an additional join token");

    public static readonly ApiOperation<TokenRoleRequest, TokenRoleResponse> Role = new("POST", "/v1/tokens/role", Access.Read,
        "Internal: look up the role of a join token without using it")
    { Quiet = true, AllowsUnknownFields = true };
}
