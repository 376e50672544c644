using System.Net;
using System.Net.Sockets;
using OverlayNet.Dns.Answer;
using OverlayNet.Dns.Forward;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Dns.Server;

/// <summary>
/// Between the servers and the <see cref="Forwarder"/>: takes queries off the UDP threads, holds the caps on what is in
/// flight, and turns what comes back into the client's answer.
/// </summary>
internal sealed class ForwardDispatcher(Forwarder forwarder, QueryRelay relay, WorkerPool workers, DnsServerOptions options,
    TimeProvider time) : IForwardSink, IStreamForwarder
{
    /// <summary>Queries may wait, for each question that upstreams may be asked: libraries repeat theirs every second, and bursts take
    /// turns.</summary>
    private const int WaitingPerQuery = 4;

    private static readonly TimeSpan OwnNameTimeout = TimeSpan.FromSeconds(2);

    private readonly ClientQuota _waiting = new(options.ForwardsInFlight * WaitingPerQuery,
        options.ForwardsPerClient * WaitingPerQuery);
    private long _cacheHits;
    private readonly ChangeSignal _namesChanged = new();

    /// <summary>Queries that wait for an answer from outside.</summary>
    public int InFlight => _waiting.Taken;

    /// <summary>Queries answered SERVFAIL because too many were in flight.</summary>
    public long Refused => _waiting.Refused + forwarder.Refused;

    public long CacheHits => Interlocked.Read(ref _cacheHits);

    /// <summary>Makes waiting queries look at the cluster's names again.</summary>
    public void NamesChanged() => _namesChanged.Set();

    public unsafe int TryAnswerFromCache(QueryProcessor processor, byte* packet, in ClientAddress client, long now)
    {
        if (!processor.Synced)
            return QueryProcessor.Forward;
        ref var query = ref processor.Query;
        var probe = new CacheProbe(
            query.Name, (RrType)query.Type, query.DnssecOk, (packet[Header.Flags2] & Header.Cd) != 0,
            (packet[Header.Flags2] & Header.Ad) != 0);
        if (forwarder.Lookup(probe, now, out var stale) is not { } entry)
            return QueryProcessor.Forward;
        _cacheHits++;
        return processor.WriteForwarded(entry.Answer, forwarder.AgeOf(entry, now), stale ? Forwarder.StaleTtl : null, tcp: false, client);
    }

    public bool TrySubmit(ListenerSocket socket, ReadOnlySpan<byte> packet, ReadOnlySpan<byte> address, in ClientAddress client,
        ListenerView view, bool mayBeFromNslookup)
    {
        if (!_waiting.TryTake(client))
            return false;
        ThreadPool.UnsafeQueueUserWorkItem(
            new PendingQuery(this, socket, packet.ToArray(), address.ToArray(), client, view, mayBeFromNslookup), preferLocal: false);
        return true;
    }

    public async ValueTask<byte[]> ForwardAsync(byte[] query, ClientAddress client, ListenerView view)
    {
        if (!_waiting.TryTake(client))
            return Finish(query, tcp: true, client, view, null);
        try
        {
            return await AnswerAsync(query, tcp: true, client, view);
        }
        finally
        {
            _waiting.Return(client);
        }
    }

    private async Task<byte[]> AnswerAsync(byte[] packet, bool tcp, ClientAddress client, ListenerView view)
    {
        var type = tcp ? SocketType.Stream : SocketType.Dgram;
        if (view.Relay is var (open, fallback, outside))
        {
            var redirected = Parse(packet, tcp, client, view, out var withheld);
            if (withheld == WithheldAnswer.OwnName)
            {
                await WaitForOwnNameAsync(packet, tcp, client, view);
                return Finish(packet, tcp, client, fallback, null);
            }

            if (withheld == WithheldAnswer.Container)
            {
                if (await QueryRelay.FindNeighbourAsync(open, view.Neighbours!, redirected!.Name, client) is { } neighbour)
                    return Finish(packet, tcp, client, view, null, neighbour: neighbour);
            }
            else if (redirected is not null && await open(client.ToIPAddress(), type) is { } resolver)
            {
                var relayed = new RelayedQuery(packet, tcp, withheld, redirected.Name, view.Neighbours);
                var (answer, failed) = await relay.AskAsync(resolver, relayed, again => open(client.ToIPAddress(), again));
                if (answer is not null || failed)
                    return Finish(packet, tcp, client, view, null, answer);
                fallback = resolver.ReachesOutside ? outside : fallback;
            }

            // Docker's resolver knows links too, but is not asked on an internal network or if the node has its own upstream servers.
            if (redirected is not null && view.Neighbours!.FindLink(redirected.Name, client.ToIPAddress()) is { } linked)
                return Finish(packet, tcp, client, view, null, neighbour: linked);
            view = fallback;
        }
        else if (view.Pending?.Find(client) is { } pending && await pending.OpenResolver(type) is { } own)
        {
            var relayed = new RelayedQuery(packet, tcp);
            var (answer, failed) = await relay.AskAsync(own, relayed, pending.OpenResolver);
            if (answer is not null || failed)
                return Finish(packet, tcp, client, view, null, answer);
        }

        Task<ForwardResult>? asking = null;
        while (_namesChanged.Next is var changed && Parse(packet, tcp, client, view, out _) is { } query)
        {
            asking ??= forwarder.ResolveAsync(query, client);
            // A client that waits for a new service must not also wait for a slow upstream.
            if (!MayBecomeOurs(query.Name, view.ScopeOf(client)) || await Task.WhenAny(asking, changed) == asking)
                return Finish(packet, tcp, client, view, await asking);
        }

        return Finish(packet, tcp, client, view, null);
    }

    private async Task WaitForOwnNameAsync(byte[] packet, bool tcp, ClientAddress client, ListenerView view)
    {
        var timeout = Task.Delay(OwnNameTimeout, time);
        Task changed;
        do
        {
            changed = _namesChanged.Next;
            Parse(packet, tcp, client, view, out var withheld);
            if (withheld != WithheldAnswer.OwnName)
                return;
        }
        while (await Task.WhenAny(timeout, changed) != timeout);
    }

    /// <summary>Whether a name is <c>tasks.NAME</c> or <c>NAME.NETWORK</c>.</summary>
    private static bool MayBecomeOurs(ReadOnlySpan<byte> name, Scope scope) => name.Length > name[0] + 2
        && (name.StartsWith("\u0005tasks"u8) || scope.Find(name[(name[0] + 1)..^1]) is not null);

    /// <returns>The answer for the name's first label; null: the query is not from BusyBox's nslookup.</returns>
    private unsafe byte[]? AnswerNslookup(byte[] packet, in ClientAddress client, ListenerView view)
    {
        var worker = workers.Rent();
        try
        {
            worker.Load(packet);
            if (!worker.Processor.Query.TryParseQuestion(worker.Packet, packet.Length)
                || !view.Nslookups!.Check(client, worker.Processor.Query.Name.ToArray()))
                return null;
            var length = worker.Processor.Process(worker.Packet, packet.Length, tcp: false, client, view.Relay?.Fallback ?? view,
                again: true, asFirstLabel: true);
            return length > 0 ? worker.Answer(length).ToArray() : null;
        }
        finally
        {
            workers.Return(worker);
        }
    }

    private unsafe UpstreamQuery? Parse(byte[] packet, bool tcp, in ClientAddress client, ListenerView view, out WithheldAnswer withheld)
    {
        var worker = workers.Rent();
        try
        {
            worker.Load(packet);
            var length = worker.Processor.Process(worker.Packet, packet.Length, tcp, client, view, again: true);
            withheld = worker.Processor.Withheld;
            if (length != QueryProcessor.Forward)
                return null;
            ref var query = ref worker.Processor.Query;
            return new UpstreamQuery(
                query.Name.ToArray(), (RrType)query.Type, query.DnssecOk, (packet[Header.Flags2] & Header.Cd) != 0,
                (packet[Header.Flags2] & Header.Ad) != 0);
        }
        finally
        {
            workers.Return(worker);
        }
    }

    /// <summary>The answer as the client gets it; SERVFAIL without a result, a relayed answer or a neighbour.</summary>
    private unsafe byte[] Finish(byte[] packet, bool tcp, in ClientAddress client, ListenerView view, ForwardResult? result,
        byte[]? relayed = null, IPAddress[]? neighbour = null)
    {
        var worker = workers.Rent();
        try
        {
            worker.Load(packet);
            var processor = worker.Processor;
            // The name may have become ours while the upstream was asked.
            var length = processor.Process(worker.Packet, packet.Length, tcp, client, view, again: true, wasRelayed: relayed is not null);
            if (length == QueryProcessor.Forward && relayed is not null)
            {
                length = processor.WriteRelayed(relayed, tcp, client);
            }
            else if (length == QueryProcessor.Forward && neighbour is not null)
            {
                length = processor.WriteAddresses(neighbour, tcp, client);
            }
            else if (length == QueryProcessor.Forward)
            {
                // Before anything is known, an upstream's NXDOMAIN proves nothing about a name that may be ours.
                var unsure = result is { Answer.Rcode: Rcode.NxDomain } && !view.Zone.Synced;
                length = result is not { } known || unsure
                    ? processor.Fail(Rcode.ServFail, tcp, client)
                    : processor.WriteForwarded(known.Answer, known.Age, known.FixedTtl, tcp, client,
                        rotate: known.Origin != ForwardOrigin.Upstream);
            }

            return worker.Answer(length).ToArray();
        }
        finally
        {
            workers.Return(worker);
        }
    }

    private sealed class PendingQuery(
        ForwardDispatcher owner, ListenerSocket socket, byte[] packet, byte[] address, ClientAddress client, ListenerView view,
        bool mayBeFromNslookup) : IThreadPoolWorkItem
    {
        public void Execute() => Supervisor.Begin("dns forwards", "", RunAsync);

        private async Task RunAsync()
        {
            try
            {
                var answer = (mayBeFromNslookup ? owner.AnswerNslookup(packet, client, view) : null)
                    ?? await owner.AnswerAsync(packet, tcp: false, client, view);
                if (answer.Length > 0)
                    socket.Send(answer, address);
            }
            finally
            {
                owner._waiting.Return(client);
            }
        }
    }
}
