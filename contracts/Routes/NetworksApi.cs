using System.Net;

namespace OverlayNet.Contracts.Routes;

/// <summary>Routes about networks.</summary>
public static class NetworksApi
{
    public static readonly ApiOperation<NoBody, List<Network>> List = new("GET", "/v1/networks", Access.Read, "List networks")
    { Query = [QueryParameter.Label] };

    public static readonly ApiOperation<NetworkCreateRequest, Network> Create = new("POST", "/v1/networks", Access.Manage,
        "Create a network")
    { Success = HttpStatusCode.Created };

    public static readonly ApiOperation<NoBody, List<Network>> Prune = new("POST", "/v1/networks/prune", Access.Manage,
        "Remove all networks without endpoints or services, and list them");

    public static readonly ApiOperation<NoBody, Network> Show = new("GET", "/v1/networks/{ref}", Access.Read, "Show a network");

    public static readonly ApiOperation<NetworkUpdateRequest, Network> Update = new("PATCH", "/v1/networks/{ref}", Access.Manage,
        "Change a network's labels, encryption or policy, or rename an unused network");

    public static readonly ApiOperation<NoBody, Network> Remove = new("DELETE", "/v1/networks/{ref}", Access.Manage,
        "Remove an unused network");

    public static readonly ApiOperation<NoBody, Network> CheckRemoval = new("GET", "/v1/networks/{ref}/removal", Access.Manage,
        "Check whether a network can be removed, without removing it");

    public static readonly ApiOperation<NoBody, PropagationReport> Propagation = new("GET", "/v1/networks/{ref}/propagation", Access.Read,
        "Wait up to 5 s for a network's nodes to apply a cluster change")
    { Quiet = true, Query = [new("revision", "cluster state revision to wait for; default: the current revision")] };

    public static readonly ObjectOperations Objects = new(List, Show, Remove, CheckRemoval);
}
