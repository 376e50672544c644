using System.Globalization;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>What is on disk: the snapshot a restart needs, the certificate, room to write.</summary>
internal static class StateChecks
{
    private const long NoRoom = 16 << 20, LittleRoom = 128 << 20;
    private static readonly TimeSpan Soon = TimeSpan.FromDays(14);

    public static IEnumerable<Diagnosed> Run(CheckupInput input)
    {
        var state = input.Node.State;
        if (!Directory.Exists(state))
            yield break;
        if (SnapshotProblem(Path.Combine(state, "snapshot.json")) is { } problem)
            yield return DoctorChecks.StateSnapshot.Diagnose(Path.Combine(state, "snapshot.json"),
                "the cached cluster state cannot be read, so a restarted daemon would not work until it reaches a manager",
                problem, "restart overlaynetd while a manager is reachable, or wait for the next cluster change, which rewrites the file");
        foreach (var finding in Disk(state, new DriveInfo(state).AvailableFreeSpace))
            yield return finding;
        foreach (var file in new[] { "node.pem", "ca.pem" })
        {
            var path = Path.Combine(state, "identity", file);
            DateTimeOffset begin, end;
            try
            {
                using var certificate = X509Certificate2.CreateFromPem(File.ReadAllText(path));
                (begin, end) = (certificate.NotBefore, certificate.NotAfter);
            }
            catch (Exception e) when (e is IOException or CryptographicException)
            {
                continue;
            }
            foreach (var finding in Certificate(path, end, input.Now))
                yield return finding;
            if (begin > input.Now)
                yield return NotYetValid(path, begin, input.Now);
        }
    }

    /// <param name="free">Octets.</param>
    public static IEnumerable<Diagnosed> Disk(string directory, long free)
    {
        var remedy = $"free disk space on the file system of {directory} (see 'df {directory}')";
        var message = string.Create(CultureInfo.InvariantCulture, $"only {free / 1024.0 / 1024:0.0} MB of disk space is free");
        if (free < NoRoom)
            yield return DoctorChecks.StateDisk.Diagnose(directory, $"{message}, so the daemon may be unable to save cluster state", null,
                remedy);
        else if (free < LittleRoom)
            yield return DoctorChecks.StateDisk.Diagnose(directory, message, null, remedy).AsWarning();
    }

    public static IEnumerable<Diagnosed> Certificate(string path, DateTimeOffset end, DateTimeOffset now)
    {
        var remedy = path.EndsWith("ca.pem", StringComparison.Ordinal)
            ? "replace the cluster's CA before it expires: run 'overlaynet ca rotate' on a manager (see docs/operate/security.md)"
            : "check that a manager is reachable, so that the certificate renews automatically; if it has expired, " +
                "a manager renews its own, and a worker must join again as 'overlaynet status' says, which keeps its containers";
        var when = end.ToUniversalTime().ToString("yyyy-MM-dd HH:mm'Z'", CultureInfo.InvariantCulture);
        if (end <= now)
            yield return DoctorChecks.CertificateExpired.Diagnose(path, $"the certificate expired on {when}, so managers refuse this node",
                null, remedy);
        else if (end - now < Soon)
            yield return DoctorChecks.CertificateExpiring.Diagnose(path, $"the certificate expires on {when}", null, remedy);
    }

    /// <summary>Whoever made it had a later clock: this one is behind, or that one was ahead.</summary>
    public static Diagnosed NotYetValid(string path, DateTimeOffset begin, DateTimeOffset now) =>
        DoctorChecks.ClockCertificate.Diagnose(path, string.Create(CultureInfo.InvariantCulture,
            $"this host's clock is behind: the certificate is not valid until {begin.UtcDateTime:yyyy-MM-dd HH:mm}Z " +
            $"but the clock says {now.UtcDateTime:yyyy-MM-dd HH:mm}Z, so TLS connections with other nodes fail"),
        null, "set the clock, and start time synchronisation (chrony, systemd-timesyncd)");

    private static string? SnapshotProblem(string path)
    {
        try
        {
            using var stream = File.OpenRead(path);
            return JsonSerializer.Deserialize(stream, OverlayNetJson.Default.RegistrySnapshot) is null ? "the file is empty" : null;
        }
        catch (Exception e) when (e is IOException or JsonException or UnauthorizedAccessException)
        {
            return e.Reason();
        }
    }
}
