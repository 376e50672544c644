using System.Net;

namespace OverlayNet.Contracts.Routes;

/// <summary>Routes about services.</summary>
public static class ServicesApi
{
    public static readonly ApiOperation<NoBody, List<Service>> List = new("GET", "/v1/services", Access.Read, "List services")
    { Query = [QueryParameter.Network, QueryParameter.Label] };

    public static readonly ApiOperation<ServiceCreateRequest, Service> Create = new("POST", "/v1/services", Access.Manage,
        "Create a service")
    { Success = HttpStatusCode.Created };

    public static readonly ApiOperation<NoBody, Service> Show = new("GET", "/v1/services/{ref}", Access.Read, "Show a service")
    { Query = [QueryParameter.Network] };

    public static readonly ApiOperation<ServiceUpdateRequest, Service> Update = new("PATCH", "/v1/services/{ref}", Access.Manage,
        "Change a service")
    { Query = [QueryParameter.Network] };

    public static readonly ApiOperation<NoBody, Service> Remove = new("DELETE", "/v1/services/{ref}", Access.Manage, "Remove a service")
    {
        Query =
        [
            QueryParameter.Network,
            new("force", "true: remove the service even if it has backends; they stay attached", IsFlag: true),
        ],
    };

    public static readonly ApiOperation<NoBody, Service> CheckRemoval = new("GET", "/v1/services/{ref}/removal", Access.Manage,
        "Check whether a service can be removed, without removing it")
    { Query = [QueryParameter.Network, QueryParameter.Forced] };

    public static readonly ApiOperation<NoBody, List<Endpoint>> CollectGarbage = new("POST", "/v1/services/gc", Access.Manage,
        "Remove endpoints that have long been unreachable on nodes that send no heartbeats, and list them")
    {
        Query =
        [
            new("after", "minimum time that an endpoint has been unreachable, in seconds or with a unit; default: 1h"),
            new("dry-run", "true: list the endpoints without removing them", IsFlag: true),
            new("service", "only this service, by name or id; default: all"),
            new("network", "only this network, by name or id; default: all"),
        ],
    };

    public static readonly ApiOperation<NoBody, List<BackendReport>> Backends = new("GET", "/v1/services/{ref}/backends", Access.Read,
        "List a service's backends with their health and traffic share")
    { Query = [QueryParameter.Network] };

    public static readonly ApiOperation<NoBody, List<NodeTraffic>> Traffic = new("GET", "/v1/services/{ref}/traffic", Access.Local,
        "Count the connections to a service's backends on every node")
    { Query = [QueryParameter.Network] };

    public static readonly ObjectOperations Objects = new(List, Show, Remove, CheckRemoval);
}
