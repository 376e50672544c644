using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Security;

namespace OverlayNet.UnitTests.Daemon.Security;

/// <summary>Certificates where clocks disagree.</summary>
public sealed class CertificateAuthorityTests
{
    private static readonly DateTimeOffset Now = new(2026, 6, 1, 12, 0, 0, TimeSpan.Zero);

    [Theory]
    [InlineData(10.0 / (24 * 60))]
    [InlineData(400)]
    [InlineData(8000)]
    public void AClockThatWasAheadWhenTheRootWasMadeKeepsNobodyOut(double daysAhead)
    {
        var time = new ManualTime(Now);
        using var made = CertificateAuthority.Create("cluster", new ManualTime(Now.AddDays(daysAhead)));
        using var authority = CertificateAuthority.Load(made.CertificatePem, made.ExportKeyPem(), time);
        using var certificate = Sign(authority);
        using var root = X509Certificate2.CreateFromPem(authority.CertificatePem);
        Assert.InRange(certificate.NotBefore, root.NotBefore, certificate.NotAfter);
        Assert.Equal(CertificateAuthority.NodeLife, CertificateAuthority.LifeOf(certificate));
        Assert.False(CertificateAuthority.IsDueForRenewal(certificate, Now));
        // Within the ten years that a root is dated back, it is valid at once for every program that looks at the dates.
        Assert.Equal(daysAhead < 3650, certificate.NotBefore.ToUniversalTime() < Now.UtcDateTime);
    }

    [Fact]
    public void A_certificate_of_a_manager_whose_clock_is_ahead_is_taken_and_one_that_has_ended_is_not()
    {
        using var ahead = CertificateAuthority.Create("cluster", new ManualTime(DateTimeOffset.UtcNow.AddDays(5000)));
        using var root = X509Certificate2.CreateFromPem(ahead.CertificatePem);
        using var early = Sign(ahead);
        Assert.True(root.NotBefore > DateTime.Now && early.NotBefore > DateTime.Now);
        Assert.NotNull(TrustBundle.Issuer(early, [root]));

        using var authority = CertificateAuthority.Create("cluster", TimeProvider.System);
        using var past = CertificateAuthority.Load(authority.CertificatePem, authority.ExportKeyPem(),
            new ManualTime(DateTimeOffset.UtcNow.AddDays(-1000)));
        using var ended = Sign(past);
        using var other = X509Certificate2.CreateFromPem(authority.CertificatePem);
        Assert.Null(TrustBundle.Issuer(ended, [other]));
        Assert.Null(TrustBundle.Issuer(early, [other]));
    }

    private static X509Certificate2 Sign(CertificateAuthority authority)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        return X509Certificate2.CreateFromPem(authority.Sign(
            NodeKeys.CreateRequest(key, "node1"), new CertificateSubject("id1", NodeRole.Worker, "cluster"), "node1",
            IPAddress.Parse("192.0.2.1")));
    }
}
