using System.Diagnostics;
using System.Globalization;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using OverlayNet.Contracts;
using OverlayNet.Daemon.StateFiles;

namespace OverlayNet.Daemon.Diagnosis;

/// <summary>Whether the daemon's disk and clock are fit for a member of a cluster. Asked in the daemon itself: only there both are as it
/// has them.</summary>
internal static class DiskAndClock
{
    /// <summary>A healthy disk takes milliseconds; etcd loses its leader at about this.</summary>
    private static readonly TimeSpan Slow = TimeSpan.FromSeconds(1);

    /// <summary>Writes a byte and waits until the disk has it, as each change of the registry does.</summary>
    /// <param name="state">The daemon's state directory.</param>
    public static IEnumerable<Finding> Disk(string state, bool isManager)
    {
        var watch = Stopwatch.StartNew();
        return StateDisk.Problem(state, flush: true) is { } problem
            ? [DoctorChecks.StateDisk.Found(state, problem, null, StateDisk.Remedy(state))]
            : Judge(state, watch.Elapsed, isManager);
    }

    /// <summary>A row of <c>status</c> while the disk takes no writes.</summary>
    public static IEnumerable<PartStatus> Part(string state) => StateDisk.Problem(state) is { } problem
        ? [new PartStatus { Name = "disk", Ok = false, LastError = $"{problem}; {StateDisk.Remedy(state)}" }]
        : [];

    public static IEnumerable<Finding> Judge(string state, TimeSpan took, bool isManager) => took < Slow ? [] :
    [
        DoctorChecks.StateSlowDisk.Found(state,
            string.Create(CultureInfo.InvariantCulture,
                $"the disk is slow: writing a few bytes (fsync) took {took.TotalSeconds:0.0} s" +
                $"{(isManager ? ", which delays every change to the cluster" : "")}"),
            null, $"look for other processes that write to this disk (iostat -x 1, iotop), or move {state} to a faster disk")
                .WarningIf(!isManager),
    ];

    /// <summary>A certificate that begins in the future: whoever made it had a later clock.</summary>
    public static IEnumerable<Finding> Clock(string state, DateTimeOffset now)
    {
        var path = Path.Combine(state, "identity", "node.pem");
        DateTimeOffset begin;
        try
        {
            using var certificate = X509Certificate2.CreateFromPem(File.ReadAllText(path));
            begin = certificate.NotBefore;
        }
        catch (Exception e) when (e is IOException or CryptographicException or UnauthorizedAccessException)
        {
            yield break;
        }
        if (begin <= now)
            yield break;
        yield return DoctorChecks.ClockCertificate.Found(path,
            string.Create(CultureInfo.InvariantCulture,
                $"this host's clock is behind: the node certificate is not valid until {begin.UtcDateTime:yyyy-MM-dd HH:mm}Z " +
                $"but the clock says {now.UtcDateTime:yyyy-MM-dd HH:mm}Z, so TLS connections with other nodes fail"),
            null, "set the clock, and start time synchronisation (chrony, systemd-timesyncd)");
    }
}
