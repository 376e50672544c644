using Google.Protobuf;

namespace OverlayNet.Daemon.Registry.Store.Etcd;

/// <summary>Calls to one etcd member.</summary>
internal interface IEtcdChannel : IDisposable
{
    /// <summary>One request, one answer.</summary>
    /// <exception cref="GrpcException">Refused, or no answer within the time.</exception>
    Task<TAnswer> CallAsync<TRequest, TAnswer>(
        string method, TRequest request, MessageParser<TAnswer> parser, TimeSpan timeout, CancellationToken cancel, bool needsLeader = true)
        where TRequest : class, IMessage
        where TAnswer : class, IMessage<TAnswer>;

    /// <summary>One request, answers without end. The request's side stays open until the caller stops reading.</summary>
    /// <inheritdoc cref="CallAsync"/>
    IAsyncEnumerable<TAnswer> StreamAsync<TRequest, TAnswer>(
        string method, TRequest request, MessageParser<TAnswer> parser, CancellationToken cancel)
        where TRequest : class, IMessage
        where TAnswer : class, IMessage<TAnswer>;
}
