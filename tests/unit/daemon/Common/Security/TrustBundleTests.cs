using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using OverlayNet.Daemon.Security;

namespace OverlayNet.UnitTests.Daemon.Security;

public sealed class TrustBundleTests : IDisposable
{
    private readonly X509Certificate2 _root, _between, _leaf, _other;

    public TrustBundleTests()
    {
        _root = Make("root", null, isAuthority: true);
        _between = Make("intermediate", _root, isAuthority: true);
        _leaf = Make("etcd", _between, isAuthority: false);
        _other = Make("root", null, isAuthority: true);
    }

    [Fact]
    public void A_certificate_of_an_intermediate_CA_is_judged_with_what_was_sent_along()
    {
        Assert.Null(TrustBundle.Issuer(_leaf, [_root]));
        Assert.Same(_root, TrustBundle.Issuer(_leaf, [_other, _root], [_between]));
        Assert.Null(TrustBundle.Issuer(_leaf, [_other], [_between, _root]));
        Assert.Null(TrustBundle.Issuer(_leaf, [_other], [_between, _leaf]));
    }

    [Fact]
    public void The_intermediate_CA_alone_may_be_the_one_that_is_trusted() => Assert.Same(_between, TrustBundle.Issuer(_leaf, [_between]));

    public void Dispose()
    {
        foreach (var certificate in (X509Certificate2[])[_root, _between, _leaf, _other])
            certificate.Dispose();
    }

    private static X509Certificate2 Make(string name, X509Certificate2? issuer, bool isAuthority)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = new CertificateRequest($"CN={name}", key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(isAuthority, false, 0, critical: true));
        var (from, to) = (DateTimeOffset.UtcNow.AddMinutes(-1), DateTimeOffset.UtcNow.AddHours(1));
        if (issuer is null)
            return request.CreateSelfSigned(from, to);
        using var signed = request.Create(issuer, from, to.AddMinutes(-1), RandomNumberGenerator.GetBytes(8));
        return signed.CopyWithPrivateKey(key);
    }
}
