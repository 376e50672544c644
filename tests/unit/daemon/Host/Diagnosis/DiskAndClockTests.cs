using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using OverlayNet.Daemon.Diagnosis;

namespace OverlayNet.UnitTests.Daemon.Diagnosis;

public sealed class DiskAndClockTests
{
    [Theory]
    [InlineData(20, true, null)]
    [InlineData(3000, true, "error")]
    [InlineData(3000, false, "warning")]
    public void A_slow_disk(int milliseconds, bool isManager, string? severity) =>
        Assert.Equal(severity, DiskAndClock.Judge("/s", TimeSpan.FromMilliseconds(milliseconds), isManager).SingleOrDefault()?.Severity);

    [Fact]
    public void Nothing_is_left_on_the_disk()
    {
        using var directory = new TempDirectory();
        _ = DiskAndClock.Disk(directory.Path, isManager: true).ToList();
        Assert.Empty(Directory.GetFileSystemEntries(directory.Path));
        Assert.Equal("state.disk", DiskAndClock.Disk(Path.Combine(directory.Path, "gone"), isManager: true).Single().Check);
    }

    [Theory]
    [InlineData(0, false)]
    [InlineData(-3, true)]
    public void A_clock_that_is_behind_the_certificate(int hours, bool found)
    {
        using var directory = new TempDirectory();
        var now = new DateTimeOffset(2026, 1, 1, 12, 0, 0, TimeSpan.Zero);
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        using var certificate = new CertificateRequest("CN=node1", key, HashAlgorithmName.SHA256).CreateSelfSigned(now.AddHours(-1),
            now.AddDays(90));
        Directory.CreateDirectory(Path.Combine(directory.Path, "identity"));
        File.WriteAllText(Path.Combine(directory.Path, "identity", "node.pem"), certificate.ExportCertificatePem());
        Assert.Equal(found, DiskAndClock.Clock(directory.Path, now.AddHours(hours)).Any());
    }
}
