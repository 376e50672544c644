namespace OverlayNet.Contracts.Routes;

/// <summary>Routes about nodes.</summary>
public static class NodesApi
{
    public static readonly ApiOperation<NoBody, List<Node>> List = new("GET", "/v1/nodes", Access.Read, "List nodes")
    { Query = [QueryParameter.Label] };

    public static readonly ApiOperation<NoBody, Node> Show = new("GET", "/v1/nodes/{ref}", Access.Read, "Show a node");

    public static readonly ApiOperation<NodeUpdateRequest, Node> Update = new("PATCH", "/v1/nodes/{ref}", Access.Manage,
        "Change a node's availability or labels");

    public static readonly ApiOperation<NoBody, Node> Remove = new("DELETE", "/v1/nodes/{ref}", Access.Manage,
        "Remove a node and the endpoints on it")
    {
        Query = [new("force", "true: remove the node even if its daemon is running or it has endpoints", IsFlag: true)],
        IsAllowedWhileDiverged = true,
    };

    public static readonly ApiOperation<NoBody, Node> CheckRemoval = new("GET", "/v1/nodes/{ref}/removal", Access.Manage,
        "Check whether a node can be removed, without removing it")
    { Query = [QueryParameter.Forced] };

    public static readonly ApiOperation<NoBody, Node> Promote = new("POST", "/v1/nodes/{ref}/promote", Access.Manage,
        "Promote a worker to manager");

    public static readonly ApiOperation<NoBody, Node> CheckPromotion = new("GET", "/v1/nodes/{ref}/promotion", Access.Manage,
        "Check that a worker can be promoted, and change nothing");

    public static readonly ApiOperation<NoBody, Node> Demote = new("POST", "/v1/nodes/{ref}/demote", Access.Manage,
        "Demote a manager to worker");

    public static readonly ApiOperation<NoBody, Node> RotateKey = new("POST", "/v1/nodes/{ref}/tunnel/rotate", Access.Manage,
        "Ask a node to replace its WireGuard key");

    public static readonly ApiOperation<NoBody, ClockOffset> Clock = new("GET", "/v1/nodes/{ref}/clock", Access.Local,
        "Compare another node's clock with this node's clock");

    public static readonly ApiOperation<NoBody, PathReport> ProbePath = new("GET", "/v1/nodes/{ref}/path", Access.Local,
        "Send test datagrams to and from another node through an overlay network, and count those that arrive")
    { Query = [new("network", "network name or id"), new("family", "IP version, 4 or 6 (default: 4)")] };

    public static readonly ApiOperation<NoBody, DoctorReport> Doctor = new("GET", "/v1/nodes/{ref}/doctor", Access.Local,
        "Run the host checks (settings, interfaces, firewall) on another node");

    public static readonly ApiOperation<NoBody, DoctorReport> FullDoctor = new("GET", "/v1/nodes/{ref}/doctor/full", Access.Local,
        "Run all checks of 'overlaynet doctor' on another node");

    public static readonly ApiOperation<ProbeRequest, ProbeStarted> StartTestPackets =
        new("POST", "/v1/nodes/{ref}/test-packets", Access.Local, "Internal: have another node watch a probe packet")
        { Quiet = true, AllowsUnknownFields = true };

    public static readonly ApiOperation<NoBody, ProbeReport> FinishTestPackets =
        new("POST", "/v1/nodes/{ref}/test-packets/{id}", Access.Local, "Internal: have that node send its probe packets and report")
        { Quiet = true };

    public static readonly ApiOperation<NoBody, NoBody> Capture = new("GET", "/v1/nodes/{ref}/capture", Access.Local,
        "Capture packets on another node as pcapng (managers only)")
    { ContentType = ContentTypes.Pcapng, Query = QueryParameter.OfCapture };

    public static readonly ObjectOperations Objects = new(List, Show, Remove, CheckRemoval);
}
