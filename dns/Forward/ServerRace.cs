using System.Threading.Channels;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Dns.Forward;

internal enum RaceKind
{
    /// <summary>Earlier servers are preferred: a later one may have other records for the same name.</summary>
    Ordered,

    /// <summary>The servers are equal, so the first answer wins.</summary>
    Equal,

    /// <summary>A query of our own, whose failure says nothing new about the server.</summary>
    Probe,
}

/// <summary>
/// One query to a list of servers. The first is asked, again and again while it does not answer. The next is asked as well once the first
/// has failed, is down, or has used up its time; and at once if the first is known to lose queries or to ignore this domain. Sockets
/// stay open to the end, so a late answer counts.
/// </summary>
internal sealed class ServerRace
{
    /// <summary>How long servers that refuse connections are asked again: one that restarts is back by then.</summary>
    private static readonly TimeSpan RefusalTimeout = TimeSpan.FromSeconds(2);

    private readonly Channel<Event> _events = Channel.CreateUnbounded<Event>(new UnboundedChannelOptions { SingleReader = true });
    private readonly CancellationTokenSource _end = new();
    private readonly List<ServerRunner> _runners = [];
    private readonly UpstreamQuery _query;
    private readonly IReadOnlyList<Upstream> _servers;
    private readonly RaceKind _kind;
    private readonly ForwardContext _context;
    private readonly long _begun;
    private TimeSpan _wait;
    private TimeSpan _repeatAt;

    /// <summary>A server's reply; without a runner: the timer has expired.</summary>
    private readonly record struct Event(ServerRunner? Runner, QuestionForm Form, ServerReply Reply);

    private ServerRace(UpstreamQuery query, IReadOnlyList<Upstream> servers, RaceKind kind, ForwardContext context) =>
        (_query, _servers, _kind, _context, _begun) = (query, servers, kind, context, context.Time.GetTimestamp());

    private TimeSpan Age => _context.Time.GetElapsedTime(_begun);

    /// <param name="query">What to ask.</param>
    /// <param name="servers">At least one, in the order to ask them.</param>
    /// <param name="kind">How the winner is chosen.</param>
    /// <param name="context">The sockets, the clock and the timeouts.</param>
    /// <param name="timeout">When to give up.</param>
    /// <param name="stop">Ends it at once, without an answer.</param>
    /// <returns>An answer and its server; without a server: an error, or null if no server replied.</returns>
    public static async Task<(ForwardedAnswer? Answer, Upstream? Server)> RunAsync(UpstreamQuery query, IReadOnlyList<Upstream> servers,
        RaceKind kind, ForwardContext context, TimeSpan timeout, CancellationToken stop)
    {
        var race = new ServerRace(query, servers, kind, context);
        ServerRunner? winner = null;
        try
        {
            winner = await race.RunAsync(timeout, stop);
            return (winner?.Dialogue.Conclusion ?? (stop.IsCancellationRequested ? null : race.Failure()), winner?.Server);
        }
        finally
        {
            race.Finish(winner, stop.IsCancellationRequested);
        }
    }

    private async Task<ServerRunner?> RunAsync(TimeSpan timeout, CancellationToken stop)
    {
        using var timer = _context.Time.CreateTimer(_ => _events.Writer.TryWrite(default), null, Timeout.InfiniteTimeSpan,
            Timeout.InfiniteTimeSpan);
        await using var stopping = stop.UnsafeRegister(race => ((ServerRace)race!)._events.Writer.TryWrite(default), this);
        while (!stop.IsCancellationRequested)
        {
            var answered = _runners.Find(runner => runner.Dialogue.Conclusion is not null);
            if (answered is not null && (TimeLeft(answered) <= TimeSpan.Zero || Age >= timeout))
                return answered;
            if (Age >= timeout)
                break;
            while (answered is null && _runners.Count < _servers.Count && TimeLeft(null) <= TimeSpan.Zero)
                OpenNext();
            if (_runners.TrueForAll(runner => runner.Dialogue.IsUseless) && !TryAgain())
                break;
            if (Age >= _repeatAt)
                Repeat();

            var wakeAt = Min(_repeatAt, timeout);
            if (answered is not null || _runners.Count < _servers.Count)
                wakeAt = Min(wakeAt, Age + TimeLeft(answered));
            if (await NextEventAsync(timer, wakeAt) is { Runner: { } replier } reply)
                replier.OnReply(reply.Form, reply.Reply);
        }

        return null;
    }

