using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Daemon.Security;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Managers;

internal sealed partial class ManagerStore
{
    /// <summary>Of a database that is being put together, in the place of which a crash leaves the old one.</summary>
    public const string RestoredEnding = ".restored";

    private static readonly TimeSpan ExportTimeout = TimeSpan.FromSeconds(90);

    /// <summary>Everything the store has: confirmed by a majority when there is one, else what this machine's member has, running or
    /// not.</summary>
    /// <exception cref="RegistryStoreException">Nothing can be read.</exception>
    public async Task<BackupFile> ExportAsync(string node, CancellationToken cancel)
    {
        if (Switch is { } store)
        {
            try
            {
                if (!(store.SinceConfirmed > TimeSpan.FromSeconds(10)))
                    return BackupFile.Of(store.Identity, await store.RangeAsync("", cancel: cancel), node, confirmed: true,
                        _time.GetUtcNow());
            }
            catch (RegistryStoreException e)
            {
                Log.Stale(_logger, e.Message);
            }
            try
            {
                // This machine's own member: the others are gone, or it would have been confirmed.
                await using var own = await EtcdStore.OpenAsync(ClientOptions() with { Discover = false }, stale: true, cancel: cancel);
                if (own is not null)
                    return BackupFile.Of(own.Identity, await own.RangeAsync("", stale: true, cancel: cancel), node, confirmed: false,
                        _time.GetUtcNow());
            }
            catch (RegistryStoreException e)
            {
                Log.Stale(_logger, e.Message);
            }
        }
        if (Record is not { } record || !Directory.Exists(Process.DataPath(record)) || IsDataLost(record))
            throw new RegistryStoreException("this manager has no local copy of the cluster state");
        return await ExportFromDiskAsync(record, node, cancel);
    }

    /// <summary>Takes the store's place in a new cluster of one member.</summary>
    /// <param name="content">What it shall hold.</param>
    public async Task ReplaceAsync(StoreIdentity identity, IReadOnlyList<Put> content, Action<string> step, CancellationToken cancel)
    {
        if (Record is not null)
            ThrowIfTooLarge(content);
        await WithGateAsync(async () =>
        {
            if (Record is { } record)
                await ReplaceClusterAsync(record, identity, content, step, cancel);
            else
                await ReplaceDatabaseAsync(identity, content, step, cancel);
            Trouble = "";
        }, cancel);
    }

    /// <summary>The content of a restored or recovered registry, which waits for its nodes before it allocates addresses.</summary>
    public static IReadOnlyList<Put> WithRecovery(IEnumerable<Put> content, RecoveryRecord recovery) =>
        [.. content.Where(put => put.Key != Keys.Recovery), recovery.ToPut()];

