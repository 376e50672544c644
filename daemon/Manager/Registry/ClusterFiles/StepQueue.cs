using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// The steps that have yet to succeed. One that wants another object's port, name or address waits until that object changes, so a
/// chain of such steps takes one round instead of one for each. Other refused steps are tried again in the next round.
/// </summary>
internal sealed class StepQueue(List<ObjectStep> steps)
{
    private const string NoHolder = "";
    private readonly Queue<ObjectStep> _ready = new(steps);
    private readonly Dictionary<string, List<(ObjectStep Step, ErrorBody Error)>> _refused = [];

    /// <summary>In the order of the request, with removals last.</summary>
    public List<(ObjectStep Step, ErrorBody Error)> Refused =>
        [.. _refused.Values.SelectMany(same => same).OrderBy(refusal => refusal.Step.Object ?? int.MaxValue)];

    /// <returns>Null: the round is over.</returns>
    public ObjectStep? Next() => _ready.TryDequeue(out var step) ? step : null;

    /// <param name="holder">See <see cref="RegistryException.Holder"/>.</param>
    public void Defer(ObjectStep step, ErrorBody error, string? holder)
    {
        if (!_refused.TryGetValue(holder ?? NoHolder, out var waiting))
            _refused[holder ?? NoHolder] = waiting = [];
        waiting.Add((step, error));
    }

    /// <summary>The object with this key has changed.</summary>
    public void Wake(string holder)
    {
        if (_refused.Remove(holder, out var waiting))
            waiting.ForEach(refusal => _ready.Enqueue(refusal.Step));
    }

    public void StartRound() => Wake(NoHolder);
}
