using System.Runtime.CompilerServices;
using System.Security.Cryptography;
using Google.Protobuf;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Daemon.Registry.Store.Etcd.Wire;

namespace OverlayNet.Simulation.Etcd;

/// <summary>etcd's client API, over a <see cref="FakeRaft"/>.</summary>
/// <param name="isOpen">Whether the caller reaches the member's client port.</param>
/// <param name="alive">See <see cref="Time.ProcessLife.Alive"/>.</param>
internal sealed class FakeEtcdChannel(FakeRaft raft, string host, Func<bool> isOpen, Func<Task> alive, TimeProvider time) : IEtcdChannel
{
    private bool _isDisposed;

    public static Version Release { get; } = new(3, 5, 0);

    public async Task<TAnswer> CallAsync<TRequest, TAnswer>(
        string method, TRequest request, MessageParser<TAnswer> parser, TimeSpan timeout, CancellationToken cancel, bool needsLeader = true)
        where TRequest : class, IMessage
        where TAnswer : class, IMessage<TAnswer>
    {
        var member = await ConnectAsync(timeout, cancel);
        lock (raft.Gate)
            return (TAnswer)Answer(member, request, needsLeader);
    }

    public async IAsyncEnumerable<TAnswer> StreamAsync<TRequest, TAnswer>(
        string method, TRequest request, MessageParser<TAnswer> parser, [EnumeratorCancellation] CancellationToken cancel)
        where TRequest : class, IMessage
        where TAnswer : class, IMessage<TAnswer>
    {
        var member = await ConnectAsync(EtcdClient.AttemptTimeout, cancel);
        if (request is not WatchRequest { CreateRequest: var watch })
        {
            var all = member.Log.Range(new RangeRequest { RangeEnd = ByteString.CopyFrom(byte.MaxValue) });
            yield return (TAnswer)(IMessage)new SnapshotResponse { Blob = all.ToByteString() };
            yield break;
        }
        for (var (next, isFirst) = (watch.StartRevision, true); ; isFirst = false)
        {
            var (changed, log) = (member.Changed.Next, member.Log);
            if (member.Leader is null || member.IsLearner || !isOpen() || _isDisposed)
                throw Refused(GrpcCode.Unavailable, "etcdserver: no leader");
            var answer = new WatchResponse { Header = member.Header, CompactRevision = next < log.Compacted ? log.Compacted : 0 };
            answer.Events.AddRange(log.EventsFrom(next).Where(change => change.Kv.Key.Span.SequenceCompareTo(watch.Key.Span) >= 0
                && change.Kv.Key.Span.SequenceCompareTo(watch.RangeEnd.Span) < 0));
            next = Math.Max(next, log.Revision + 1);
            if (isFirst || answer.Events.Count > 0)
                yield return (TAnswer)(IMessage)answer;
            await changed.WaitAsync(cancel);
            await alive();
        }
    }

    public void Dispose() => _isDisposed = true;

    private async ValueTask<FakeMember> ConnectAsync(TimeSpan timeout, CancellationToken cancel)
    {
        await alive();
        cancel.ThrowIfCancellationRequested();
        FakeMember? member;
        lock (raft.Gate)
            member = raft.At(host);
        if (_isDisposed || (isOpen() && member is not { IsReady: false }))
            return (_isDisposed ? null : member) ?? throw Refused(GrpcCode.Unavailable, "connection refused", sent: false);
        await Task.Delay(timeout < EtcdClient.AttemptTimeout ? timeout : EtcdClient.AttemptTimeout, time, cancel);
        throw Refused(GrpcCode.Unavailable, "the connection timed out", sent: false);
    }

    private IMessage Answer(FakeMember member, IMessage request, bool needsLeader)
    {
        var (log, term) = (member.Log, member.Data.Term);
        if (request is StatusRequest)
            return new StatusResponse
            {
                Header = member.Header,
                Version = Release.ToString(),
                Leader = member.Leader?.Id ?? 0,
                RaftIndex = (ulong)log.Index,
                IsLearner = member.IsLearner,
            };
        if (member.IsLearner && request is not RangeRequest { Serializable: true })
            throw Refused(GrpcCode.Unavailable, "etcdserver: rpc not supported for learner");
        if (needsLeader && member.Leader is null)
            throw Refused(GrpcCode.Unavailable, "etcdserver: no leader");
        switch (request)
        {
            case RangeRequest range:
                var page = log.Range(range);
                page.Header = member.Header;
                return page;
            case TxnRequest transaction:
                var (entry, result) = log.Transact(term, transaction);
                if (entry != log)
                    Append(member, entry);
                result.Header = member.Header;
                return result;
            case CompactionRequest compaction:
                Append(member, log.Compact(term, compaction.Revision));
                return new CompactionResponse();
            case MemberListRequest:
                return new MemberListResponse { Header = member.Header, Members = { log.Members } };
            case MemberAddRequest add:
                return Add(member, add);
            case MemberRemoveRequest remove:
                Append(member, log.WithMembers(term, log.Members.Remove(Find(log, remove.ID))));
                return new MemberRemoveResponse();
            case MemberPromoteRequest promote:
                var learner = Find(log, promote.ID);
                if (!learner.IsLearner || learner.ClientURLs.Count == 0)
                    throw Refused(GrpcCode.FailedPrecondition,
                        $"etcdserver: can only promote a learner member{(learner.IsLearner ? " which is in sync with leader" : "")}");
                Append(member, log.WithMembers(term, log.Members.Replace(learner, new Member(learner) { IsLearner = false })));
                return new MemberPromoteResponse();
            case MoveLeaderRequest move:
                raft.MoveLeader(member, move.TargetID);
                return new MoveLeaderResponse();
            case AlarmRequest:
                return new AlarmResponse();
            default:
                throw new NotSupportedException(request.Descriptor.Name);
        }
    }

    private MemberAddResponse Add(FakeMember member, MemberAddRequest request)
    {
        var (log, peer) = (member.Log, request.PeerURLs[0]);
        if (log.Members.Exists(other => other.IsLearner || other.PeerURLs.Contains(peer)))
            throw Refused(GrpcCode.FailedPrecondition, "etcdserver: too many learner members in cluster");
        var added = new Member { ID = BitConverter.ToUInt64(RandomNumberGenerator.GetBytes(8)), PeerURLs = { peer }, IsLearner = true };
        Append(member, log.WithMembers(member.Data.Term, log.Members.Add(added)));
        if (log.Previous?.Members.Find(other => other.PeerURLs.Contains(peer)) is { } removed)
            raft.Replacing?.Invoke(member, removed);
        return new MemberAddResponse { Header = member.Header, Member = added, Members = { member.Log.Members } };
    }

    private void Append(FakeMember member, LogEntry entry)
    {
        if (!raft.TryAppend(member.Leader!, entry))
            throw Refused(GrpcCode.Unavailable, "etcdserver: request timed out");
    }

    private Member Find(LogEntry log, ulong id) =>
        log.Members.Find(member => member.ID == id) ?? throw Refused(GrpcCode.NotFound, "etcdserver: member not found");

    private GrpcException Refused(GrpcCode code, string message, bool sent = true) => new(host, code, message, sent);
}
