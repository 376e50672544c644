using System.Net;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Balancers.Ipvs;

/// <summary>
/// Since when each real server of one director gets no new connections, and which were cut off at their deadline. The
/// kernel does not keep it, so a process that adopts another's table grants a whole deadline again.
/// </summary>
internal sealed class DrainClock
{
    private readonly Dictionary<(IpvsServiceKey, IPAddress), (DateTimeOffset Since, bool Cut)> _drains = [];
    private readonly HashSet<(IpvsServiceKey, IPAddress)> _running = [];

    internal DrainClock()
    {
    }

    private DrainClock(DrainClock other) => _drains = new(other._drains);

    /// <summary>Services with a real server that is being drained.</summary>
    internal IEnumerable<IpvsServiceKey> Services => _drains.Keys.Select(key => key.Item1);

    /// <summary>A dry run works on a copy, so that it neither starts nor ends a drain.</summary>
    internal DrainClock Copy() => new(this);

    /// <summary>The end of a drain that runs now, or starts now.</summary>
    internal DateTimeOffset Deadline(IpvsServiceKey service, IPAddress server, TimeSpan length, DateTimeOffset now)
    {
        _running.Add((service, server));
        if (!_drains.TryGetValue((service, server), out var drain))
            _drains[(service, server)] = drain = (now, false);
        return drain.Since + length;
    }

    /// <summary>What was left at the deadline has been ended.</summary>
    internal void Cut(IpvsServiceKey service, IPAddress server) =>
        _drains[(service, server)] = _drains[(service, server)] with { Cut = true };

    internal bool IsCut(IpvsServiceKey service, IPAddress server) => _drains.TryGetValue((service, server), out var drain) && drain.Cut;

    /// <summary>Forgets every drain that nobody asked about since the last call: it is over, or was called off.</summary>
    internal void Settle()
    {
        foreach (var key in _drains.Keys.Where(key => !_running.Contains(key)).ToList())
            _drains.Remove(key);
        _running.Clear();
    }
}
