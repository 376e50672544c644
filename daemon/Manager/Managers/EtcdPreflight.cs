using System.Net;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Kernel;
using OverlayNet.Vip;
using OverlayNet.Vip.Ingress;

namespace OverlayNet.Daemon.Managers;

/// <summary>
/// Checks that this host can run an etcd member, before a join or a promotion changes anything. An empty etcd is started once, with a
/// member's flags and on the same disk, but on loopback.
/// </summary>
internal sealed class EtcdPreflight(DaemonOptions options, TimeProvider time)
{
    private const string Name = "preflight";

    // All checks of a daemon use one directory.
    private static readonly SemaphoreSlim OneAtATime = new(1, 1);

    private string ScratchDirectory => Path.Combine(options.State, Name);

    /// <param name="node">This node's name.</param>
    /// <param name="address">The address that the member would listen on.</param>
    /// <returns>The version of this host's etcd; null: unknown.</returns>
    /// <exception cref="RegistryException">409, with a code of <see cref="EtcdProblem"/>.</exception>
    public async Task<string?> RequireAsync(string node, IPAddress address, CancellationToken cancel)
    {
        bool HasMember() => ProcessIn(options.State).Running is not null;
        var problem = HasMember() ? null : await EtcdProgram.ProblemAsync() ?? PortProblem(address) ?? await StartProblemAsync(cancel);
        // Another promotion may have started this host's member meanwhile, which then holds the ports.
        if (problem is not null && !HasMember())
            throw Refuse.Conflict(problem.Code, "node", node, $"cannot add a manager, because on {node} {problem.Reason}",
                $"on {node}, {problem.Remedy}");
        return (await EtcdProgram.VersionAsync())?.ToString();
    }

    /// <summary>Removes the process and the files of a check, including one that a killed daemon left.</summary>
    public async Task CleanUpAsync()
    {
        if (!Directory.Exists(ScratchDirectory))
            return;
        await ProcessIn(ScratchDirectory).StopAsync();
        Directory.Delete(ScratchDirectory, recursive: true);
    }

    /// <summary>Only for finding and stopping a process, which needs no address.</summary>
    private static EtcdProcess ProcessIn(string directory) => new(() => new EtcdPlace(directory, Name, IPAddress.None, 0, 0));

    private EtcdProblem? PortProblem(IPAddress address)
    {
        var own = NetworkPrefix.Only(address);
        foreach (var port in new[] { options.EtcdClientPort, options.EtcdPeerPort })
        {
            if (HostSockets.HolderOnThisHost(new PortRange(VipPort.Tcp, own, (ushort)port, 1), []) is { } holder)
                return new(EtcdProblem.Failed, $"etcd cannot listen: {holder}", "move that listener to another port, then try again");
        }
        return null;
    }

    private async Task<EtcdProblem?> StartProblemAsync(CancellationToken cancel)
    {
        await OneAtATime.WaitAsync(cancel);
        try
        {
            await StartAndStopAsync(cancel);
            return null;
        }
        catch (Exception e) when (e is RegistryStoreException or IOException)
        {
            return new(EtcdProblem.Failed, $"a test start of {Tool.Etcd.Locate()} failed: {e.Reason()}",
                $"correct the error and try again; to reinstall etcd, {EtcdProgram.Remedy(Distribution.OfThisHost())}");
        }
        finally
        {
            OneAtATime.Release();
        }
    }

    private async Task StartAndStopAsync(CancellationToken cancel)
    {
        try
        {
            FileOps.CreateDirectory(ScratchDirectory, FileOps.PrivateDirectory);
            using var scratch = new ScratchEtcd(ScratchDirectory, Name, time);
            var process = new EtcdProcess(() => scratch.Place with { Quota = options.StoreQuota });
            await process.StartAsync(StoreRecord.NewCluster(scratch.Place, incarnation: 0));
            await using var client = new EtcdClient(scratch.ClientOptions);
            await LocalMember.WaitUntilServingAsync(client, () => process.Running is null ? process.Log.ExitReason() : null, time, cancel);
        }
        finally
        {
            await CleanUpAsync();
        }
    }
}