    private ValueTask<Event> NextEventAsync(ITimer timer, TimeSpan wakeAt)
    {
        // Timers count whole milliseconds.
        timer.Change(TimeSpan.FromMilliseconds(Math.Max(1, Math.Ceiling((wakeAt - Age).TotalMilliseconds))), Timeout.InfiniteTimeSpan);
        // The clock may have passed the time while the timer was being set.
        return Age >= wakeAt ? new(default(Event)) : _events.Reader.ReadAsync();
    }

    /// <summary>How much longer earlier servers are waited for.</summary>
    /// <param name="answered">Before this runner's answer is used; null: before the next server is asked.</param>
    private TimeSpan TimeLeft(ServerRunner? answered)
    {
        var left = TimeSpan.Zero;
        foreach (var runner in _runners.TakeWhile(runner => runner != answered).Where(runner => !runner.Dialogue.IsUseless))
        {
            if (TimeLeftFor(runner, answered?.Dialogue.Conclusion) is var its && its > left)
                left = its;
        }

        return left;
    }

    private TimeSpan TimeLeftFor(ServerRunner runner, ForwardedAnswer? later)
    {
        var server = runner.Server;
        // It has answered, and is asked again only to be sure.
        if (runner.Dialogue.IsDoubtful && (later is null || _kind == RaceKind.Ordered))
            return later is null ? _context.Options.UpstreamTry : _context.PreferredTimeout - runner.Age;
        if (_kind != RaceKind.Ordered)
            return later is null && !IsFailing(runner) ? server.Wait - runner.Age : TimeSpan.Zero;
        if (server.IsLooping)
            return TimeSpan.Zero;
        // A name that the fallback does not know may be an internal one.
        var isAbsent = later is { Rcode: Rcode.NxDomain };
        var timeout = (server.Losses.IsLossy, runner.Timeouts) switch
        {
            (false, TimeoutPattern.None) => _context.PreferredTimeout,
            (true, _) when isAbsent && server.Losses.IsLosingAll => server.Wait * 3,
            _ when isAbsent => _context.SilenceTimeout,
            (false, TimeoutPattern.OtherDomains) => _context.Options.UpstreamTry,
            _ => TimeSpan.Zero,
        };
        var left = Min(timeout - runner.Age, isAbsent ? server.UntilAbandoned : server.UntilDown);
        return isAbsent && server.AnswersSomeNames && server.Wait - runner.Age is var min && min > left ? min : left;
    }

    private static bool IsFailing(ServerRunner runner) =>
        runner.Server.IsDown || runner.Server.Losses.IsLossy || runner.Timeouts != TimeoutPattern.None;

    /// <summary>All servers have failed. False: they are not asked again.</summary>
    private bool TryAgain()
    {
        var again = false;
        foreach (var runner in _runners)
        {
            again |= runner.Dialogue.TryAgain();
            runner.Ask();
        }

        return again || (Failure() is null && Age < RefusalTimeout && _servers.Any(server => !server.IsDown));
    }

    private void Repeat()
    {
        _wait = Min(_wait * 2, _context.Options.UpstreamTry);
        _repeatAt = Age + _wait;
        foreach (var runner in _runners.Where(runner => runner.Dialogue.Conclusion is null))
            runner.OnSilence();
    }

    private void OpenNext()
    {
        var server = _servers[_runners.Count];
        var runner = new ServerRunner(_query, server, _kind == RaceKind.Probe, _context,
            (from, form, reply) => _events.Writer.TryWrite(new(from, form, reply)), _end.Token);
        _runners.Add(runner);
        _wait = server.Wait;
        _repeatAt = Age + _wait;
        runner.Ask();
    }

    private ForwardedAnswer? Failure() => _runners.Select(runner => runner.Dialogue.Failure).FirstOrDefault(failure => failure is not null);

    /// <summary>A server that was overtaken may be slow and not silent, so it is judged only after it has had its time.</summary>
    private void Finish(ServerRunner? winner, bool isStopped)
    {
        var found = winner?.Dialogue.Conclusion?.Rcode == Rcode.NoError;
        var linger = isStopped ? TimeSpan.Zero : _runners.Select(runner => runner.Linger).DefaultIfEmpty().Max();
        if (linger <= TimeSpan.Zero)
        {
            End(found, isStopped);
            return;
        }

        Supervisor.Begin("dns questions", "", async () =>
        {
            await Task.Delay(linger, _context.Time);
            End(found, isStopped: false);
        });
    }

    private void End(bool found, bool isStopped)
    {
        _end.Cancel();
        foreach (var runner in _runners)
        {
            if (!isStopped)
                runner.Report(found);
            runner.Dispose();
        }

        _end.Dispose();
    }

    private static TimeSpan Min(TimeSpan a, TimeSpan b) => a < b ? a : b;
}
