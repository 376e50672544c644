using System.Net;

namespace OverlayNet.Contracts.Routes;

/// <summary>Routes about endpoints.</summary>
public static class EndpointsApi
{
    public static readonly ApiOperation<NoBody, List<Endpoint>> List = new("GET", "/v1/endpoints", Access.Read, "List endpoints")
    {
        Query =
        [
            new("network", "only this network, by name or id"),
            new("service", "only this service, by name or id"),
            new("node", "only this node, by name or id"),
            QueryParameter.Label,
        ],
    };

    public static readonly ApiOperation<EndpointCreateRequest, Endpoint> Create = new("POST", "/v1/endpoints", Access.OwnNode,
        "Create an endpoint and allocate its addresses")
    { Success = HttpStatusCode.Created, AllowsUnknownFields = true };

    public static readonly ApiOperation<NoBody, Endpoint> Show = new("GET", "/v1/endpoints/{ref}", Access.Read, "Show an endpoint")
    { Query = [QueryParameter.Network] };

    public static readonly ApiOperation<EndpointUpdateRequest, Endpoint> Update = new("PATCH", "/v1/endpoints/{ref}", Access.OwnNode,
        "Change an endpoint")
    { Query = [QueryParameter.Network] };

    public static readonly ApiOperation<NoBody, Endpoint> Remove = new("DELETE", "/v1/endpoints/{ref}", Access.OwnNode,
        "Remove an endpoint and free its addresses")
    { Query = [QueryParameter.Network] };

    public static readonly ApiOperation<NoBody, Endpoint> CheckRemoval = new("GET", "/v1/endpoints/{ref}/removal", Access.OwnNode,
        "Check whether an endpoint can be changed or removed, without changing it")
    { Query = [QueryParameter.Network] };

    public static readonly ApiOperation<NoBody, DrainReport> Drain = new("GET", "/v1/endpoints/{ref}/drain", Access.Read,
        "Show the progress of an endpoint's drain")
    {
        Query =
        [
            QueryParameter.Network,
            new("wait", "time to wait for the drain to finish, in seconds or with a unit, at most 30s; default: 0"),
        ],
    };

    public static readonly ApiOperation<CheckWord, NoBody> ReportCheck = new("POST", "/v1/endpoints/{ref}/check", Access.Local,
        "Report the result of a TTL health check for an endpoint on this node")
    { Success = HttpStatusCode.NoContent };

    public static readonly ApiOperation<NoBody, List<VipConnection>> Connections =
        new("GET", "/v1/endpoints/{ref}/connections", Access.Local,
            "List a local container's connections to service VIPs, with the backend of each")
        { Query = [QueryParameter.Network] };

    public static readonly ObjectOperations Objects = new(List, Show, Remove, CheckRemoval);
}
