namespace OverlayNet.Contracts;

/// <summary>Codes of <see cref="ErrorBody"/> that programs of ours go by.</summary>
public static class ErrorCodes
{
    /// <summary>The daemon does not know the request at all: it is of another release, or the path is mistyped.</summary>
    public const string UnknownRoute = "unknown-route";

    /// <summary>No object, or several objects, match a name or id.</summary>
    public const string NotFound = "not-found", Ambiguous = "ambiguous";

    /// <summary>A restore or rollback lost the node's membership. Unlike a removed node, it can join again with its containers.</summary>
    public const string NodeUnadmitted = "node-unadmitted";

    /// <summary>A node's copy has changes that the managers lack. The operator chooses with <c>overlaynet converge</c>.</summary>
    public const string Diverged = "diverged";

    /// <summary>A manager's etcd data is an earlier state of the majority's, so it gets no new place.</summary>
    public const string MemberIntact = "member-intact";

    /// <summary>The object does not match the request's If-Match, or the daemon cannot check that.</summary>
    public const string PreconditionFailed = "precondition-failed", UnsupportedPrecondition = "unsupported-precondition";

    /// <summary>The remaining managers would have no majority.</summary>
    public const string NoQuorum = "no-quorum";

    /// <summary>A manager cannot leave yet, because others are still joining or leaving. Nothing was changed.</summary>
    public const string ManagersNotReady = "managers-not-ready";
}
