using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Managers;

internal sealed partial class ManagerStore
{
    /// <summary>Of a database that is being put together, in the place of which a crash leaves the old one.</summary>
    public const string RestoredEnding = ".restored";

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
        if (Record is not { } record || !Directory.Exists(Process.DataPath(record)))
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
        }, cancel);
    }

    /// <summary>The content of a restored or recovered registry: nodes that may still live are waited for before addresses are given
    /// out.</summary>
    public static IReadOnlyList<Put> WithWaiting(IReadOnlyList<Put> content, IEnumerable<string> nodeIds)
    {
        var waiting = JsonSerializer.SerializeToUtf8Bytes(new RecoveryRecord { Waiting = [.. nodeIds.Order(StringComparer.Ordinal)] },
            RegistryJson.Default.RecoveryRecord);
        return [.. content.Where(put => put.Key != Keys.Recovery), new Put(Keys.Recovery, waiting)];
    }

    private async Task ReplaceDatabaseAsync(StoreIdentity identity, IReadOnlyList<Put> content, Action<string> step,
        CancellationToken cancel)
    {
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
            var name = $"etcd-export-{Environment.ProcessId}";
            var copy = Path.Combine(_options.State, name);
            if (Directory.Exists(copy))
                Directory.Delete(copy, recursive: true);
            CopyDirectory(Process.DataPath(record), copy);
            var (client, peer) = ($"http://127.0.0.1:{FreePort()}", $"http://127.0.0.1:{FreePort()}");
            EtcdProcess.RequireInstalled();
            using var process = Launcher.Start(Tool.Etcd,
                [
                    "--name", Place.Name, "--data-dir", copy, "--listen-client-urls", client, "--advertise-client-urls", client,
                    "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", $"{Place.Name}={peer}",
                    "--force-new-cluster", "--logger", "zap", "--log-level", "error",
                ], EtcdProcess.Variables);
            process.BeginErrorReadLine();
            process.BeginOutputReadLine();
            try
            {
                backup = await ReadAloneAsync(new Uri(client), node, cancel);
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

    private async Task<BackupFile> ReadAloneAsync(Uri client, string node, CancellationToken cancel)
    {
        var started = _time.GetTimestamp();
        while (true)
        {
            try
            {
                await using var store = await EtcdStore.OpenAsync(new EtcdClientOptions { Members = [client], Time = _time },
                    cancel: cancel)
                    ?? throw new RegistryStoreException("this manager's etcd data contains no cluster state");
                return BackupFile.Of(store.Identity, await store.RangeAsync("", cancel: cancel), node, confirmed: false, _time.GetUtcNow());
            }
            catch (GrpcException) when (_time.GetElapsedTime(started) < StartPatience)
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
