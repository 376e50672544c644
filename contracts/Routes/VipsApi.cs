using System.Net;

namespace OverlayNet.Contracts.Routes;

/// <summary>Routes about floating VIPs and their leases.</summary>
public static class VipsApi
{
    public static readonly ApiOperation<NoBody, List<FloatingVip>> List = new("GET", "/v1/vips", Access.Read, "List floating VIPs")
    { Query = [QueryParameter.Label] };

    public static readonly ApiOperation<VipCreateRequest, FloatingVip> Create = new("POST", "/v1/vips", Access.Manage,
        "Create a floating VIP")
    { Success = HttpStatusCode.Created };

    public static readonly ApiOperation<NoBody, FloatingVip> Show = new("GET", "/v1/vips/{ref}", Access.Read, "Show a floating VIP");

    public static readonly ApiOperation<VipUpdateRequest, FloatingVip> Update = new("PATCH", "/v1/vips/{ref}", Access.Manage,
        "Update a floating VIP in place");

    public static readonly ApiOperation<EgressChange, FloatingVip> ChangeEgress = new("PATCH", "/v1/vips/{ref}/egress", Access.Manage,
        "Add or remove rules by which containers' traffic leaves from a floating VIP");

    public static readonly ApiOperation<NoBody, FloatingVip> Remove = new("DELETE", "/v1/vips/{ref}", Access.Manage,
        "Remove a floating VIP");

    public static readonly ApiOperation<NoBody, FloatingVip> CheckRemoval = new("GET", "/v1/vips/{ref}/removal", Access.Manage,
        "Check whether a floating VIP can be removed, without removing it");

    public static readonly ApiOperation<VipMoveRequest, FloatingVip> Move = new("POST", "/v1/vips/{ref}/move", Access.Manage,
        "Move a floating VIP to another node")
    { IsAllowedWhileDiverged = true };

    public static readonly ApiOperation<NoBody, List<VipRisk>> Risks = new("GET", "/v1/vips/{ref}/risks", Access.Read,
        "List the single nodes whose loss would drop a floating VIP");

    public static readonly ApiOperation<NoBody, List<VipHolder>> Holders = new("GET", "/v1/vip-holders", Access.Read,
        "List the node that holds each floating VIP, with the lease number");

    public static readonly ApiOperation<NoBody, List<VipExplanation>> Explain = new("GET", "/v1/vip-explain", Access.Local,
        "Explain the state of each floating VIP on this node")
    { Query = [new("vip", "only this floating VIP, by name or id; default: all")] };

    public static readonly ApiOperation<NoBody, VipLeaseEvent> WatchLeases = new("GET", "/v1/vip-leases", Access.OwnNode,
        "Stream the leases and takeover requests of a node's floating VIPs as JSON lines")
    {
        ContentType = ContentTypes.JsonLines,
        Query = [new("node", "id of the node"), new("after", "last cluster state revision that the client has; default: none")],
    };

    public static readonly ApiOperation<NoBody, VipLeaseReading> ReadLease = new("GET", "/v1/vip-leases/{set}", Access.Read,
        "Show a floating VIP's lease (quorum read)");

    public static readonly ApiOperation<VipLeaseCommit, VipLeaseCommitted> CommitLease =
        new("PUT", "/v1/vip-leases/{set}", Access.OwnNode, "Internal: write a floating VIP's lease (compare-and-swap on its revision)")
        { Quiet = true, AllowsUnknownFields = true, IsAllowedWhileDiverged = true };

    public static readonly ApiOperation<VipBid, NoBody> Bid = new("POST", "/v1/vip-leases/{set}/bids", Access.OwnNode,
        "Internal: ask the node that holds a floating VIP to release it")
    { Success = HttpStatusCode.NoContent, AllowsUnknownFields = true, IsAllowedWhileDiverged = true };

    public static readonly ObjectOperations Objects = new(List, Show, Remove, CheckRemoval);
}
