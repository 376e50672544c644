using System.Net;

namespace OverlayNet.Contracts.Routes;

/// <summary>Routes about the managers.</summary>
public static class ManagersApi
{
    public static readonly ApiOperation<NoBody, ManagersReport> List = new("GET", "/v1/managers", Access.Read,
        "List managers with their reachability and lag, and how many more may fail");

    public static readonly ApiOperation<NoBody, List<string>> PlanDeparture = new("GET", "/v1/managers/departure", Access.Manage,
        "Check that several nodes can be demoted or removed together, and list them in a safe order")
    { Query = [new("node", "a node, by name or id", IsList: true)] };

    public static readonly ApiOperation<NoBody, ClusterEvent> Events = new("GET", "/v1/managers/events", Access.Read,
        "List this manager's events, one JSON object per line")
    {
        ContentType = ContentTypes.JsonLines,
        Query =
        [
            new("since", "only events after this sequence number, or within a duration such as 10m"),
            new("follow", "true: keep streaming new events", IsFlag: true),
        ],
    };

    public static readonly ApiOperation<ManagerReport, ManagerReport> Exchange = new("POST", "/v1/managers/exchange", Access.Manage,
        "Internal: exchange status between managers, once per second")
    { Quiet = true, AllowsUnknownFields = true, IsAllowedWhileDiverged = true };

    public static readonly ApiOperation<StoreJoinRequest, StoreJoinResponse> JoinStore = new("POST", "/v1/managers/store", Access.Manage,
        "Internal: add a new manager as an etcd member")
    { AllowsUnknownFields = true, IsAllowedWhileDiverged = true };

    public static readonly ApiOperation<HealthReports, NoBody> ShareHealth = new("POST", "/v1/managers/health", Access.Manage,
        "Internal: accept health reports forwarded by another manager")
    { Success = HttpStatusCode.NoContent, Quiet = true, AllowsUnknownFields = true, IsAllowedWhileDiverged = true };
}
