using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Managers;

/// <summary>
/// Loopback ports and a certificate for a short-lived etcd. The certificate is from a CA of its own: the node may have no valid manager
/// certificate, and no other local user may connect.
/// </summary>
internal sealed class ScratchEtcd : IDisposable
{
    private readonly NodeIdentity _identity;

    /// <param name="directory">Where the certificate is written.</param>
    public ScratchEtcd(string directory, string name, TimeProvider time)
    {
        using Socket client = BindFreePort(), peer = BindFreePort();
        Place = new EtcdPlace(directory, name, IPAddress.Loopback, PortOf(client), PortOf(peer));
        var self = new Membership
        {
            NodeId = name,
            NodeName = name,
            ClusterId = Guid.NewGuid().ToString(),
            ClusterDomain = "",
            Dc = "",
            Role = NodeRole.Manager,
            Address = Place.Address,
        };
        using var authority = CertificateAuthority.Create(self.ClusterId, time);
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var certificate = authority.Sign(
            NodeKeys.CreateRequest(key, name), new CertificateSubject(name, self.Role, self.ClusterId), name, self.Address);
        _identity = NodeIdentity.Save(directory, self, certificate, key, authority.CertificatePem);
        ClientOptions = new() { Members = [new Uri(Place.ClientUrl)], Handler = () => ClusterTls.CreateHandler(_identity), Time = time };
    }

    public EtcdPlace Place { get; }

    public EtcdClientOptions ClientOptions { get; }

    public void Dispose() => _identity.Dispose();

    private static int PortOf(Socket socket) => ((IPEndPoint)socket.LocalEndPoint!).Port;

    private static Socket BindFreePort()
    {
        var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        socket.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        return socket;
    }
}
