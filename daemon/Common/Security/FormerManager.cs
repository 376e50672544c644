using System.Security.Cryptography.X509Certificates;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Security;

/// <summary>etcd accepts every manager certificate of a trusted CA, and whoever has been a manager may have kept the CA's key.</summary>
internal static class FormerManager
{
    /// <param name="node">As it was before its demotion or removal.</param>
    /// <param name="authorities">The CAs that the cluster trusts.</param>
    /// <returns>What the operator must know; null: the node has not been a manager under these CAs.</returns>
    public static string? Warning(Node node, IEnumerable<X509Certificate2> authorities) =>
        node.Role == NodeRole.Manager
        || authorities.Any(authority => CertificateAuthority.CreatedAt(authority).ToUnixTimeMilliseconds() < node.RoleSinceUnixMs)
            ? $"{node.Name} has held the cluster's CA key, so it can still " +
                $"{(node.Store == ManagerStores.External ? "act as a manager" : "read and change etcd")} " +
                "until you run 'overlaynet ca rotate' on a manager"
            : null;
}
