namespace OverlayNet.Dns.Forward;

/// <summary>What a server's recent timeouts say about another query.</summary>
internal enum TimeoutPattern
{
    None,

    /// <summary>Several names have timed out since the server's last answer. They may only be blocked.</summary>
    OtherDomains,

    /// <summary>Several names with the query's parent domain and type have timed out since the last answer for one.</summary>
    SameDomain,
}

/// <summary>
/// The queries that a running server never answered, although they were repeated and another server found the name. Unlike a loss, the
/// cause is usually the query: a DNS firewall drops the domain, a forward zone is broken, or the server ignores AAAA queries.
/// </summary>
internal sealed class TimeoutHistory(TimeProvider time)
{
    private const int MinNames = 3, MaxNames = 64;
    private static readonly TimeSpan Memory = TimeSpan.FromSeconds(30);

    private readonly Lock _lock = new();

    // Oldest first.
    private readonly List<(UpstreamQuery Query, long At, long Answers)> _timeouts = [];
    private long _answers;

    public TimeoutPattern PatternFor(UpstreamQuery query)
    {
        lock (_lock)
        {
            while (_timeouts.Count > 0 && time.GetElapsedTime(_timeouts[0].At) >= Memory)
                _timeouts.RemoveAt(0);
            return _timeouts.Count < MinNames ? TimeoutPattern.None
                : _timeouts.Count(one => AreSiblings(one.Query, query)) >= MinNames ? TimeoutPattern.SameDomain
                : _timeouts[^MinNames].Answers == _answers ? TimeoutPattern.OtherDomains
                : TimeoutPattern.None;
        }
    }

    public void TimedOut(UpstreamQuery query)
    {
        lock (_lock)
        {
            _timeouts.RemoveAll(one => one.Query.Type == query.Type && one.Query.Name.AsSpan().SequenceEqual(query.Name));
            if (_timeouts.Count == MaxNames)
                _timeouts.RemoveAt(0);
            _timeouts.Add((query, time.GetTimestamp(), _answers));
        }
    }

    public void Answered(UpstreamQuery query)
    {
        lock (_lock)
        {
            _answers++;
            for (var i = _timeouts.Count - 1; i >= 0; i--)
            {
                if (AreSiblings(_timeouts[i].Query, query))
                    _timeouts.RemoveAt(i);
            }
        }
    }

    private static bool AreSiblings(UpstreamQuery a, UpstreamQuery b) =>
        a.Type == b.Type && a.Name.AsSpan(a.Name[0] + 1).SequenceEqual(b.Name.AsSpan(b.Name[0] + 1));
}
