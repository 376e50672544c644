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
        await EtcdProgram.RequireAsync();
        if (Directory.Exists(copy))
            Directory.Delete(copy, recursive: true);
        FileOps.CreateDirectory(copy, FileOps.PrivateDirectory);
        try
        {
            CopyDirectory(dataPath, copy);
            return await ReadCopyAsync(copy, cancel);
        }
        finally
        {
            Directory.Delete(copy, recursive: true);
        }
    }

    private async Task<BackupFile> ReadCopyAsync(string copy, CancellationToken cancel)
    {
        using var scratch = new ScratchEtcd(copy, self.NodeId, time);
        var (client, peer) = (scratch.Place.ClientUrl, scratch.Place.PeerUrl);
        using var process = Launcher.Start(Tool.Etcd,
            [
                "--name", self.NodeId, "--data-dir", copy, "--listen-client-urls", client, "--advertise-client-urls", client,
                "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", $"{self.NodeId}={peer}",
                "--force-new-cluster", "--logger", "zap", "--log-level", "error", .. scratch.Place.TlsFlags,
            ], EtcdProcess.Variables);
        process.BeginErrorReadLine();
        process.BeginOutputReadLine();
        try
        {
            return await ReadAloneAsync(scratch.ClientOptions, () => process.HasExited, cancel);
        }
        finally
        {
            process.Kill();
            await process.WaitForExitAsync(CancellationToken.None);
        }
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
        foreach (var directory in Directory.EnumerateDirectories(from, "*", SearchOption.AllDirectories))
            FileOps.CreateDirectory(Path.Combine(to, Path.GetRelativePath(from, directory)), FileOps.PrivateDirectory);
        foreach (var file in Directory.EnumerateFiles(from, "*", SearchOption.AllDirectories))
            File.Copy(file, Path.Combine(to, Path.GetRelativePath(from, file)));
    }
}
