namespace OverlayNet.Daemon.Apply;

/// <summary>
/// Which networks a periodic resync looks at. Few networks are all compared each time; many take turns, so that each has its turn
/// within <see cref="Turns"/> intervals, and sooner after a change. Turns are left out while resyncs would take more than a twentieth of a
/// core.
/// </summary>
internal sealed class ResyncRounds(TimeProvider time)
{
    /// <summary>45 s at the usual interval.</summary>
    public const int Turns = 15;
    private const int MinSlice = 4, RestPerWork = 20;
    private readonly Queue<string> _waiting = [];
    private (long Since, TimeSpan Length) _rest;
    private long _revision;
    private int _size, _turn;

    // The plans have changed since this round began, or between the beginnings of the last round and this one.
    private bool _hasChanged = true, _followsChange;

    /// <param name="networks">Names of all that the node has.</param>
    /// <returns>Those to compare now and, if they are the last of a round, the revision at which it began. Null: it is too early.</returns>
    public (IReadOnlyList<string> Networks, long? Completes)? Next(IEnumerable<string> networks, long revision)
    {
        if (time.GetElapsedTime(_rest.Since) < _rest.Length)
            return null;
        if (_waiting.Count == 0)
        {
            foreach (var network in networks)
                _waiting.Enqueue(network);
            (_revision, _size, _turn) = (revision, _waiting.Count, 0);
            (_followsChange, _hasChanged) = (_hasChanged, false);
        }
        var due = Math.Max(_size <= MinSlice || _followsChange || _hasChanged ? MinSlice : 0,
            _waiting.Count - (_size * (Turns - ++_turn) / Turns));
        var turn = new List<string>();
        while (turn.Count < due && _waiting.TryDequeue(out var network))
            turn.Add(network);
        return (turn, _waiting.Count == 0 ? _revision : null);
    }

    /// <summary>The plans have changed, so what is left of this round, and the next one, take at least four networks at a time.</summary>
    public void NoteChange() => _hasChanged = true;

    /// <summary>Tells the processor time that a turn has taken.</summary>
    public void Spent(TimeSpan work) => _rest = (time.GetTimestamp(), work * (RestPerWork - 1));

    /// <summary>Everything was compared at once: the next turn begins a round.</summary>
    public void Restart() => _waiting.Clear();
}
