using OverlayNet.Contracts;

namespace OverlayNet.Simulation.Histories;

/// <summary>What the operator has done and been told in a history, against which the <see cref="Invariants"/> are checked.</summary>
internal sealed class Ledger
{
    /// <summary>The names of acknowledged networks, services and floating VIPs, by their keys, until a fault destroys every copy.</summary>
    public Dictionary<string, string> Writes { get; } = [];

    /// <summary>The ids of the objects that the operator has tried to remove.</summary>
    public HashSet<string> Removed { get; } = [];

    /// <summary>The keys in the saved copies that <c>status</c> has named.</summary>
    public HashSet<string> Saved { get; } = [];

    /// <summary>Rotated worker tokens and the ids of revoked catalog tokens, of whose return the operator has not been warned.</summary>
    public HashSet<string> Revoked { get; } = [];

    /// <summary>
    /// The keys of objects that were made, and the worker tokens that were rotated, since the operator's last choice and the last loss
    /// of data. The daemon must not decide against them, whatever it says.
    /// </summary>
    public HashSet<string> Undecided { get; } = [];

    /// <summary>The last generation whose copies a restore or the choice of a history has discarded.</summary>
    public long ChosenUpTo { get; set; }

    /// <summary>How many such commands are running.</summary>
    public int Choosing { get; set; }

    /// <summary>
    /// A rollback, or a command that was given against the facts, may have made two registries. They cannot fence each other until they
    /// have been in contact for a while.
    /// </summary>
    public TimeSpan? SplitAt { get; set; }

    /// <summary>Containers whose address a registry may have forgotten, by name.</summary>
    public HashSet<string> Forgettable { get; } = [];

    /// <summary>The commands that were taken from <c>status</c>.</summary>
    public List<string> Repairs { get; } = [];

    /// <summary>How often the operator has chosen, or a fault has lost data.</summary>
    public int Decisions { get; private set; }

    /// <summary>Whatever was written before may be lost from now on.</summary>
    public void Decide()
    {
        Decisions++;
        Undecided.Clear();
    }

    /// <summary>Records an object when its creation is acknowledged. A decision in the meantime may have been against it.</summary>
    public async Task WriteAsync(string name, Func<Task<string>> create)
    {
        var before = Decisions;
        var key = await create();
        Writes[key] = name;
        if (before == Decisions)
            Undecided.Add(key);
    }

    /// <summary>Takes what a command or <c>status</c> has printed.</summary>
    public void Read(IEnumerable<string> lines)
    {
        if (lines.Any(line => line.Contains("revoked since work again", StringComparison.Ordinal)
            || line.Contains("revocations included", StringComparison.Ordinal)
            || line.Contains("rotations of tokens", StringComparison.Ordinal)))
            Revoked.Clear();
    }

    public void Read(StepsReport report) => Read(report.Steps.Concat(report.Changes ?? []));
}
