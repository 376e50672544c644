using System.Net;

namespace OverlayNet.Contracts.Routes;

/// <summary>Routes about peer clusters.</summary>
public static class PeeringApi
{
    public static readonly ApiOperation<NoBody, List<PeerReport>> List = new("GET", "/v1/peering", Access.Local,
        "List peer clusters and this node's routes to them");

    public static readonly ApiOperation<PeerTokenRequest, PeerToken> CreateToken = new("POST", "/v1/peering/tokens", Access.Manage,
        "Create a token that lets another cluster peer with this cluster");

    public static readonly ApiOperation<NoBody, NoBody> RevokeToken = new("DELETE", "/v1/peering/tokens/{name}", Access.Manage,
        "Revoke an unused peer token")
    { Success = HttpStatusCode.NoContent };

    public static readonly ApiOperation<PeerAddRequest, Peer> Add = new("POST", "/v1/peering/peers", Access.Manage,
        "Peer with the cluster that issued a peer token");

    public static readonly ApiOperation<NoBody, Peer> Show = new("GET", "/v1/peering/peers/{name}", Access.Read, "Show a peer cluster");

    public static readonly ApiOperation<PeerUpdateRequest, Peer> Update = new("PATCH", "/v1/peering/peers/{name}", Access.Manage,
        "Change a peer cluster's addresses, access level or secret");

    public static readonly ApiOperation<NoBody, Peer> Remove = new("DELETE", "/v1/peering/peers/{name}", Access.Manage,
        "Remove a peer cluster");

    public static readonly ApiOperation<PeerAcceptRequest, PeerAcceptResponse> Accept = new("POST", "/v1/peering/accept", Access.Anyone,
        "Internal: redeem a peer token (called by the other cluster)")
    { AllowsUnknownFields = true };

    public static readonly ApiOperation<PeerExchange, PeerExchange> Exchange = new("POST", "/v1/peering/exchange", Access.Peer,
        "Internal: exchange exported services with a peer cluster")
    { Quiet = true, AllowsUnknownFields = true };

    public static readonly ApiOperation<PeerTrustRequest, PeerTrustResponse> Trust = new("POST", "/v1/peering/trust", Access.Anyone,
        "Internal: prove this cluster's current CAs to a peer cluster")
    { Quiet = true, AllowsUnknownFields = true, IsAllowedWhileDiverged = true };
}
