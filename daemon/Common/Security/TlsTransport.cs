using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;

namespace OverlayNet.Daemon.Security;

/// <summary>Reaches other nodes by <see cref="ClusterTls"/>.</summary>
internal sealed class TlsTransport(IdentityHolder identity) : INodeTransport
{
    public HttpMessageHandler ToManagers() => ClusterTls.CreateHandler(() => identity.Current);

    public HttpMessageHandler ToMembers() => ClusterTls.CreatePeerHandler(identity);

    public HttpMessageHandler ToAnyone() => ClusterTls.CreateUnverifiedHandler();

    public Task<X509Certificate2?> CertificateAtAsync(Uri address, CancellationToken cancel) =>
        ClusterTls.CertificateAtAsync(address, cancel);

    public async Task<bool> IsListeningAsync(IPAddress address, int port, CancellationToken cancel)
    {
        using var socket = new Socket(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        try
        {
            await socket.ConnectAsync(address, port, cancel);
            return true;
        }
        catch (Exception e) when (e is SocketException or OperationCanceledException)
        {
            return false;
        }
    }
}