    /// <summary>Gives the registry a new incarnation and keeps its content, including writes that are under way.</summary>
    /// <param name="from">Nothing is done unless the registry still has this incarnation.</param>
    public async Task RaiseIncarnationAsync(long from, long to, RecoveryRecord recovery, CancellationToken cancel)
    {
        await WithGateAsync(async () =>
        {
            if (Switch?.Identity.Incarnation != from)
                return;
            if (Switch.Current is not SqliteStore sqlite)
            {
                await Etcd!.RaiseIncarnationAsync(to, recovery.ToPut(), cancel);
                return;
            }
            try
            {
                await sqlite.SealAsync(true, cancel);
                var content = Puts((await sqlite.RangeAsync("", cancel: cancel)).Items);
                await ReplaceDatabaseAsync(sqlite.Identity with { Incarnation = to }, WithRecovery(content, recovery), _ => { }, cancel);
            }
            catch when (Switch.Current == sqlite)
            {
                await ((Task)sqlite.SealAsync(false, CancellationToken.None)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                throw;
            }
        }, cancel);
        await RefreshAsync(cancel);
    }

    /// <summary>Opens etcd again if another manager raised the incarnation, or its operator restored it.</summary>
    /// <exception cref="RegistryStoreException">No majority.</exception>
    public async Task RefreshAsync(CancellationToken cancel)
    {
        if (!await _gate.WaitAsync(TimeSpan.Zero, cancel))
            return;
        try
        {
            if (Etcd is not { } store || Record is { Incarnation: 0 } || !await store.IsOutdatedAsync(cancel))
                return;
            Trouble = IsExternal ? "the external etcd no longer has this cluster's state" : Trouble;
            await UseAsync(await ConnectAsync(cancel));
        }
        finally
        {
            _gate.Release();
        }
    }

    private async Task UseAsync(EtcdStore store)
    {
        await Switch!.Replace(store).DisposeAsync();
        Trouble = "";
        Log.Open(_logger, store.Identity.ClusterId, store.Identity.Incarnation);
        if (Record is not null)
            Remember(store);
    }

    private async Task ReplaceDatabaseAsync(StoreIdentity identity, IReadOnlyList<Put> content, Action<string> step,
        CancellationToken cancel)
    {
        if (Switch is null)
        {
            _previous.Keep(File.Exists(DatabasePath) ? DatabaseFile + "*" : "etcd-*");
            StoreRecord.Delete(_options.State);
            _damage = null;
        }
        var next = DatabasePath + RestoredEnding;
        SqliteStore.Remove(next);
        var made = await SqliteStore.CreateAsync(SqliteOptions(next), identity, content, cancel);
        await made.DisposeAsync();
        step($"created a new cluster database with {content.Count} keys (cluster state generation {identity.Incarnation})");
        if (Switch?.Current is SqliteStore old)
        {
            try
            {
                await old.SealAsync(true, cancel);
            }
            catch
            {
                SqliteStore.Remove(next);
                await ((Task)old.SealAsync(false, CancellationToken.None)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                throw;
            }
            await old.DisposeAsync();
        }
        SqliteStore store;
        try
        {
            // With the old one's log beside it, the new one would be damaged; closed, it has none, unless it could not be opened at all.
            File.Delete(DatabasePath + "-wal");
            File.Delete(DatabasePath + "-shm");
            FileOps.Rename(next, DatabasePath);
            SqliteStore.Remove(next);
        }
        finally
        {
            // Whichever is there: the new one, or the old one that goes on.
            store = SqliteStore.Open(SqliteOptions(DatabasePath));
            await store.SealAsync(false, CancellationToken.None);
            if (Switch is null)
                Switch = new StoreSwitch(store);
            else
                Switch.Replace(store);
        }
        step("switched to the new database; all nodes reload the cluster state");
    }

    private async Task WithGateAsync(Func<Task> action, CancellationToken cancel)
    {
        // An attempt to bring up a store that cannot come up holds the gate for long.
        _recovering = true;
        await _attempt.CancelAsync();
        await _gate.WaitAsync(cancel);
        try
        {
            await action();
        }
        finally
        {
            _recovering = false;
            _gate.Release();
        }
    }

    /// <summary>
    /// A member that has been started without a majority serves nobody. A copy of its data can be opened alone: it forgets the others
    /// (--force-new-cluster), listens on loopback only, and is thrown away when it has been read.
    /// </summary>
    private async Task<BackupFile> ExportFromDiskAsync(StoreRecord record, string node, CancellationToken cancel)
    {
        BackupFile? backup = null;
        await WithGateAsync(async () =>
        {
            await Process.StopAsync();
            var copy = Path.Combine(_options.State, "etcd-export");
            if (Directory.Exists(copy))
                Directory.Delete(copy, recursive: true);
            CopyDirectory(Process.DataPath(record), copy);
            var place = new EtcdPlace(copy, Place.Name, IPAddress.Loopback, FreePort(), FreePort());
            var (client, peer) = (place.ClientUrl, place.PeerUrl);
            using var identity = ScratchIdentity(copy);
            EtcdProcess.RequireInstalled();
            using var process = Launcher.Start(Tool.Etcd,
                [
                    "--name", Place.Name, "--data-dir", copy, "--listen-client-urls", client, "--advertise-client-urls", client,
                    "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", $"{Place.Name}={peer}",
                    "--force-new-cluster", "--logger", "zap", "--log-level", "error", .. place.TlsFlags,
                ], EtcdProcess.Variables);
            process.BeginErrorReadLine();
            process.BeginOutputReadLine();
            try
            {
                backup = await ReadAloneAsync(
                    new EtcdClientOptions { Members = [new Uri(client)], Handler = () => ClusterTls.CreateHandler(identity), Time = _time },
                    node, () => process.HasExited, cancel);
            }
            finally
            {
                process.Kill();
                await process.WaitForExitAsync(CancellationToken.None);
                Directory.Delete(copy, recursive: true);
            }
        }, cancel);
        return backup!;
    }

    /// <summary>From a CA of its own: the node's certificate may have expired, and no other local user may read the copy.</summary>
    private NodeIdentity ScratchIdentity(string directory)
    {
        var self = _identity.Current.Membership;
        using var authority = CertificateAuthority.Create(self.ClusterId, _time);
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var certificate = authority.Sign(NodeKeys.CreateRequest(key, self.NodeName),
            new CertificateSubject(self.NodeId, NodeRole.Manager, self.ClusterId), self.NodeName, IPAddress.Loopback);
        return NodeIdentity.Save(directory, self, certificate, key, authority.CertificatePem);
    }

    private async Task<BackupFile> ReadAloneAsync(EtcdClientOptions client, string node, Func<bool> hasExited, CancellationToken cancel)
    {
        var started = _time.GetTimestamp();
        while (true)
        {
            try
            {
                await using var store = await EtcdStore.OpenAsync(client, cancel: cancel)
                    ?? throw new RegistryStoreException("this manager's etcd data contains no cluster state");
                return BackupFile.Of(store.Identity, await store.RangeAsync("", cancel: cancel), node, confirmed: false, _time.GetUtcNow());
            }
            catch (GrpcException e) when (hasExited())
            {
                throw new RegistryStoreException("this manager's etcd data is damaged: etcd does not start on it", e);
            }
            catch (GrpcException) when (_time.GetElapsedTime(started) < ExportTimeout)
            {
                await Task.Delay(Pause, _time, cancel);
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
