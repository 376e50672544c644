using System.Runtime.CompilerServices;
using Google.Protobuf;
using Grpc.Core;
using Grpc.Net.Client;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Registry.Store.Etcd;

/// <summary>gRPC to one etcd member. Watches have a connection of their own, so that no bulk read delays them.</summary>
internal sealed class EtcdChannel : IEtcdChannel
{
    // Without it a member that has lost the others answers a watch with silence.
    private static readonly Metadata NeedsLeader = new() { { "hasleader", "true" } };
    private readonly GrpcChannel _calls;
    private readonly GrpcChannel _streams;

    /// <param name="handler">Makes a handler with the TLS of this cluster.</param>
    public EtcdChannel(Uri address, Func<SocketsHttpHandler> handler)
    {
        Address = address;
        _calls = Channel(handler());
        _streams = Channel(handler());
    }

    public Uri Address { get; }

    public async Task<TAnswer> CallAsync<TRequest, TAnswer>(
        string method, TRequest request, MessageParser<TAnswer> parser, TimeSpan timeout, CancellationToken cancel, bool needsLeader = true)
        where TRequest : class, IMessage
        where TAnswer : class, IMessage<TAnswer>
    {
        var options = new CallOptions(needsLeader ? NeedsLeader : null, DateTime.UtcNow + timeout, cancel);
        try
        {
            using var call = _calls.CreateCallInvoker().AsyncUnaryCall(
                Method<TRequest, TAnswer>(MethodType.Unary, method, parser), null, options, request);
            return await call.ResponseAsync;
        }
        catch (Exception e) when (e is RpcException or OperationCanceledException or IOException)
        {
            cancel.ThrowIfCancellationRequested();
            throw Refused(e, timeout);
        }
    }

    public async IAsyncEnumerable<TAnswer> StreamAsync<TRequest, TAnswer>(
        string method, TRequest request, MessageParser<TAnswer> parser, [EnumeratorCancellation] CancellationToken cancel)
        where TRequest : class, IMessage
        where TAnswer : class, IMessage<TAnswer>
    {
        using var talk = _streams.CreateCallInvoker().AsyncDuplexStreamingCall(
            Method<TRequest, TAnswer>(MethodType.DuplexStreaming, method, parser), null, new CallOptions(NeedsLeader,
                cancellationToken: cancel));
        for (var begun = false; ; begun = true)
        {
            try
            {
                if (!begun)
                    await talk.RequestStream.WriteAsync(request, cancel);
                if (!await talk.ResponseStream.MoveNext(cancel))
                    yield break;
            }
            catch (Exception e) when (e is RpcException or OperationCanceledException or IOException)
            {
                cancel.ThrowIfCancellationRequested();
                throw Refused(e, null);
            }
            yield return talk.ResponseStream.Current;
        }
    }

    public void Dispose()
    {
        _calls.Dispose();
        _streams.Dispose();
    }

    private GrpcChannel Channel(SocketsHttpHandler handler)
    {
        handler.EnableMultipleHttp2Connections = false;
        handler.ConnectTimeout = TimeSpan.FromSeconds(1);
        handler.PooledConnectionLifetime = Timeout.InfiniteTimeSpan;
        // etcd takes pings more often than every 5 s for an attack and closes the connection.
        handler.KeepAlivePingDelay = TimeSpan.FromSeconds(8);
        handler.KeepAlivePingTimeout = TimeSpan.FromSeconds(4);
        handler.KeepAlivePingPolicy = HttpKeepAlivePingPolicy.WithActiveRequests;
        return GrpcChannel.ForAddress(Address, new GrpcChannelOptions
        {
            // A client, not the handler: the channel would otherwise see to connections itself, and wait ever longer before it tries again.
            HttpClient = new HttpClient(handler) { Timeout = Timeout.InfiniteTimeSpan },
            DisposeHttpClient = true,
            MaxReceiveMessageSize = null,
            CompressionProviders = [],
        });
    }

    private GrpcException Refused(Exception e, TimeSpan? timeout)
    {
        var status = (e as RpcException)?.Status;
        var cause = status?.DebugException ?? e;
        if (cause is HttpRequestException or IOException)
        {
            var sent = cause is not HttpRequestException
            {
                HttpRequestError: HttpRequestError.ConnectionError
                or HttpRequestError.SecureConnectionError or HttpRequestError.NameResolutionError
            };
            return new GrpcException(Address.Authority, GrpcCode.Unavailable, (cause.InnerException ?? cause).Reason(), sent, e);
        }
        if (status is null or { StatusCode: StatusCode.DeadlineExceeded or StatusCode.Cancelled })
            return new GrpcException(Address.Authority, GrpcCode.DeadlineExceeded,
                timeout is { } limit ? $"no response within {limit.TotalSeconds:0.#} s" : "the stream was interrupted", sent: true, e);
        return new GrpcException(Address.Authority, (GrpcCode)status.Value.StatusCode, status.Value.Detail, sent: true, e);
    }

    /// <param name="path">As gRPC makes it of package, service and method: <c>/etcdserverpb.KV/Range</c>.</param>
    private static Method<TRequest, TAnswer> Method<TRequest, TAnswer>(MethodType type, string path, MessageParser<TAnswer> parser)
        where TRequest : class, IMessage
        where TAnswer : class, IMessage<TAnswer>
    {
        var parts = path.Split('/');
        return new Method<TRequest, TAnswer>(type, parts[1], parts[2],
            Marshallers.Create<TRequest>(Write, _ => throw new NotSupportedException("the etcd client cannot decode requests")),
            Marshallers.Create<TAnswer>((_, _) => throw new NotSupportedException("the etcd client cannot encode responses"),
                context => parser.ParseFrom(context.PayloadAsReadOnlySequence())));
    }

    private static void Write<T>(T message, SerializationContext context) where T : IMessage
    {
        context.SetPayloadLength(message.CalculateSize());
        message.WriteTo(context.GetBufferWriter());
        context.Complete();
    }
}
