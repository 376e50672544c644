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

    public bool Is(DoctorCheck check) => Check == check.Id;

    public Finding Concerning(params IEnumerable<string> subjects) =>
        this with { About = subjects.ToList() is [_, ..] all ? all : null };

    public Finding AsWarning() => this with { Severity = Contracts.Severity.Warning };

    public Finding WarningIf(bool condition) => condition ? AsWarning() : this;
}
