using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;

namespace OverlayNet.Daemon.Security;

/// <summary>The CAs a node trusts: one, and while the cluster's CA is being replaced two. The one that signs comes first.</summary>
public static class TrustBundle
{
    private const int HashLength = 16;

    /// <param name="pem">One certificate or several.</param>
    /// <exception cref="CryptographicException">There is none in it, or a malformed one.</exception>
    public static IReadOnlyList<X509Certificate2> Parse(string pem)
    {
        var authorities = new X509Certificate2Collection();
        authorities.ImportFromPem(pem);
        return authorities.Count > 0 ? [.. authorities] : throw new CryptographicException("the CA bundle contains no certificate");
    }

    /// <summary>Names the set, whatever its order: what nodes report and are compared by.</summary>
    public static string Hash(IEnumerable<X509Certificate2> authorities) => Convert.ToHexStringLower(SHA256.HashData(
        Encoding.ASCII.GetBytes(string.Join(' ', authorities.Select(Fingerprint).Order(StringComparer.Ordinal)))))[..HashLength];

    public static bool IsOfCluster(X509Certificate2 authority, string clusterId) => authority.SubjectName
        .EnumerateRelativeDistinguishedNames()
        .Any(part => !part.HasMultipleElements && part.GetSingleElementType().Value == "2.5.4.10"
            && part.GetSingleElementValue() == clusterId);

    /// <summary>SHA-256 of the DER, hexadecimal.</summary>
    public static string Fingerprint(X509Certificate2 authority) => authority.GetCertHashString(HashAlgorithmName.SHA256);

    /// <param name="between">Certificates that may stand between the two: what the other side sent along.</param>
    /// <returns>The CA of the set that signed a certificate; null: none, or the certificate is not valid (any more).</returns>
    public static X509Certificate2? Issuer(X509Certificate2 certificate, IEnumerable<X509Certificate2> authorities,
        X509Certificate2Collection? between = null, bool allowExpired = false)
    {
        // One at a time: successive CAs of a cluster may have the same name.
        foreach (var authority in authorities)
        {
            using var chain = new X509Chain();
            chain.ChainPolicy.TrustMode = X509ChainTrustMode.CustomRootTrust;
            chain.ChainPolicy.CustomTrustStore.Add(authority);
            if (between is not null)
                chain.ChainPolicy.ExtraStore.AddRange(between);
            chain.ChainPolicy.RevocationMode = X509RevocationMode.NoCheck;
            chain.ChainPolicy.DisableCertificateDownloads = true;
            // The clock of whoever signed may be ahead of ours, now or when the CA was made: what counts is a certificate's end.
            var begin = certificate.NotBefore > authority.NotBefore ? certificate.NotBefore : authority.NotBefore;
            if (allowExpired)
                chain.ChainPolicy.VerificationFlags = X509VerificationFlags.IgnoreNotTimeValid;
            if (begin > DateTime.Now)
                chain.ChainPolicy.VerificationTime = begin;
            if (chain.Build(certificate) || EndsAt(chain, authority))
                return authority;
        }
        return null;
    }

    /// <summary>An intermediate CA may be the one that is trusted: then all that is missing is who signed that.</summary>
    private static bool EndsAt(X509Chain chain, X509Certificate2 authority) =>
        chain.ChainStatus is [{ Status: X509ChainStatusFlags.PartialChain }] && chain.ChainElements.Count > 1
        && chain.ChainElements[^1].Certificate.RawDataMemory.Span.SequenceEqual(authority.RawDataMemory.Span);
}
