using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.Daemon.Registry;

/// <summary>A request the registry refuses: what the API answers with.</summary>
/// <param name="cause">What was in the way; null: the refusal is the registry's own.</param>
public sealed class RegistryException(int status, ErrorBody error, Exception? cause = null) : Exception(error.Message, cause)
{
    /// <summary>HTTP status: 400 bad input, 403 not allowed, 404 unknown, 409 in conflict, 410 no member any more, 503 no store.</summary>
    public int Status { get; } = status;

    public ErrorBody Error { get; } = error;

    /// <summary>Reservations that caused the refusal; the request may succeed once a node has released one of them.</summary>
    internal IReadOnlyList<Reservation> ReservedBy { get; init; } = [];

    /// <summary>The key of an object that has what the request wants, and must change first; null: the cause is another.</summary>
    internal string? Holder { get; private init; }

    /// <summary>See <see cref="Refuse.NotOpen"/>.</summary>
    public bool IsStoreNotOpen => Error is { Code: "no-store", Value: Refuse.NotOpenValue };

    internal RegistryException HeldBy(string key) => new(Status, Error) { Holder = key };
}

/// <summary>The refusals, in one form: field, value, what is wrong with it, what to do.</summary>
internal static class Refuse
{
    public const string NotOpenValue = "not-open";

    public static RegistryException Invalid(string code, string field, string? value, string problem, string remedy) =>
        Make(StatusCodes.Status400BadRequest, code, field, value, problem, remedy);

    public static RegistryException Conflict(string code, string field, string? value, string problem, string remedy) =>
        Make(StatusCodes.Status409Conflict, code, field, value, problem, remedy);

    public static RegistryException NotFound(string kind, string reference) =>
        NotFound(kind, reference, $"no {kind} with this name or id exists", $"run 'overlaynet {kind} ls' to see the existing names");

    public static RegistryException NotFound(string kind, string reference, string problem, string remedy) =>
        Make(StatusCodes.Status404NotFound, ErrorCodes.NotFound, kind, reference, problem, remedy);

    public static RegistryException Ambiguous(string kind, string reference, IEnumerable<string> candidates, string remedy) => Make(
        StatusCodes.Status409Conflict, ErrorCodes.Ambiguous, kind, reference,
            $"the name or id matches more than one {kind}: {string.Join(", ", candidates)}", remedy);

    public static RegistryException PreconditionFailed(string tags) => Make(
        StatusCodes.Status412PreconditionFailed, ErrorCodes.PreconditionFailed, "If-Match", tags,
        "the object has changed, or this is not its ETag", "read the object again, review it, and send the ETag of that response");

    public static RegistryException NodeUnknown(string nodeId) => Make(
        StatusCodes.Status410Gone, "node-unknown", "node", nodeId, "the node is not (or no longer) a member of this cluster",
        "run 'overlaynet leave' on that node, then join it again");

    public static RegistryException Forbidden(string caller, string what, string remedy) => Make(
        StatusCodes.Status403Forbidden, "forbidden", "caller", caller, what, remedy);

    /// <summary>A daemon that says it is a node whose session another has.</summary>
    /// <param name="code">One of <see cref="IdentityInUse"/> and <see cref="IdentityCopied"/>.</param>
    /// <remarks>The same words each time: whoever is refused writes down each new reason.</remarks>
    public static RegistryException Identity(string code, Node node) => Make(
        StatusCodes.Status409Conflict, code, "node", node.Name,
        code == IdentityCopied
            ? $"another host with the same node identity is running at {node.Address}; " +
                "this host has a copy of its state directory and is not allowed to act as the node"
            : $"another host with the same node identity sent a heartbeat a moment ago from {node.Address}; " +
                "this host is waiting until the other host is known to have stopped",
        "to make this host a separate node, run 'overlaynet leave', then 'overlaynet join' with the token from " +
            $"'overlaynet token show worker'. To replace the other host instead, stop it, remove {OwnSessionFile} from this " +
            "host's state directory, and restart the daemon");

    /// <summary>Codes of <see cref="Identity"/>: it may still turn out that the other has ended, and that it lives.</summary>
    public const string IdentityInUse = "identity-in-use", IdentityCopied = "identity-copied";

    /// <summary>Where a daemon keeps what it knows of its node's session.</summary>
    public const string OwnSessionFile = "identity/session.json";

    public static RegistryException Unavailable(RegistryStoreException storeError) =>
        Unavailable($"the cluster database is unavailable: {storeError.Message}");

    /// <summary>A manager has not opened its store yet.</summary>
    public static RegistryException NotOpen(string problem) =>
        new(StatusCodes.Status503ServiceUnavailable, Unavailable(problem).Error with { Value = NotOpenValue });

    public static RegistryException Unavailable(string problem, string? remedy = null) =>
        new(StatusCodes.Status503ServiceUnavailable, new ErrorBody
        {
            Code = "no-store",
            Message = problem,
            Field = "registry",
            Remedy = remedy ?? "check with 'overlaynet node ls --managers' that a majority of the managers is reachable, then retry; " +
                "DNS and service VIPs keep working",
        });

    public static RegistryException Outdated() => Unavailable(
        "this manager's cluster state lacks changes that a node has; the manager was rolled back, or has missed a restore",
        "wait a few seconds; if this persists, 'overlaynet status' on the manager names the repair");

    /// <summary>For the node whose copy or store it is.</summary>
    /// <param name="manager">The name of the manager that refuses.</param>
    public static RegistryException Diverged(string manager) => new(StatusCodes.Status409Conflict, new ErrorBody
    {
        Code = ErrorCodes.Diverged,
        Message = "this node's cluster state has changes that the managers lack, so it keeps serving its own",
        Field = "registry",
        Remedy = $"'overlaynet status' on {manager} lists the differences, and the commands that choose one of the two",
    });

    /// <summary>For a change that has to wait for the operator's choice.</summary>
    public static RegistryException WhileDiverged() => new(StatusCodes.Status503ServiceUnavailable, new ErrorBody
    {
        Code = ErrorCodes.Diverged,
        Message = "the cluster state on some nodes has diverged from the managers', so the configuration cannot be changed",
        Field = "registry",
        Remedy = "see the differences with 'overlaynet status' on a manager, and choose with 'overlaynet converge'",
    });

    private static RegistryException Make(int status, string code, string field, string? value, string problem, string remedy) =>
        new(status, new ErrorBody
        {
            Code = code,
            Message = value is null ? $"{field}: {problem}" : $"{field} '{Limits.Shown(value)}': {problem}",
            Field = field,
            Value = value is null ? null : Limits.Shown(value),
            Remedy = remedy,
        });
}
