namespace OverlayNet.Contracts;

/// <summary>The durations that one option accepts. Its help and its errors are made from this, so they agree with the parser.</summary>
/// <param name="min">With a unit, or 0.</param>
/// <param name="max">With a unit.</param>
public sealed class DurationRange(string min, string max)
{
    public TimeSpan Min { get; } = Durations.Parse(min, Durations.Second)!.Value;

    public TimeSpan Max { get; } = Durations.Parse(max, null)!.Value;

    /// <summary>The unit of a number without one: a second or a millisecond. Null: a unit is required.</summary>
    public TimeSpan? BareUnit { get; init; } = Durations.Second;

    /// <summary>The value is stored in whole seconds. A fraction is rounded up, so that it never becomes 0.</summary>
    public bool WholeSeconds { get; init; }

    /// <summary>0 is accepted although it is below <see cref="Min"/>.</summary>
    public bool AllowsZero { get; init; }

    /// <summary>The range, the unit of a bare number and the rounding, for help texts.</summary>
    public string Help => $"{this}; {Bare}{(WholeSeconds ? "; rounded up to whole seconds" : "")}";

    /// <summary>What to do about a value that was refused.</summary>
    public string Remedy => $"give a duration from {this}; the units are ms, s, m, h and d, and {Bare}";

    private string Bare => BareUnit is null
        ? "a unit is required"
        : $"a number without a unit is {(BareUnit == Durations.Second ? "seconds" : "milliseconds")}";

    /// <returns>Null: malformed or out of range.</returns>
    public TimeSpan? Parse(string? text)
    {
        if (Durations.Parse(text, BareUnit) is not { Ticks: >= 0 } value)
            return null;
        if (WholeSeconds)
            value = TimeSpan.FromSeconds((value.Ticks + TimeSpan.TicksPerSecond - 1) / TimeSpan.TicksPerSecond);
        return (value >= Min && value <= Max) || (AllowsZero && value == TimeSpan.Zero) ? value : null;
    }

    public override string ToString() => $"{Durations.Format(Min)} to {Durations.Format(Max)}{(AllowsZero ? ", or 0" : "")}";
}
