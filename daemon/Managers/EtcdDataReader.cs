using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Daemon.Security;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Managers;

/// <summary>
/// Reads the data of an etcd member that is not running. A copy of the data is opened alone: it forgets the other members
/// (--force-new-cluster), listens on loopback only, and is deleted when it has been read.
/// </summary>
internal sealed class EtcdDataReader(Membership self, TimeProvider time)
{
    private static readonly TimeSpan StartTimeout = TimeSpan.FromSeconds(90), Pause = TimeSpan.FromMilliseconds(200);

    /// <param name="copy">A directory for the copy.</param>
    /// <exception cref="RegistryStoreException">The data is damaged.</exception>
    public async Task<BackupFile> ReadAsync(string dataPath, string copy, CancellationToken cancel)
    {
        if (Directory.Exists(copy))
            Directory.Delete(copy, recursive: true);
        CopyDirectory(dataPath, copy);
        var place = new EtcdPlace(copy, self.NodeId, IPAddress.Loopback, FreePort(), FreePort());
        var (client, peer) = (place.ClientUrl, place.PeerUrl);
        using var identity = ScratchIdentity(copy);
        EtcdProcess.RequireInstalled();
        using var process = Launcher.Start(Tool.Etcd,
            [
                "--name", self.NodeId, "--data-dir", copy, "--listen-client-urls", client, "--advertise-client-urls", client,
                "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", $"{self.NodeId}={peer}",
                "--force-new-cluster", "--logger", "zap", "--log-level", "error", .. place.TlsFlags,
            ], EtcdProcess.Variables);
        process.BeginErrorReadLine();
        process.BeginOutputReadLine();
        try
        {
            return await ReadAloneAsync(
                new EtcdClientOptions { Members = [new Uri(client)], Handler = () => ClusterTls.CreateHandler(identity), Time = time },
                () => process.HasExited, cancel);
        }
        finally
        {
            process.Kill();
            await process.WaitForExitAsync(CancellationToken.None);
            Directory.Delete(copy, recursive: true);
        }
    }

    /// <summary>From a CA of its own: the node's certificate may have expired, and no other local user may read the copy.</summary>
    private NodeIdentity ScratchIdentity(string directory)
    {
        using var authority = CertificateAuthority.Create(self.ClusterId, time);
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var certificate = authority.Sign(NodeKeys.CreateRequest(key, self.NodeName),
            new CertificateSubject(self.NodeId, NodeRole.Manager, self.ClusterId), self.NodeName, IPAddress.Loopback);
        return NodeIdentity.Save(directory, self, certificate, key, authority.CertificatePem);
    }

    private async Task<BackupFile> ReadAloneAsync(EtcdClientOptions client, Func<bool> hasExited, CancellationToken cancel)
    {
        var started = time.GetTimestamp();
        while (true)
        {
            try
            {
                await using var store = await EtcdStore.OpenAsync(client, cancel: cancel)
                    ?? throw new RegistryStoreException("this manager's etcd data contains no cluster state");
                return BackupFile.Of(store.Identity, await store.RangeAsync("", cancel: cancel), self.NodeName,
                    confirmed: false, time.GetUtcNow());
            }
            catch (GrpcException e) when (hasExited())
            {
                throw new RegistryStoreException(
                    "etcd does not start on this manager's data, which is damaged or belongs to a member that was removed", e);
            }
            catch (GrpcException) when (time.GetElapsedTime(started) < StartTimeout)
            {
                await Task.Delay(Pause, time, cancel);
            }
        }
    }

    private static void CopyDirectory(string from, string to)
    {
        FileOps.CreateDirectory(to, FileOps.PrivateDirectory);
        foreach (var directory in Directory.EnumerateDirectories(from, "*", SearchOption.AllDirectories))
            FileOps.CreateDirectory(Path.Combine(to, Path.GetRelativePath(from, directory)), FileOps.PrivateDirectory);
        foreach (var file in Directory.EnumerateFiles(from, "*", SearchOption.AllDirectories))
            File.Copy(file, Path.Combine(to, Path.GetRelativePath(from, file)));
    }

    private static int FreePort()
    {
        using var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        socket.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        return ((IPEndPoint)socket.LocalEndPoint!).Port;
    }
}
