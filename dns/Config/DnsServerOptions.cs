using System.Net;
using System.Net.Sockets;

namespace OverlayNet.Dns;

/// <summary>What is fixed for the life of a <see cref="DnsServer"/>.</summary>
public sealed record DnsServerOptions
{
    /// <summary>Null: there is none.</summary>
    public IDynamicZone? DynamicZone { get; init; }

    /// <summary>Threads that answer UDP; listeners are spread over them.</summary>
    public int UdpThreads { get; init; } = 1;

    /// <summary>Queries per second one client address may send over UDP; beyond it, truncated answers or none. 0: no limit.</summary>
    public int ClientQueriesPerSecond { get; init; } = 100_000;

    /// <summary>Connections at once.</summary>
    public int TcpConnections { get; init; } = 4096;

    /// <summary>Connections at once from one address.</summary>
    public int TcpConnectionsPerClient { get; init; } = 64;

    /// <summary>A connection without a complete query for this long is closed (RFC 7766 §6.2.3).</summary>
    public TimeSpan TcpIdle { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>Questions that upstreams are asked at the same time; others wait for their turn. Who asks for the same joins one.</summary>
    public int ForwardsInFlight { get; init; } = 4096;

    /// <summary>The same for one client address.</summary>
    public int ForwardsPerClient { get; init; } = 1024;

    /// <summary>Bytes of forwarded answers kept; 0: no cache.</summary>
    public long CacheBytes { get; init; } = 16 << 20;

    /// <summary>How long an expired answer may still be served when no upstream answers (RFC 8767).</summary>
    public TimeSpan MaxStale { get; init; } = TimeSpan.FromDays(1);

    /// <summary>Longest time until an unanswered query is repeated. An upstream that answers nothing for twice as long is down.</summary>
    public TimeSpan UpstreamTry { get; init; } = TimeSpan.FromMilliseconds(800);

    /// <summary>Time that a client waits for a forwarded query; below the five seconds that resolvers wait.</summary>
    public TimeSpan ForwardTotal { get; init; } = TimeSpan.FromMilliseconds(4500);

    /// <summary>Log every n-th query a thread answers, at level Information; 0: none.</summary>
    public int LogEvery { get; init; }

    /// <summary>File that answers are written to as dnstap messages (https://dnstap.info); null: none. At 64 MiB it becomes
    /// <c>FILE.1</c>.</summary>
    public string? DnstapFile { get; init; }

    /// <summary>Write every n-th answer of a thread to <see cref="DnstapFile"/>.</summary>
    public int DnstapEvery { get; init; } = 1;

    /// <summary>What the server calls itself in dnstap messages.</summary>
    public string Identity { get; init; } = Environment.MachineName;

    /// <summary>Secret of the server cookies (16 octets), the same on all nodes and after a restart; null: random.</summary>
    public byte[]? CookieSecret { get; init; }

    /// <summary>Makes the sockets that upstreams are asked with; null: in the process's own namespace.</summary>
    public Func<AddressFamily, SocketType, Socket>? UpstreamSocket { get; init; }

    /// <summary>Which upstreams get queries in random letter case, as a guard against forged answers.</summary>
    public Func<IPAddress, bool> NeedsRandomCase { get; init; } = RandomCase.IsNeeded;

    /// <summary>Whether the container with an address runs <c>nslookup LABEL</c> at this moment; null: nobody can tell.</summary>
    public Func<IPAddress, string, bool>? IsNslookupRunning { get; init; }

    /// <summary>An upstream is probed until its first answer, and after this long without one; zero: only after timeouts.</summary>
    public TimeSpan UpstreamHeartbeat { get; init; }

    /// <summary>
    /// For this long after the start, queries that a neighbour's name could answer wait for <see cref="DnsServer.SetNeighbours"/>.
    /// </summary>
    public TimeSpan NeighbourWait { get; init; }
}
