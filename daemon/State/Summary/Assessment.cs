using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>What a rule finds about one object: a <see cref="HealthRecord"/> without id and start time.</summary>
internal sealed record Assessment(HealthState State, string Reason, string? Check = null, bool IsIdle = false, string? LastBackend = null)
{
    private const int MaxNames = 3;

    public long? TooFewSinceUnixMs { get; init; }

    public static Assessment Pending { get; } = Unknown("no manager has assessed it yet");

    public static Assessment Ok(string reason) => new(HealthState.Ok, reason);

    public static Assessment Idle(string reason) => new(HealthState.Ok, reason, IsIdle: true);

    public static Assessment Unknown(string reason, DoctorCheck? check = null) => new(HealthState.Unknown, reason, check?.Id);

    public static Assessment Degraded(string reason, DoctorCheck check) => new(HealthState.Degraded, reason, check.Id);

    public static Assessment Down(string reason, DoctorCheck check) => new(HealthState.Down, reason, check.Id);

    public static Assessment Unchanged(HealthRecord record) => new(record.State, record.Reason, record.Check, record.Idle);

    /// <summary>A few names for a reason, in an order that is the same on every manager.</summary>
    public static string List(IEnumerable<string> names)
    {
        var sorted = names.Order(StringComparer.Ordinal).ToList();
        return string.Join(", ", sorted.Take(MaxNames)) + (sorted.Count > MaxNames ? $" and {sorted.Count - MaxNames} more" : "");
    }

    /// <summary>The start time stays as long as the state does, even if the reason changes.</summary>
    public HealthRecord ToRecord(string id, HealthRecord? before, long nowUnixMs) => new()
    {
        Id = id,
        State = State,
        Idle = IsIdle,
        Reason = Reason,
        Check = Check,
        LastBackend = LastBackend,
        TooFewSinceUnixMs = TooFewSinceUnixMs,
        SinceUnixMs = before?.State == State && before.Idle == IsIdle ? before.SinceUnixMs : nowUnixMs,
    };
}
