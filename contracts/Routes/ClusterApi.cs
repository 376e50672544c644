using OverlayNet.Contracts.Input;

namespace OverlayNet.Contracts.Routes;

/// <summary>Routes about the cluster as a whole, joining it, and its CA.</summary>
public static class ClusterApi
{
    public static readonly ApiOperation<NoBody, RegistrySnapshot> Snapshot = new("GET", "/v1/snapshot", Access.Read,
        "Return a consistent snapshot of the whole cluster state");

    public static readonly ApiOperation<NoBody, WatchMessage> Watch = new("GET", "/v1/watch", Access.Read,
        "Stream cluster state changes as JSON lines; see docs/reference/api.md")
    {
        ContentType = ContentTypes.JsonLines,
        Query =
        [
            new("from", "last cluster state revision that the client has; if omitted or negative, the full state is sent first"),
            new("incarnation", "cluster state generation (changes at a restore or recovery) of the 'from' revision; default: current"),
        ],
    };

    public static readonly ApiOperation<NoBody, List<ReachabilityRow>> Reachability = new("GET", "/v1/reachability", Access.Read,
        "List the broken overlay paths that each node reports");

    public static readonly ApiOperation<NoBody, ApplyRequest> Export = new("GET", "/v1/export", Access.Read,
        "Export networks, services and floating VIPs in the format of POST /v1/apply");

    public static readonly ApiOperation<ApplyRequest, ApplyReport> Apply = new("POST", "/v1/apply", Access.Manage,
        "Apply a declarative cluster configuration, or preview it with dryRun; if validation fails, nothing is changed")
    { MaxBodyBytes = InputLimit.RequestBytes.Max };

    public static readonly ApiOperation<DcRenameRequest, List<Node>> RenameDc = new("POST", "/v1/cluster/rename-dc", Access.Manage,
        "Rename a data centre of this cluster, and list its nodes");

    public static readonly ApiOperation<NoBody, NoBody> Document = new("GET", "/v1/openapi.json", Access.Read,
        "Return this API's OpenAPI document");

    public static readonly ApiOperation<JoinRequest, JoinResponse> Join = new("POST", "/v1/join", Access.Anyone,
        "Add the calling node to the cluster, using a join token")
    { AllowsUnknownFields = true, IsAllowedWhileDiverged = true };

    public static readonly ApiOperation<NoBody, NoBody> Authority = new("GET", "/v1/ca", Access.Anyone,
        "Return the cluster CA certificate (PEM); old and new during a CA rotation")
    { ContentType = ContentTypes.Pem };

    public static readonly ApiOperation<NoBody, AuthorityReport> AuthorityRotation = new("GET", "/v1/ca/rotation", Access.Manage,
        "Show the progress of the cluster CA rotation");

    public static readonly ApiOperation<NoBody, AuthorityReport> RotateAuthority = new("POST", "/v1/ca/rotate", Access.Manage,
        "Start rotating the cluster CA while the cluster keeps running");
}
