using System.Net;

namespace OverlayNet.Contracts.Routes;

/// <summary>What a daemon answers about its own host, on its unix socket.</summary>
public static class DaemonApi
{
    public static readonly ApiOperation<NoBody, StatusReport> Status = new("GET", "/v1/status", Access.Local, "Show this node's status");

    public static readonly ApiOperation<NoBody, HealthSummary> Health = new("GET", "/v1/health", Access.Local,
        "Show the health of every service, floating VIP, node, manager and peer cluster");

    public static readonly ApiOperation<InitRequest, StatusReport> Init = new("POST", "/v1/init", Access.Local,
        "Create a new cluster with this node as its first manager");

    public static readonly ApiOperation<JoinClusterRequest, StatusReport> Join = new("POST", "/v1/cluster/join", Access.Local,
        "Join a cluster through one of its managers");

    public static readonly ApiOperation<NoBody, NoBody> Leave = new("POST", "/v1/leave", Access.Local,
        "Leave the cluster and remove its networks and state from this host")
    {
        Success = HttpStatusCode.NoContent,
        Query =
        [
            new("force",
                "true: leave even if this node has containers, is the only manager or cannot reach a manager; a 200 response " +
                "lists any remaining manual steps", IsFlag: true),
        ],
    };

    public static readonly ApiOperation<NoBody, ReloadReport> Reload = new("POST", "/v1/config/reload", Access.Local,
        "Reload this node's configuration file and list the settings that need a restart");

    public static readonly ApiOperation<NoBody, StepsReport> Backup = new("POST", "/v1/backup", Access.Local,
        "Back up the cluster state to a file on this host and verify the backup")
    { Query = [new("file", "absolute path of the backup file; default: a file in the manager's backup directory")] };

    public static readonly ApiOperation<RestoreRequest, StepsReport> Restore = new("POST", "/v1/restore", Access.Local,
        "Restore the cluster state from a backup");

    public static readonly ApiOperation<RecoverRequest, StepsReport> Recover = new("POST", "/v1/recover", Access.Local,
        "Recover a cluster that has lost quorum, from this surviving manager");

    public static readonly ApiOperation<ConvergeRequest, StepsReport> Converge = new("POST", "/v1/converge", Access.Local,
        "End a divergence: keep the managers' cluster state, or take a node's copy");

    public static readonly ApiOperation<AttachRequest, AttachResponse> Attach = new("POST", "/v1/attach", Access.Local,
        "Attach a network namespace to a network");

    public static readonly ApiOperation<NetworkCreateRequest, Network> CheckAttach = new("POST", "/v1/attach/check", Access.Local,
        "Check that an existing network has the options that a container runtime asks for");

    public static readonly ApiOperation<DetachRequest, NoBody> Detach = new("POST", "/v1/detach", Access.Local,
        "Detach an endpoint on this node; without a manager, its removal is queued")
    { Success = HttpStatusCode.NoContent };

    public static readonly ApiOperation<CniRequest, NoBody> Cni = new("POST", "/v1/cni", Access.Local,
        "Handle a CNI plugin call; results and errors use the CNI format")
    { AllowsUnknownFields = true };

    public static readonly ApiOperation<NoBody, DoctorReport> Doctor = new("GET", "/v1/doctor", Access.Local,
        "Diagnose this node and list problems with evidence and remedies");

    public static readonly ApiOperation<NoBody, FirewallReport> Firewall = new("GET", "/v1/firewall", Access.Local,
        "List the traffic that the host firewall must allow for this node");

    public static readonly ApiOperation<NoBody, TunnelReport> Tunnel = new("GET", "/v1/tunnel", Access.Local,
        "Show this node's WireGuard tunnel and its peers");

    public static readonly ApiOperation<ProjectQuery, List<ProjectHost>> ComposeProject = new("POST", "/v1/compose/find", Access.Local,
        "Find the containers and volumes of a Compose project on all nodes")
    { Quiet = true };

    public static readonly ApiOperation<NoBody, WatchMessage> CachedState = new("GET", "/v1/cached-state", Access.Local,
        "Stream the cluster state that this node uses, whole after each change, as JSON lines")
    { ContentType = ContentTypes.JsonLines };

    public static readonly ApiOperation<NoBody, DowngradeReport> Downgrade = new("GET", "/v1/downgrade", Access.Local,
        "List features in use that an earlier release does not support");

    public static readonly ApiOperation<NoBody, NoBody> Resync = new("POST", "/v1/compare", Access.Local,
        "Resync the kernel with the desired state now and repair differences")
    { Success = HttpStatusCode.NoContent };

    public static readonly ApiOperation<NoBody, ClusterEvent> Events = new("GET", "/v1/events", Access.Local,
        "List this node's events, one JSON object per line")
    {
        ContentType = ContentTypes.JsonLines,
        Query =
        [
            new("since", "only events after this sequence number, or within a duration such as 10m"),
            new("follow", "true: keep streaming new events", IsFlag: true),
            new("cluster", "true: include the events of all managers, sorted by time; 'since' must then be a duration", IsFlag: true),
        ],
    };

    public static readonly ApiOperation<NoBody, NoBody> Metrics = new("GET", "/metrics", Access.Local,
        "Return this node's metrics in Prometheus text format")
    { ContentType = ContentTypes.Prometheus };

    public static readonly ApiOperation<NoBody, NoBody> PrometheusTargets = new("GET", "/v1/sd/prometheus", Access.Local,
        "List service backends as targets for Prometheus HTTP service discovery")
    {
        Query =
        [
            new("service", "only this service, by name"),
            new("network", "only on this network, by name"),
            new("port", "port name or number; default: the prometheus.port label, or else the service's first TCP port"),
        ],
    };

    public static readonly ApiOperation<NoBody, ProbeAnswer> Alive = new("GET", "/healthz", Access.Local,
        "Check that this daemon is not hung, with or without managers");

    public static readonly ApiOperation<NoBody, ProbeAnswer> Ready = new("GET", "/readyz", Access.Local,
        "Check that this node has applied the cluster state and has no failed part");
}
