using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Security;

/// <summary>How a member that joins again shows which node it is.</summary>
internal static class Rejoin
{
    /// <param name="manager">The address of a manager that works; null: none was found.</param>
    public static string Remedy(NodeRole role, string? manager) =>
        "this node keeps its containers if it joins again: get TOKEN with 'overlaynet token show " +
        (role == NodeRole.Manager ? "manager'" : "worker' ('manager' if the node was promoted meanwhile)") +
        (manager is null ? " on a working manager (none has answered yet), and use 'overlaynet join --token TOKEN MANAGER' here"
            : $" on a working manager, and run: overlaynet join --token TOKEN {manager}");

    public static IdentityProof Prove(X509Certificate2 certificate, string csr)
    {
        using var key = certificate.GetECDsaPrivateKey()!;
        return new(certificate.ExportCertificatePem(), Convert.ToBase64String(key.SignData(Statement(csr), HashAlgorithmName.SHA256)));
    }

    /// <returns>The node, and whether one of the CAs issued its certificate. The certificate may have expired.</returns>
    /// <exception cref="RegistryException">400: the sender does not hold the key, or is from another cluster.</exception>
    public static (string NodeId, bool IsTrusted) Verify(IdentityProof proof, string csr, string clusterId, string authoritiesPem)
    {
        try
        {
            using var certificate = X509Certificate2.CreateFromPem(proof.Certificate);
            using var key = certificate.GetECDsaPublicKey();
            if (CertificateSubject.Of(certificate) is { } subject && subject.ClusterId == clusterId
                && key?.VerifyData(Statement(csr), Convert.FromBase64String(proof.Signature), HashAlgorithmName.SHA256) == true)
                return (subject.NodeId, TrustBundle.Issuer(certificate, TrustBundle.Parse(authoritiesPem), allowExpired: true) is not null);
        }
        catch (Exception e) when (e is CryptographicException or FormatException or ArgumentException)
        {
            // Refused below, like a wrong signature.
        }
        throw Refuse.Invalid("invalid-proof", "previous", null, "the request is not signed with the key of a node of this cluster",
            "run 'overlaynet leave --force' on the joining host, then join it as a new node");
    }

    /// <param name="proof">One that <see cref="Verify"/> has accepted.</param>
    public static NodeRole? RoleOf(IdentityProof proof)
    {
        using var certificate = X509Certificate2.CreateFromPem(proof.Certificate);
        return CertificateSubject.Of(certificate)?.Role;
    }

    private static byte[] Statement(string csr) => Encoding.UTF8.GetBytes($"overlaynet rejoin\n{csr}");
}
