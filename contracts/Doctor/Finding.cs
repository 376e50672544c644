namespace OverlayNet.Contracts;

/// <summary>One finding of the doctor.</summary>
public sealed record Finding
{
    /// <summary>error, warning or info.</summary>
    public required string Severity { get; init; }

    /// <summary>A stable word, such as <c>fdb.missing</c>.</summary>
    public required string Check { get; init; }
    public required string Object { get; init; }
    public required string Message { get; init; }
    public string? Evidence { get; init; }
    public string? Remedy { get; init; }

    /// <summary>The <see cref="Subjects"/> by which it is related to other findings, such as <c>node/node2</c>; null: none.</summary>
    public IReadOnlyList<string>? About { get; init; }

    /// <summary>The finding of the same report that names the fault behind this one; null: this one names a fault.</summary>
    public FindingReference? Cause { get; init; }

    /// <summary>With <c>--all-nodes</c>, the node that found it.</summary>
    public string? FoundOn { get; init; }

    public FindingReference ToReference() => new(Check, Object, FoundOn);

    public bool Is(DoctorCheck check) => Check == check.Id;

    /// <summary>Adds subjects.</summary>
    public Finding Concerning(params IEnumerable<string> subjects) =>
        this with { About = (About ?? []).Union(subjects).ToList() is [_, ..] all ? all : null };

    public Finding AsWarning() => this with { Severity = Contracts.Severity.Warning };

    public Finding WarningIf(bool condition) => condition ? AsWarning() : this;
}

/// <summary>Identifies a finding within its report.</summary>
public sealed record FindingReference(string Check, string Object, string? FoundOn = null);
