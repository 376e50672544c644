using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Runtimes.Docker;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Sync;

namespace OverlayNet.Daemon.Hosting;

/// <summary><c>overlaynetd clear</c>: takes everything of this node out of the kernel and out of Docker, for a package that is removed.
/// Membership and state stay.</summary>
internal static class KernelClearing
{
    /// <summary>On a host that has left its cluster, a saved ruleset brings our rules back at every boot.</summary>
    /// <exception cref="IOException">They could not be read or deleted.</exception>
    public static void RemoveStaleRules()
    {
        using var tables = new Vip.Cleanup.StaleTables(node: null);
        tables.Remove(gatesInUse: []);
        using var overlay = new Overlay.Overlay();
        if (overlay.RemoveStaleRules().Errors is [var error, ..])
            throw new IOException(error.ToString());
    }

    /// <exception cref="StateLockedException">The daemon runs.</exception>
    public static async Task RunAsync(DaemonOptions options, TimeProvider time, ILoggerFactory loggers)
    {
        using var locked = StateLock.Acquire(options.State);
        await ClearKernelAsync(options, time, loggers);
        if (options.DockerPluginSocket is not { } socket)
            return;
        // Docker calls the driver for every endpoint and network that it removes.
        await using var driver = File.Exists(options.DockerSocket)
            ? await PluginServer.StartAsync(socket, PluginScope.Local, Task.CompletedTask, () => throw NodeDaemon.NotMember(), loggers)
            : null;
        if (await DockerCleanup.RunAsync(options, time) is { } left)
            await Console.Error.WriteLineAsync($"overlaynet: {left.Message}\nremedy: {left.Remedy}");
    }

    private static async Task ClearKernelAsync(DaemonOptions options, TimeProvider time, ILoggerFactory loggers)
    {
        if (NodeIdentity.Load(options.State) is not { } identity)
            return;
        using (identity)
        using (var events = EventLog.Open(options.State, identity.Membership.NodeName, time))
        using (var http = new HttpClient())
        {
            // No manager is asked: what this node had made is in its own snapshot and in the kernel.
            var nobody = new ManagerSelector(() => [], identity.Membership.NodeId, () => null, time);
            var agent = new NodeAgent(options, identity.Membership, new RegistryClient(http, nobody, time), events, time, loggers, http);
            await using (agent)
                await agent.RemoveAsync();
            // A manager's etcd outlives the daemon, but not the package.
            var membership = identity.Membership;
            await new EtcdProcess(() => new(options.State, membership.NodeId, membership.Address, options.EtcdClientPort,
                options.EtcdPeerPort)).StopAsync();
        }
    }
}
