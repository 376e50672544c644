using OverlayNet.Contracts;

namespace OverlayNet.Tools.Diagnosis.Readings;

/// <summary>A finding, and what undoes it where that is safe.</summary>
/// <param name="Fix">Does it; null: only a person may.</param>
internal sealed record Diagnosed(Finding Finding, Action? Fix = null)
{
    public Diagnosed AsWarning() => WarningIf(true);

    public Diagnosed WarningIf(bool condition) => this with { Finding = Finding.WarningIf(condition) };

    public Diagnosed Concerning(params IEnumerable<string> subjects) => this with { Finding = Finding.Concerning(subjects) };
}

internal static class DoctorCheckExtensions
{
    public static Diagnosed Diagnose(this DoctorCheck check, string @object, string message, string? evidence, string remedy,
        Action? fix = null) => new(check.Found(@object, message, evidence, remedy), fix);
}
