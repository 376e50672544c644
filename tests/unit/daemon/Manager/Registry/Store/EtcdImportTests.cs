using Google.Protobuf;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Daemon.Registry.Store.Etcd.Wire;

namespace OverlayNet.UnitTests.Daemon.Registry.Store;

public sealed class EtcdImportTests
{
    private const int EtcdRequestBytes = 1536 * 1024, EtcdOperations = 128;

    private static RequestOp Put(int number, int size) => new()
    {
        RequestPut = new PutRequest
        {
            Key = ByteString.CopyFromUtf8($"/overlaynet/k/key/{number:d8}"),
            Value = ByteString.CopyFrom(new byte[size]),
        },
    };

    public static TheoryData<int, int, int> Registries() => new()
    {
        { 100_000, 20, 300 },
        { 400, 1, 40_000 },
        { 30, 1_000_000, 1_440_000 },
        { 3_000, 1, 100_000 },
        { 0, 0, 1 },
    };

    [Theory]
    [MemberData(nameof(Registries))]
    public void Every_request_is_one_that_etcd_takes_and_nothing_is_left_out(int count, int smallest, int largest)
    {
        var random = new Random(count);
        var all = Enumerable.Range(0, count).Select(i => Put(i, random.Next(smallest, largest))).ToList();
        var requests = EtcdImport.Requests(all).ToList();
        Assert.Equal(all, requests.SelectMany(request => request));
        Assert.All(requests, request =>
        {
            Assert.InRange(request.Count, 1, EtcdOperations);
            Assert.InRange(new TxnRequest { Success = { request } }.CalculateSize(), 1, EtcdRequestBytes - 1000);
        });
    }

    [Theory]
    // As etcd 3.4, 3.5 and 3.6 say it (api/v3rpc/rpctypes/error.go); the code for learners is another since 3.6, which has not been run
    // here.
    [InlineData((int)GrpcCode.Unavailable, "etcdserver: rpc not supported for learner", true, false, false, false)]
    [InlineData((int)GrpcCode.FailedPrecondition, "etcdserver: rpc not supported for learner", true, false, false, false)]
    [InlineData((int)GrpcCode.ResourceExhausted, "etcdserver: too many requests", true, false, false, false)]
    [InlineData((int)GrpcCode.ResourceExhausted, "etcdserver: mvcc: database space exceeded", false, false, false, true)]
    [InlineData((int)GrpcCode.ResourceExhausted, "grpc: received message larger than max (3000000 vs. 2097152)", false, false, true, false)]
    [InlineData((int)GrpcCode.InvalidArgument, "etcdserver: request is too large", false, false, true, false)]
    [InlineData((int)GrpcCode.InvalidArgument, "etcdserver: too many operations in txn request", false, false, true, false)]
    [InlineData((int)GrpcCode.Unavailable, "etcdserver: request timed out", true, true, false, false)]
    [InlineData((int)GrpcCode.PermissionDenied, "etcdserver: permission denied", false, false, false, false)]
    public void What_etcd_refuses_is_told_apart(int code, string text, bool transient, bool mayHaveHappened, bool tooLarge, bool outOfSpace)
    {
        var error = new GrpcException("192.0.2.1:2379", (GrpcCode)code, text, sent: true);
        Assert.Equal((transient, mayHaveHappened, tooLarge, outOfSpace),
            (error.IsTransient, error.MayHaveHappened, error.IsTooLarge, error.IsOutOfSpace));
    }
}
