namespace OverlayNet.Vip.Ingress;

/// <summary>A program that listened on a port of the host before a service published it.</summary>
/// <param name="Command">The name of its process; empty: that cannot be seen.</param>
public sealed record FirstHolder(byte Protocol, ushort Port, string Command);

/// <summary>
/// Remembers who had a published port first, so that it gets the port back after its own restart or the host's. One that stays away has
/// given the port up. Not thread-safe.
/// </summary>
/// <param name="save">Called when the list changes.</param>
public sealed class FirstHolders(IEnumerable<FirstHolder> saved, Action<List<FirstHolder>> save, TimeProvider time)
{
    public static readonly TimeSpan MaxAbsence = TimeSpan.FromHours(1);

    private readonly Dictionary<FirstHolder, long> _lastSeen = saved.Distinct().ToDictionary(holder => holder, _ => time.GetTimestamp());

    internal bool Contains(FirstHolder holder) => _lastSeen.ContainsKey(holder);

    internal void Seen(FirstHolder holder)
    {
        var isNew = !Contains(holder);
        _lastSeen[holder] = time.GetTimestamp();
        if (isNew)
            save([.. _lastSeen.Keys]);
    }

    internal void RemoveAbsent()
    {
        var absent = _lastSeen.Keys.Where(holder => time.GetElapsedTime(_lastSeen[holder]) > MaxAbsence).ToList();
        absent.ForEach(holder => _lastSeen.Remove(holder));
        if (absent.Count > 0)
            save([.. _lastSeen.Keys]);
    }
}
