namespace OverlayNet.Daemon.Registry.Store.Etcd;

/// <summary>Status codes of gRPC that matter here (grpc/doc/statuscodes.md).</summary>
internal enum GrpcCode
{
    Ok = 0,
    Cancelled = 1,
    Unknown = 2,
    InvalidArgument = 3,
    DeadlineExceeded = 4,
    NotFound = 5,
    PermissionDenied = 7,
    ResourceExhausted = 8,
    FailedPrecondition = 9,
    OutOfRange = 11,
    Unavailable = 14,
}

/// <summary>A call that a member refused, or that did not come through.</summary>
/// <param name="sent">False: the request certainly did not reach the member.</param>
internal sealed class GrpcException(string member, GrpcCode code, string message, bool sent, Exception? inner = null)
    : RegistryStoreException($"etcd at {member}: {message}", inner)
{
    public GrpcCode Code { get; } = code;

    public string Text { get; } = message;

    /// <summary>The member, or the network on the way, may have acted on the request without our knowing how it ended.</summary>
    /// <remarks>
    /// etcd answers these before a proposal is made; everything else that is "unavailable", and every time-out, may still be
    /// committed later (etcd clientv3 has the same list).
    /// </remarks>
    public bool MayHaveHappened { get; } = sent
        && code is GrpcCode.Unavailable or GrpcCode.DeadlineExceeded or GrpcCode.Unknown or GrpcCode.Cancelled
        && sent && message is not ("etcdserver: no leader" or ForLearner or TooManyRequests or "etcdserver: not capable");

    /// <summary>Another member may do better, or this one in a moment.</summary>
    public bool IsTransient => Code is GrpcCode.Unavailable or GrpcCode.DeadlineExceeded or GrpcCode.Cancelled or GrpcCode.Unknown
        || Text is ForLearner or TooManyRequests;

    /// <summary>More bytes or operations than the member takes in one request (--max-request-bytes, --max-txn-ops): smaller ones may
    /// pass.</summary>
    public bool IsTooLarge => Text is "etcdserver: request is too large" or "etcdserver: too many operations in txn request"
        || (Code == GrpcCode.ResourceExhausted && Text.StartsWith("grpc: received message larger than max", StringComparison.Ordinal));

    /// <summary>The member's data has reached its quota (--quota-backend-bytes).</summary>
    public bool IsOutOfSpace => Text == "etcdserver: mvcc: database space exceeded";

    // Told by their text: the first is "unavailable" from 3.4 and 3.5, "failed precondition" from 3.6 (rpctypes/error.go).
    private const string ForLearner = "etcdserver: rpc not supported for learner", TooManyRequests = "etcdserver: too many requests";
}
