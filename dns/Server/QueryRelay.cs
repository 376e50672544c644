using System.Net;
using System.Net.Sockets;
using OverlayNet.Dns.Answer;

namespace OverlayNet.Dns.Server;

/// <summary>
/// Passes a redirected query, unchanged, to the resolver that the client meant to ask. Answers are never cached or shared: they depend
/// on the client's other networks and its own upstream servers.
/// </summary>
internal sealed class QueryRelay(DnsServerOptions options, TimeProvider time)
{
    // Docker answers its own names at once. Waiting longer only waits for its upstream servers.
    private static readonly TimeSpan OwnRecordTimeout = TimeSpan.FromMilliseconds(500), LabelTimeout = TimeSpan.FromSeconds(2);

    /// <summary>Which answers of the client's resolver are passed on.</summary>
    private enum Accepted
    {
        All,

        /// <summary>This server's NXDOMAIN is better, because its TTL is short: the name may become a cluster name at any time.</summary>
        ExistingNames,
        OwnRecords,
    }

    /// <param name="reopen">Opens the same resolver again, for another server or query.</param>
    /// <returns>The answer for the client, if any. Without one, the server fails the query or else handles it like any other.</returns>
    public async Task<(byte[]? Answer, bool Failed)> AskAsync(ClientResolver resolver, RelayedQuery relayed,
        Func<SocketType, Task<ClientResolver?>> reopen)
    {
        var (query, tcp, withheld, name, neighbours) = relayed;
        using var socket = resolver.Socket;
        if (socket is null || (withheld == WithheldAnswer.MailOfAlias && resolver.Upstreams != ClientUpstreams.Own))
            return (null, false);
        var accepted = withheld == WithheldAnswer.UnknownLabel ? Accepted.ExistingNames
            : withheld == WithheldAnswer.Node || resolver.Upstreams == ClientUpstreams.Node ? Accepted.OwnRecords
            : resolver.Upstreams == ClientUpstreams.Either ? Accepted.ExistingNames
            : Accepted.All;
        // The resolver would pass the name to the host's servers. A node's name is asked anyway: its namesake may have just started.
        if (accepted == Accepted.OwnRecords && (!resolver.HasOtherNetworks
            || (withheld != WithheldAnswer.Node && resolver.HasListedNeighbours
                && neighbours?.Excludes(name!, resolver.OtherAddresses) == true)))
            return (null, false);
        using var timeout = new CancellationTokenSource(accepted switch
        {
            Accepted.OwnRecords => OwnRecordTimeout,
            Accepted.ExistingNames when resolver.Upstreams != ClientUpstreams.Own => LabelTimeout,
            // Docker waits 4 s for each dead server. The client asks again meanwhile, and still takes the first answer.
            _ => options.ForwardTotal * 2,
        }, time);
        try
        {
            var exchange = new RelayExchange(resolver, reopen, options.ForwardTotal, time);
            var answer = await exchange.AskAsync(query, tcp ? SocketType.Stream : SocketType.Dgram, timeout.Token);
            if (resolver is { Upstreams: ClientUpstreams.Host, StopsAtFirstError: true } && RelayExchange.IsError(answer))
                return (null, false);
            // For a neighbour without an IPv6 address, Docker sends an empty answer, as an upstream server may for any name.
            var evidence = accepted == Accepted.OwnRecords && AsIPv4Query(query, answer) is { } other
                ? await exchange.AskAsync(other, SocketType.Dgram, timeout.Token)
                : answer;
            return evidence.Length >= Header.Size && IsAccepted(evidence, accepted, resolver)
                ? (answer, false)
                : (null, accepted == Accepted.All);
        }
        catch (OperationCanceledException)
        {
            return (null, accepted == Accepted.All);
        }
        catch (Exception e) when (e is SocketException or IOException)
        {
            // dockerd is not running, and its containers are.
            return (null, accepted != Accepted.OwnRecords && resolver.Upstreams == ClientUpstreams.Own);
        }
    }

    /// <summary>Does not ask the client's resolver, which would send a name that it does not know to its upstream servers.</summary>
    /// <inheritdoc cref="NeighbourTable.Find"/>
    public static async Task<IPAddress[]?> FindNeighbourAsync(OpenClientResolver open, NeighbourTable neighbours, byte[] name,
        ClientAddress client)
    {
        var resolver = await open(client.ToIPAddress(), SocketType.Dgram);
        resolver?.Socket?.Dispose();
        if (resolver is not { HasOtherNetworks: true })
            return null;
        await neighbours.Loaded;
        return neighbours.Find(name, resolver.OtherAddresses);
    }

    /// <returns>The query for the name's A records, if the answer to its AAAA query is empty and has no SOA record; else null.</returns>
    private static byte[]? AsIPv4Query(byte[] query, byte[] answer)
    {
        var reader = new MessageReader(answer);
        if (answer.Length < Header.Size
            || !reader.TryReadQuestion(stackalloc byte[DnsLimits.NameLength], out var length, out var type, out _)
            || type != RrType.AAAA || reader.Rcode != (int)Rcode.NoError || reader.Count(Header.AnCount) + reader.Count(Header.NsCount) > 0
            || Header.Size + length + 2 > query.Length)
            return null;
        var other = (byte[])query.Clone();
        other[Header.Size + length + 1] = (byte)RrType.A;
        return other;
    }

    /// <summary>Unlike the records that the resolver forwards, its own are about addresses in the client's subnets.</summary>
    private static bool IsAccepted(byte[] answer, Accepted accepted, ClientResolver resolver)
    {
        var reader = new MessageReader(answer);
        if (accepted != Accepted.OwnRecords)
            return accepted == Accepted.All || reader.Rcode == (int)Rcode.NoError;
        Span<byte> name = stackalloc byte[DnsLimits.NameLength];
        if (reader.Rcode != (int)Rcode.NoError || !reader.TryReadQuestion(name, out var length, out _, out _))
            return false;
        if (reader.Count(Header.AnCount) == 0 || !reader.TryReadRecord(out var record))
            return false;
        foreach (ref var letter in name[..length])
            letter = DnsName.ToLower(letter);
        var address = (record.Type, record.DataLength) is (RrType.A, 4) or (RrType.AAAA, 16)
            ? new IPAddress(answer.AsSpan(record.DataAt, record.DataLength))
            : record.Type == RrType.PTR && DnsName.TryParseReverse(name[..(length - 1)], out var reversed, out _) ? reversed : null;
        return address is not null && NeighbourTable.IsInSubnets(address, resolver.OtherAddresses);
    }
}
