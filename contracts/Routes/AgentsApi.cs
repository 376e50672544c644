namespace OverlayNet.Contracts.Routes;

/// <summary>What a node's agent asks of a manager on its own behalf.</summary>
public static class AgentsApi
{
    public static readonly ApiOperation<HeartbeatRequest, HeartbeatResponse> Heartbeat =
        new("POST", "/v1/nodes/{id}/heartbeat", Access.OwnNode, "Internal: send a node's heartbeat")
        { Quiet = true, AllowsUnknownFields = true, IsAllowedWhileDiverged = true };

    public static readonly ApiOperation<HealthReport, ProbeTasks> ReportHealth = new("POST", "/v1/nodes/{id}/health", Access.OwnNode,
        "Internal: report a node's health check results")
    { Quiet = true, AllowsUnknownFields = true, IsAllowedWhileDiverged = true };

    public static readonly ApiOperation<NoBody, ProbeTasks> ProbeTasks = new("GET", "/v1/nodes/{id}/probes", Access.OwnNode,
        "Internal: wait for new health checks assigned to a node")
    { Query = [new("after", "version of the list of health checks that the node already has")] };

    public static readonly ApiOperation<ReserveRequest, List<Reservation>> ChangeReserve =
        new("POST", "/v1/nodes/{id}/reserve", Access.OwnNode, "Internal: release or reserve addresses for a node's stopped containers")
        { AllowsUnknownFields = true };

    public static readonly ApiOperation<Endpoint, Endpoint> CommitEndpoint = new("POST", "/v1/nodes/{id}/endpoints", Access.OwnNode,
        "Internal: store an endpoint that a node created from its reserve")
    { AllowsUnknownFields = true };

    public static readonly ApiOperation<RegistrationChanges, List<string>> ChangeRegistrations =
        new("POST", "/v1/nodes/{id}/registrations", Access.OwnNode,
            "Internal: store a node's Consul service instances and the results of their checks")
        { Quiet = true, AllowsUnknownFields = true };

    public static readonly ApiOperation<CertificateRequestBody, CertificateResponse> Certificate =
        new("POST", "/v1/nodes/{id}/certificate", Access.OwnNode, "Internal: issue a certificate for a node's current role")
        { AllowsUnknownFields = true, IsAllowedWhileDiverged = true };

    public static readonly ApiOperation<AssertRequest, AssertResponse> Assert = new("POST", "/v1/nodes/{id}/assert", Access.OwnNode,
        "Internal: re-register a node's endpoints after a restore")
    {
        AllowsUnknownFields = true,
        // A part of a report also has its endpoints' services, and one object alone can be larger than other requests may be.
        MaxBodyBytes = 16 << 20,
    };

    public static readonly ApiOperation<NoBody, Node> Leave = new("POST", "/v1/nodes/{id}/leave", Access.OwnNode,
        "Internal: remove the calling node from the cluster")
    { IsAllowedWhileDiverged = true };
}
