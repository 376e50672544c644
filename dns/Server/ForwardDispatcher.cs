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
internal sealed class ForwardDispatcher(Forwarder forwarder, QueryRelay relay, WorkerPool workers, DnsServerOptions options)
    : IForwardSink, IStreamForwarder
{
    /// <summary>Queries may wait, for each question that upstreams may be asked: libraries repeat theirs every second, and bursts take
    /// turns.</summary>
    private const int WaitingPerQuestion = 4;

    private readonly ClientQuota _waiting = new(options.ForwardsInFlight * WaitingPerQuestion,
        options.ForwardsPerClient * WaitingPerQuestion);
    private long _cacheHits;

    /// <summary>Queries that wait for an answer from outside.</summary>
    public int InFlight => _waiting.Taken;

    /// <summary>Queries answered SERVFAIL because too many were in flight.</summary>
    public long Refused => _waiting.Refused + forwarder.Refused;

    public long CacheHits => Interlocked.Read(ref _cacheHits);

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
        ListenerView view)
    {
        if (!_waiting.TryTake(client))
            return false;
        ThreadPool.UnsafeQueueUserWorkItem(new PendingQuery(this, socket, packet.ToArray(), address.ToArray(), client, view),
            preferLocal: false);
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
        if (view.Relay is var (open, fallback, outside))
        {
            var redirected = Parse(packet, tcp, client, view, out var withheld);
            if (withheld == WithheldAnswer.Container)
            {
                if (await QueryRelay.FindNeighbourAsync(open, view.Neighbours!, redirected!.Name, client) is { } neighbour)
                    return Finish(packet, tcp, client, view, null, neighbour: neighbour);
            }
            else if (redirected is not null && await open(client.ToIPAddress(), tcp ? SocketType.Stream : SocketType.Dgram) is { } resolver)
            {
                if (await relay.AskAsync(resolver, packet, tcp, withheld) is var (answer, failed) && (answer is not null || failed))
                    return Finish(packet, tcp, client, view, null, answer);
                fallback = resolver.ReachesOutside ? outside : fallback;
            }

            view = fallback;
        }

        var result = Parse(packet, tcp, client, view, out _) is { } query
            ? await forwarder.ResolveAsync(query, client)
            : (ForwardResult?)null;
        return Finish(packet, tcp, client, view, result);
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
            var length = processor.Process(worker.Packet, packet.Length, tcp, client, view, again: true);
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
                    : processor.WriteForwarded(known.Answer, known.Age, known.FixedTtl, tcp, client);
            }

            return worker.Answer(length).ToArray();
        }
        finally
        {
            workers.Return(worker);
        }
    }

    private sealed class PendingQuery(
        ForwardDispatcher owner, ListenerSocket socket, byte[] packet, byte[] address, ClientAddress client, ListenerView view)
            : IThreadPoolWorkItem
    {
        public void Execute() => Supervisor.Begin("dns forwards", "", RunAsync);

        private async Task RunAsync()
        {
            try
            {
                var answer = await owner.AnswerAsync(packet, tcp: false, client, view);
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
