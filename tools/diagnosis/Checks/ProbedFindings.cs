using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Checks;

internal static class ProbedFindings
{
    /// <summary>The verdict gives the evidence, and what the finding concerns.</summary>
    public static Diagnosed Diagnose(this DoctorCheck check, ProbeVerdict verdict, string @object, string message, string remedy) =>
        check.Diagnose(@object, message, verdict.Evidence, remedy).Concerning(verdict.About);
}
