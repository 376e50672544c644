namespace OverlayNet.Contracts.Routes;

/// <summary>What any node answers to another one, over mutual TLS.</summary>
public static class NodeToNodeApi
{
    public static readonly ApiOperation<NoBody, PeerClock> Clock = new("GET", "/v1/peer/clock", Access.Read,
        "Get the time of this node's clock");

    public static readonly ApiOperation<NoBody, NoBody> Capture = new("GET", "/v1/peer/capture", Access.Manage,
        "Capture packets on this node as pcapng")
    { ContentType = ContentTypes.Pcapng, Query = QueryParameter.OfCapture };

    public static readonly ApiOperation<PathProbeRequest, PathProbeStarted> StartPathProbe = new("POST", "/v1/peer/path", Access.Read,
        "Start a path probe: exchange test datagrams with another node through an overlay network")
    { Quiet = true, AllowsUnknownFields = true };

    public static readonly ApiOperation<NoBody, PathProbeSeen> FinishPathProbe = new("GET", "/v1/peer/path/{id}", Access.Read,
        "Get the result of a path probe");

    public static readonly ApiOperation<NoBody, DoctorReport> Doctor = new("GET", "/v1/peer/doctor", Access.Read,
        "Run the host checks (settings, interfaces, firewall) on this node")
    { Quiet = true };

    public static readonly ApiOperation<NoBody, DoctorReport> FullDoctor = new("GET", "/v1/peer/doctor/full", Access.Read,
        "Run all checks of 'overlaynet doctor' on this node");

    public static readonly ApiOperation<ProbeRequest, ProbeStarted> StartTestPackets = new("POST", "/v1/peer/test-packets", Access.Read,
        "Start to watch a probe packet for another node")
    { Quiet = true, AllowsUnknownFields = true };

    public static readonly ApiOperation<NoBody, ProbeReport> FinishTestPackets = new("POST", "/v1/peer/test-packets/{id}", Access.Read,
        "Send the requested probe packets, and report what was seen")
    { Quiet = true };

    public static readonly ApiOperation<NoBody, NodeTraffic> Traffic = new("GET", "/v1/peer/traffic/{id}", Access.Read,
        "Count this node's connections to a service's backends");

    public static readonly ApiOperation<NoBody, NodeFlows> Flows = new("GET", "/v1/peer/flows/{id}", Access.Read,
        "List the flows that this node has recorded in a network");

    public static readonly ApiOperation<NoBody, List<OwnBackendState>> Backends = new("GET", "/v1/peer/backends", Access.Read,
        "List this node's container backends, with their states by its own checks")
    { Quiet = true };

    public static readonly ApiOperation<NoBody, List<VipAbility>> VipAbilities = new("GET", "/v1/peer/floating-vips", Access.Read,
        "Say whether this node could serve its floating VIPs")
    { Quiet = true };

    public static readonly ApiOperation<NoBody, List<string>> DockerContainers =
        new("GET", "/v1/peer/docker-containers/{network}", Access.Manage,
            "List this node's Docker containers, running or stopped, that are connected to a network");

    public static readonly ApiOperation<ProjectQuery, ProjectHost> ComposeProject = new("POST", "/v1/peer/compose", Access.Read,
        "Find the containers and volumes of a Compose project on this node")
    { Quiet = true, AllowsUnknownFields = true };

    public static readonly ApiOperation<NoBody, ManagersView> ManagersView = new("GET", "/v1/peer/cluster", Access.Anyone,
        "Say where the managers are");

    public static readonly ApiOperation<NoBody, RegistrySnapshot> DivergedCopy = new("GET", "/v1/peer/diverged/copy", Access.Anyone,
        "Show a manager this node's copy of the cluster state, while that has diverged");

    public static readonly ApiOperation<NoBody, NoBody> DivergedStore = new("GET", "/v1/peer/diverged/store", Access.Anyone,
        "Show a manager this manager's own store as a backup, while that has diverged")
    { ContentType = ContentTypes.JsonLines };

    public static readonly ApiOperation<NoBody, NoBody> CheckEtcd = new("POST", "/v1/peer/etcd/check", Access.Anyone,
        "Check that this node can run an etcd member");
}
