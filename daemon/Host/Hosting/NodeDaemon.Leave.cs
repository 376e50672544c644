using System.Net;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Reachability;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Hosting;

internal sealed partial class NodeDaemon
{
    private static readonly TimeSpan HandoverTimeout = TimeSpan.FromSeconds(20), HandoverPollInterval = TimeSpan.FromMilliseconds(250);

    public async Task<ErrorBody?> LeaveAsync(bool force, Action<string?> warn, CancellationToken cancellation)
    {
        await _membershipGate.WaitAsync(cancellation);
        try
        {
            var member = _member ?? throw NotMember();
            var self = member.Local.Membership;
            var known = member.Services.Current;
            // On a copy of another machine's state what the registry has is that machine's.
            if (!force && member.Agent.Registry.Session?.Refusal is null)
                Departure.Check(known, self);
            var isOnlyManager = Departure.IsOnlyManager(known, self);
            var left = isOnlyManager ? null : await RemoveFromRegistryAsync(member.Agent.Registry, self, force, cancellation);
            await LeaveStoreAsync(member, force || isOnlyManager, cancellation);
            if (!isOnlyManager && member.Agent.Registry.Session?.Refusal is null && known.Nodes.TryGetValue(self.NodeId, out var node))
                warn(FormerManager.Warning(node, member.Identity.Authorities));
            await member.Agent.RemoveAsync();
            await member.DisposeAsync();
            _member = null;
            left = await Runtimes.Docker.DockerCleanup.RunAsync(options, time, left);
            _events?.Dispose();
            _events = null;
            NodeIdentity.Delete(options.State);
            FileOps.Delete(Path.Combine(options.State, "snapshot.json"));
            FileOps.Delete(Sync.SnapshotFile.SpillPathOf(options.Socket));
            FileOps.Delete(Path.Combine(options.State, TunnelKeys.FileName));
            FileOps.Delete(Path.Combine(options.State, PeerRoutesFile.FileName));
            FileOps.Delete(Path.Combine(options.State, Policy.FlowLog.FileName));
            FileOps.Delete(Path.Combine(options.State, ReachabilityStore.FileName));
            FileOps.Delete(Path.Combine(options.State, Sync.RemovedPeers.FileName));
            FileOps.Delete(Path.Combine(options.State, AddressReserve.FileName));
            member.Consul.Store.DeleteFiles();
            new JournalFiles(options.State, time).DeleteAll();
            Log.Left(_logger, self.NodeId);
            return left;
        }
        finally
        {
            _membershipGate.Release();
        }
    }

    private async Task LeaveStoreAsync(Member member, bool force, CancellationToken cancellation)
    {
        var started = time.GetTimestamp();
        while (!await member.Role.TryLeaveStoreAsync(force, cancellation))
        {
            if (time.GetElapsedTime(started) > HandoverTimeout)
                throw Refuse.Unavailable("this node was removed from the cluster, but keeps its store, because the other managers " +
                    "have not confirmed that they have a quorum without it", "keep this host running, bring the other managers back, " +
                    "and run 'overlaynet leave' again");
            await Task.Delay(HandoverPollInterval, time, cancellation);
        }
    }

    /// <returns>With <paramref name="force"/>, what a manager has to do because none did it; null: nothing.</returns>
    private static async Task<ErrorBody?> RemoveFromRegistryAsync(RegistryClient registry, Membership self, bool force,
        CancellationToken cancellation)
    {
        var later = $"'overlaynet node rm --force {self.NodeName}' on a manager";
        ErrorBody refusal;
        try
        {
            using var first = await registry.ForwardAsync(() => AgentsApi.Leave.For(self.NodeId).ToRequest(), cancellation);
            // A manager of an older release does not know that, and lets only managers remove nodes.
            using var second = first.StatusCode != HttpStatusCode.NotFound ? null
                : await registry.ForwardAsync(() => NodesApi.Remove.For(self.NodeId).With(("force", "true")).ToRequest(), cancellation);
            var response = second ?? first;
            // Gone already: removed on a manager, or by an attempt that did not come to its end.
            if (response.IsSuccessStatusCode || response.StatusCode is HttpStatusCode.NotFound or HttpStatusCode.Gone)
                return null;
            var said = await ErrorBody.ReadAsync(response, cancellation);
            if (said?.Code == Managers.ManagerRemoval.PendingCode)
                return null;
            if (!force && said?.Code is ErrorCodes.NoQuorum or ErrorCodes.ManagersNotReady)
                throw new RegistryException((int)response.StatusCode, said);
            refusal = new ErrorBody
            {
                Code = "leave-refused",
                Message = $"the manager refused to remove node {self.NodeName} from the " +
                    $"cluster: {said?.Message ?? $"HTTP status {(int)response.StatusCode}"}",
                Remedy = $"run {later}, then 'overlaynet leave' on this node",
            };
            if (!force)
                throw new RegistryException((int)response.StatusCode, refusal);
        }
        catch (RegistryException e) when (e.Error.Code is Refuse.IdentityCopied or Refuse.IdentityInUse)
        {
            // Another machine is the node, and keeps its place in the cluster.
            return null;
        }
        catch (RegistryException e) when (e.Status == StatusCodes.Status410Gone)
        {
            // The node was removed while its daemon was down, so the managers refuse even to start a session with it.
            return null;
        }
        catch (RegistryException e) when (e.Status == StatusCodes.Status503ServiceUnavailable)
        {
            refusal = e.Error with { Remedy = $"restore a manager, or run 'overlaynet leave --force' on this node and {later}" };
            if (!force)
                throw new RegistryException(e.Status, refusal);
        }
        return refusal with { Message = $"the managers still list this node ({refusal.Message})", Remedy = $"run {later}" };
    }
}
