namespace OverlayNet.Daemon.Hosting;

/// <summary>Lets the same message through once a minute, so that a node that is locked out for days does not fill the logs.</summary>
internal sealed class RepeatFilter(TimeProvider time)
{
    private const int MaxPerMinute = 1000;

    private readonly Lock _gate = new();
    private readonly HashSet<string> _seen = [];
    private long _since = time.GetTimestamp();

    public bool IsNew(string message)
    {
        lock (_gate)
        {
            if (time.GetElapsedTime(_since) >= TimeSpan.FromMinutes(1))
            {
                _seen.Clear();
                _since = time.GetTimestamp();
            }
            return _seen.Count < MaxPerMinute && _seen.Add(message);
        }
    }
}
