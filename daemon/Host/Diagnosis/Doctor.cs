using OverlayNet.Contracts;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Diagnosis;

/// <summary>
/// What only the daemon itself can say of this node: whether its kernel is what it wants, and what it could not do. Changes
/// nothing. All that can be seen from outside is checked by <c>overlaynet doctor</c>, which works without a daemon too.
/// </summary>
internal static class Doctor
{
    public static DoctorReport Examine(string node, params (string Name, Func<IEnumerable<Finding>> Check)[] checks)
    {
        var findings = new List<Finding>();
        foreach (var (name, check) in checks)
        {
            try
            {
                findings.AddRange(check());
            }
            catch (Exception e) when (e is IOException or InvalidDataException)
            {
                findings.Add(new Finding
                {
                    Severity = Severity.Error,
                    Check = name,
                    Object = node,
                    Message = $"this check could not run: {e.Reason()}",
                });
            }
        }
        return new DoctorReport { Node = node, Checked = [.. checks.Select(check => check.Name)], Findings = findings };
    }
}
