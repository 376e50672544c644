using OverlayNet.Daemon.StateFiles;

namespace OverlayNet.Daemon.Managers;

/// <summary>The steps of a command that replaces the registry, for its answer and for the event log.</summary>
internal sealed class StepLog(EventLog events, string command, string node)
{
    private readonly List<string> _steps = [];

    public IReadOnlyList<string> All => _steps;

    public void Add(string step)
    {
        _steps.Add(step);
        events.Append("registry", command, node, step);
    }
}
