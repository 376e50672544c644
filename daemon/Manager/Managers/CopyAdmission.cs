using System.Collections.Concurrent;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Managers;

/// <summary>Decides whether a node may give up its copy, or a manager its store, for the registry.</summary>
/// <param name="repair">Is told of each copy that shows a rollback.</param>
internal sealed class CopyAdmission(ManagerStore store, OtherManagers others, RollbackRepair repair, TimeProvider time)
{
    private readonly ConcurrentDictionary<string, (LostNode Node, long At)> _lost = new();

    /// <summary>Lets a node follow the registry, unless it would lose what it serves.</summary>
    /// <exception cref="RegistryException">The node has to keep its copy for now.</exception>
    public async Task AdmitAsync(ClusterRegistry registry, Node node, RegistryCopy copy, CancellationToken cancel)
    {
        if (registry.History.IsDeadEnd(node.Id, copy.Position))
        {
            // The copy is one of that manager's own store, and has the same fate.
            if (node.Role == NodeRole.Manager && node.Id != store.Place.Name && !others.IsServing(node.Id))
                throw Refuse.Unavailable("this manager's store has to join the others' first");
        }
        else if (await JudgeAsync(registry, node, copy, cancel) == CopyVerdict.Diverged)
        {
            // An earlier release would take any other refusal for a contact with the managers.
            throw copy.Configuration is null ? Refuse.Outdated() : Refuse.Diverged(ManagerName(registry));
        }
    }

    /// <summary>Lets a manager give up its own store for a place in this one, unless changes would be lost.</summary>
    /// <exception cref="RegistryException">It has to keep its store.</exception>
    public async Task AdmitAsync(ClusterRegistry registry, Node node, StoreJoinRequest request, CancellationToken cancel)
    {
        repair.NoticeOffer(node.Id);
        var verdict = request.Data is { IsStore: true } data ? await JudgeAsync(registry, node, data, cancel)
            : await registry.Divergence.JudgeAsync(node, null, cancel);
        if (verdict == CopyVerdict.Diverged)
            throw Refuse.Diverged(ManagerName(registry));
        if (verdict == CopyVerdict.Earlier && request.OnlyIfContradicted)
            throw Refuse.Conflict(ErrorCodes.MemberIntact, "registry", null,
                "this manager's etcd data is intact, and only has to catch up", "open the etcd ports between the managers");
    }

    public void Notice(LostNode caller) => _lost[caller.Node.Id] = (caller, time.GetTimestamp());

    /// <summary>A node that joined after the snapshot reveals a rollback too. In the next generation, it is listed.</summary>
    public async Task TakeLostNodesAsync(ClusterRegistry registry, CancellationToken cancel)
    {
        foreach (var (id, (caller, at)) in _lost)
        {
            var current = registry.Current;
            if (time.GetElapsedTime(at) > RollbackRepair.EvidenceLife || current.Nodes.GetValueOrDefault(id) is { Unadmitted: false })
                _lost.TryRemove(id, out _);
            else if (await registry.History.HasLostAsync(caller.Copy.Position, cancel))
                repair.Notice(current.Incarnation, caller.Node, caller.Copy);
            else if (caller.Copy.Position.Incarnation < current.Incarnation
                && await registry.Divergence.JudgeAsync(caller.Node, caller.Copy, cancel) != CopyVerdict.Diverged)
                await registry.Reports.WaitForLostAsync(caller.Node, cancel);
        }
    }

    /// <exception cref="RegistryException">503: the copy is ahead of the registry, or contradicts it.</exception>
    private async Task<CopyVerdict> JudgeAsync(ClusterRegistry registry, Node node, RegistryCopy copy, CancellationToken cancel)
    {
        var before = registry.Current.Incarnation;
        // A first manager's own store needs no new generation: it holds no lease that the registry has not seen.
        if (registry.History.IsDeadEnd(node.Id, copy.Position))
            return await registry.Divergence.JudgeAsync(node, copy, cancel);
        if (await registry.History.HasLostAsync(copy.Position, cancel))
            repair.Notice(before, node, copy);
        else if (copy.Position.Incarnation <= registry.Current.Incarnation && !registry.History.Contradicts(copy.Position))
            return await registry.Divergence.JudgeAsync(node, copy, cancel);
        throw Refuse.Outdated();
    }

    private string ManagerName(ClusterRegistry registry) => registry.Current.Nodes.GetValueOrDefault(store.Place.Name)?.Name ?? "a manager";
}
