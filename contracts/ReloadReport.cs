namespace OverlayNet.Contracts;

/// <summary>The keys of the settings that a reload found changed. Values are left out, because some are secret.</summary>
/// <param name="NeedsRestart">These keep their old values. Every reload lists them, until the daemon is restarted.</param>
/// <param name="NoEffect">These are read only by init and join.</param>
public sealed record ReloadReport(IReadOnlyList<string> Applied, IReadOnlyList<string> NeedsRestart, IReadOnlyList<string> NoEffect)
{
    public IEnumerable<string> Describe() => new (string Label, IReadOnlyList<string> Keys)[]
    {
        ("applied", Applied), ("needs a restart", NeedsRestart), ("no effect after init or join", NoEffect),
    }.Where(group => group.Keys.Count > 0).Select(group => $"{group.Label}: {string.Join(", ", group.Keys)}")
        .DefaultIfEmpty("no setting changed");
}
