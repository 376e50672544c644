using System.Net;
using System.Security.Cryptography.X509Certificates;

namespace OverlayNet.Daemon.Security;

/// <summary>How a member reaches other nodes. Each handler is new, has its own connections, and belongs to the caller.</summary>
internal interface INodeTransport
{
    /// <summary>Shows this node's certificate, and accepts only a manager's.</summary>
    HttpMessageHandler ToManagers();

    /// <summary>Shows this node's certificate, and accepts any member's.</summary>
    HttpMessageHandler ToMembers();

    /// <inheritdoc cref="ClusterTls.CreateUnverifiedHandler"/>
    HttpMessageHandler ToAnyone();

    /// <inheritdoc cref="ClusterTls.CertificateAtAsync"/>
    Task<X509Certificate2?> CertificateAtAsync(Uri address, CancellationToken cancel);

    /// <summary>Whether a TCP port accepts a connection before the token is cancelled.</summary>
    Task<bool> IsListeningAsync(IPAddress address, int port, CancellationToken cancel);
}
