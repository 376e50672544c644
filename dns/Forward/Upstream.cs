using System.Net;

namespace OverlayNet.Dns.Forward;

/// <summary>
/// What is known about one server: what it supports, how fast it is, and its health. A timeout for one name only makes it a suspect,
/// which <see cref="UpstreamProbes"/> then checks. It is down if it answers neither probes nor queries.
/// </summary>
internal sealed class Upstream
{
    private const int RejectionsToReport = 3;
    private static readonly TimeSpan MinWait = TimeSpan.FromMilliseconds(100), InitialWait = TimeSpan.FromMilliseconds(400);
    private static readonly TimeSpan PartialMemory = TimeSpan.FromMinutes(10);

    private readonly ForwardContext _context;
    private readonly Lock _lock = new();
    private long? _heardAt;
    private long? _suspectedAt;
    private long? _answeredWhileDownAt;
    private TimeSpan _slowAnswer;
    private double? _smoothed;
    private double _deviation;
    private int _rejections;
    private long _queries;
    private long _failed;

    /// <param name="stop">Ends its probes.</param>
    public Upstream(IPEndPoint endpoint, ForwardContext context, CancellationToken stop)
    {
        (Endpoint, _context) = (endpoint, context);
        Abilities = new ServerAbilities(context.Time) { NeedsMixedCase = context.Options.NeedsRandomCase(endpoint.Address) };
        Losses = new LossHistory(context.Time);
        Timeouts = new TimeoutHistory(context.Time);
        Probes = new UpstreamProbes(this, context, stop);
    }

    public IPEndPoint Endpoint { get; }

    public ServerAbilities Abilities { get; }

    public LossHistory Losses { get; }

    public TimeoutHistory Timeouts { get; }

    public UpstreamProbes Probes { get; }

    /// <summary>The last query that it answered, and the last that was meant for it. Some servers drop the standard probes.</summary>
    public UpstreamQuery? LastAnswered { get; private set; }

    /// <inheritdoc cref="LastAnswered"/>
    public UpstreamQuery? LastWanted { get; set; }

    /// <summary>It has not answered since a query timed out.</summary>
    public bool IsSuspect => UntilDown != TimeSpan.MaxValue;

    public bool IsDown => UntilDown <= TimeSpan.Zero;

    /// <summary>It sends its queries to us.</summary>
    public bool IsLooping => Probes.FoundLoop;

    /// <summary>What operators are told.</summary>
    public bool IsReportedDown => IsDown && !Probes.IsUntested;

    public bool IsUp => !IsDown && !IsLooping;

    /// <summary>It answers clients' queries and probes only with errors.</summary>
    public bool IsRejecting => HasStoppedResolving
        || (Volatile.Read(ref _rejections) >= RejectionsToReport && Probes.WasRejected
            && (LastAnswered is null || !Probes.AlwaysRefusedRoot));

    /// <summary>It now rejects even the last query that it resolved, so it is not merely a server for a few zones.</summary>
    public bool HasStoppedResolving => HasRejected && Probes is { WasRejected: true, WasKnownNameRejected: true };

    public long Queries => Interlocked.Read(ref _queries);

    public long Failed => Interlocked.Read(ref _failed);

    /// <summary>How much longer it may stay silent; <see cref="TimeSpan.MaxValue"/> if it is not a suspect.</summary>
    public TimeSpan UntilDown => UntilSilentFor(_context.SilenceTimeout);

    /// <summary>
    /// How much longer it may turn out to have only become slow. Until then, another server's NXDOMAIN waits.
    /// </summary>
    public TimeSpan UntilAbandoned => UntilSilentFor(_context.PreferredTimeout);

    /// <summary>
    /// It has recently answered a client's query while it counted as down. A server without its uplink answers only for its own zones.
    /// </summary>
    public bool AnswersSomeNames
    {
        get
        {
            lock (_lock)
                return _answeredWhileDownAt is { } at && _context.Time.GetElapsedTime(at) < PartialMemory;
        }
    }

    /// <summary>The time after which a query is repeated (RFC 6298 §2, in milliseconds).</summary>
    public TimeSpan Wait
    {
        get
        {
            lock (_lock)
            {
                var wait = _smoothed is { } smoothed ? TimeSpan.FromMilliseconds(smoothed + 4 * _deviation) : InitialWait;
                return wait < MinWait ? MinWait : wait > _context.Options.UpstreamTry ? _context.Options.UpstreamTry : wait;
            }
        }
    }

    /// <returns>Null: it has never answered.</returns>
    public long? HeardAt
    {
        get
        {
            lock (_lock)
                return _heardAt;
        }
    }

    /// <summary>Its last answer to a client's query was an error.</summary>
    public bool HasRejected => Volatile.Read(ref _rejections) > 0;

    public void Asked() => Interlocked.Increment(ref _queries);

    public void Unanswered() => Interlocked.Increment(ref _failed);

    /// <summary>Records a reply of any kind.</summary>
    /// <param name="roundTrip">Null if the datagram was sent more than once, or the reply came over TCP.</param>
    public void Heard(TimeSpan? roundTrip, bool isProbe)
    {
        lock (_lock)
        {
            if (IsDown)
            {
                Losses.Clear();
                _answeredWhileDownAt = isProbe ? _answeredWhileDownAt : _context.Time.GetTimestamp();
            }

            // The first reply of all, or after a timeout, shows how long even a simple query may take.
            if (roundTrip is { } slow && slow < _context.PreferredTimeout && (_heardAt is null || _suspectedAt is not null))
                _slowAnswer = slow;
            (_heardAt, _suspectedAt) = (_context.Time.GetTimestamp(), null);
            if (roundTrip is not { TotalMilliseconds: var sample })
                return;
            _deviation = _smoothed is { } smoothed ? 0.75 * _deviation + 0.25 * Math.Abs(smoothed - sample) : sample / 2;
            _smoothed = 0.875 * (_smoothed ?? sample) + 0.125 * sample;
        }
    }

    /// <summary>Starts probes, unless the server has answered anything since that time.</summary>
    public void Suspect(long since)
    {
        lock (_lock)
        {
            if (_heardAt > since || _suspectedAt is not null)
                return;
            _suspectedAt = _context.Time.GetTimestamp();
        }

        Probes.Start();
    }

    /// <summary>Records that it answered a client's query with records, or said that there are none.</summary>
    public void Answered(UpstreamQuery query)
    {
        LastAnswered = query;
        Volatile.Write(ref _rejections, 0);
        Probes.WasKnownNameRejected = false;
    }

    /// <summary>Records that it answered a client's query with an error.</summary>
    public void Rejected()
    {
        // Ever more rarely: the errors may all be for one domain.
        if (int.IsPow2(Interlocked.Increment(ref _rejections) + 1))
            Probes.CheckRejection();
    }

    private TimeSpan UntilSilentFor(TimeSpan min)
    {
        lock (_lock)
        {
            var timeout = _slowAnswer * 2 > min ? _slowAnswer * 2 : min;
            return _suspectedAt is { } since ? timeout - _context.Time.GetElapsedTime(since) : TimeSpan.MaxValue;
        }
    }
}
