using System.Security.Cryptography;
using System.Text;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Dns.Forward;

/// <summary>Queries of our own to one server, while it is a suspect, is down, loses queries or forwards to us.</summary>
internal sealed class UpstreamProbes(Upstream server, ForwardContext context, CancellationToken stop)
{
    private const string Name = "dns probes";
    private const int TokenLength = 16, CleanProbesToRecover = 3;
    private static readonly TimeSpan FirstPause = TimeSpan.FromMilliseconds(400), MaxPause = TimeSpan.FromSeconds(4);
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(3), LoopPause = TimeSpan.FromSeconds(2);

    // The root's name servers, which any recursive or forwarding server has cached.
    private static readonly UpstreamQuery Root = new([0], RrType.NS, false, false, false);

    // Not below the cluster domain, which may rightly be forwarded to us; not a special-use name that forwarders answer by themselves.
    private static readonly byte[] LoopDomain = DnsName.Encode("loop-probe.internal");

    // The start of the first label of this server's loop probes. The rest differs each time, to get past caches.
    private readonly byte[] _token = Token();
    private readonly Lock _lock = new();
    private bool _running;
    private int _cleanProbesNeeded;
    private volatile bool _wasRejected;

    public bool FoundLoop => Volatile.Read(ref _cleanProbesNeeded) > 0;

    /// <summary>It answered the last probe for the root's name servers with an error.</summary>
    public bool WasRejected => _wasRejected;

    /// <summary>It has refused every probe for the root, as a server for internal zones does.</summary>
    public bool AlwaysRefusedRoot { get; private set; } = true;

    /// <summary>After rejecting the root, it rejected <see cref="Upstream.LastAnswered"/>.</summary>
    public bool WasKnownNameRejected { get; set; }

    /// <summary>It runs but ignores the root, as a forwarder without internet does. Only a client's query can show more.</summary>
    public bool IsUntested { get => field && server.LastWanted is null; private set; }

    /// <summary>Sends a query that only we would send. If it comes back, <see cref="IsLoopProbe"/> recognises it.</summary>
    public void CheckLoop() => Send(LoopQuery());

    public void CheckRejection() => Send(Root);

    public bool IsLoopProbe(ReadOnlySpan<byte> name) => name.Length == 1 + 2 * TokenLength + LoopDomain.Length
        && name[1..].StartsWith(_token) && name.EndsWith(LoopDomain);

    /// <summary>Takes the server out of use until several loop probes in a row have not come back.</summary>
    /// <returns>Whether the loop is news.</returns>
    public bool NoteLoop()
    {
        // One more, because the probe that has just come back is counted too.
        var isNew = Interlocked.Exchange(ref _cleanProbesNeeded, CleanProbesToRecover + 1) <= 0;
        Start();
        return isNew;
    }

    /// <summary>Probes until the server is healthy.</summary>
    public void Start()
    {
        lock (_lock)
        {
            if (_running)
                return;
            _running = true;
        }

        Supervisor.Begin(Name, server.Endpoint.ToString(), RunAsync);
    }

    private static byte[] Token() => Encoding.ASCII.GetBytes(RandomNumberGenerator.GetHexString(TokenLength, lowercase: true));

    private UpstreamQuery LoopQuery() => new([2 * TokenLength, .. _token, .. Token(), .. LoopDomain], RrType.TXT, false, false, false);

    private async Task RunAsync()
    {
        try
        {
            for (var silentRounds = 0; ContinueOrStop(); silentRounds = server.IsSuspect ? silentRounds + 1 : 0)
                await Task.Delay(await ProbeAsync(silentRounds), context.Time, stop);
        }
        catch (OperationCanceledException)
        {
            // The server stops, or has other upstreams now.
        }
    }

    private bool ContinueOrStop()
    {
        lock (_lock)
            return _running = FoundLoop || server.IsSuspect || server.Losses.IsLossy;
    }

    /// <returns>The pause before the next round.</returns>
    private async Task<TimeSpan> ProbeAsync(int silentRounds)
    {
        if (FoundLoop)
        {
            await AskAsync(LoopQuery(), Timeout);
            Interlocked.Decrement(ref _cleanProbesNeeded);
            return LoopPause;
        }

        if (!server.IsSuspect)
        {
            // Too short for a repetition. A failure does not count, because it may be that name's.
            // Nothing may have been lost: a suspect can answer between the decision to probe it and this line.
            if (server.Losses.LastLost is { } lost && await AskAsync(lost, server.Wait) is not null)
                server.Losses.Answered();
            return FirstPause;
        }

        // A loop makes all other queries time out.
        if (silentRounds == 1)
            CheckLoop();
        if (silentRounds > 0 && server.LastWanted is null)
            Supervisor.Begin(Name, server.Endpoint.ToString(),
                async () => IsUntested = await context.Client.IsRunningAsync(server.Endpoint, Timeout, stop));
        Send((silentRounds == 1 ? server.LastAnswered : silentRounds % 2 == 1 ? server.LastWanted : null) ?? Root);
        return silentRounds < 4 ? FirstPause * (silentRounds + 1) : MaxPause;
    }

    private void Send(UpstreamQuery query) => Supervisor.Begin(Name, server.Endpoint.ToString(), async () =>
    {
        if (await AskAsync(query, Timeout) is not { } answer || !query.Equals(Root))
            return;
        AlwaysRefusedRoot &= answer.Rcode == Rcode.Refused;
        _wasRejected = IsError(answer);
        if (_wasRejected && server is { HasRejected: true, LastAnswered: { } known } && await AskAsync(known, Timeout) is { } again)
            WasKnownNameRejected = IsError(again);
    });

    private static bool IsError(ForwardedAnswer answer) => answer.Rcode is not (Rcode.NoError or Rcode.NxDomain);

    private async Task<ForwardedAnswer?> AskAsync(UpstreamQuery query, TimeSpan timeout) =>
        (await ServerRace.RunAsync(query, [server], RaceKind.Probe, context, timeout, stop)).Answer;
}
