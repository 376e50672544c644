using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Balancers;

/// <summary>
/// Deletes the conntrack entries that no longer agree with the services (<see cref="FlowRules"/>), in the networks' namespaces and in
/// the containers. NAT rules see only a flow's first packet, so a client that keeps sending would otherwise never move. Runs after the
/// rules are in place. Not thread-safe.
/// </summary>
/// <param name="name">The balancer that reports name.</param>
/// <param name="mayHaveHadTable">By a container's namespace, see <see cref="Nft.NftBalancer.MayHaveHadTable"/>; null: any may.</param>
public sealed class FlowReconciler(string name, TimeProvider time, Func<string, bool>? mayHaveHadTable = null)
{
    // Catches what no change announces, such as a packet that passed the old rules while they were being replaced.
    private static readonly TimeSpan ResyncInterval = TimeSpan.FromMinutes(1);
    private readonly Dictionary<string, Tracked> _networks = [];

    /// <param name="rules">What writing the rules did. Where they were missing, flows may have begun untranslated.</param>
    public BalancerReport Apply(VipConfig config, BalancerReport rules)
    {
        var now = time.GetUtcNow();
        var failed = rules.Errors.Select(error => error.Where).ToHashSet();
        var written = rules.Changes.ToLookup(change => change.Where);
        var present = config.Networks.Select(network => network.Id).ToHashSet();
        foreach (var id in _networks.Keys.Where(id => !present.Contains(id)).ToList())
            _networks.Remove(id);
        var sweeps = config.Networks.SelectMany(network => Plan(config, network, written, now)).ToList();
        var (changes, errors) = (new List<VipChange>(), new List<VipError>());
        foreach (var netns in sweeps.GroupBy(sweep => sweep.Path))
        {
            var isDone = Run([.. netns], now, changes, errors) && !failed.Contains(netns.Key);
            foreach (var sweep in netns)
                _ = isDone ? sweep.Network.Read.Add(sweep.Id) : sweep.Network.Read.Remove(sweep.Id);
        }
        foreach (var network in sweeps.Select(sweep => sweep.Network).Distinct())
            network.Rules.Settle();
        return new BalancerReport { Changes = changes, Errors = errors, NextDue = _networks.Values.Min(network => network.Rules.NextDue) };
    }

    private IEnumerable<Sweep> Plan(VipConfig config, VipNetwork network, ILookup<string, VipChange> written, DateTimeOffset now)
    {
        if (!_networks.TryGetValue(network.Id, out var tracked))
            _networks[network.Id] = tracked = new Tracked(new FlowRules(network)) { ResyncAt = now + ResyncInterval };
        var scope = tracked.Rules.Update(network, now);
        if (config.Compares(network) && now >= tracked.ResyncAt)
            (scope, tracked.ResyncAt) = (scope > FlowScope.Containers ? scope : FlowScope.Containers, now + ResyncInterval);
        if (scope == FlowScope.None && config.Settled.Contains(network.Vni) && tracked.Read.Contains(network.Netns))
            return [];
        // A service with a VIP that nftables does not serve is IPVS's, which has rules of its own in the containers.
        var usesIpvs = scope > FlowScope.Network && network.OtherServices.Any(service => service.Addresses.Count > 0);
        List<Sweep> all = [new(tracked, null, scope), .. network.Entrance is null ? network.Tasks.Select(InContainer) : []];
        tracked.Read.IntersectWith(all.Where(sweep => !LackedRules(sweep)).Select(sweep => sweep.Id));
        tracked.Translating.IntersectWith(tracked.Read);
        return all.Where(sweep => sweep.Scope != FlowScope.None || sweep.IsFirst);

        // Behind eBPF, a container gets its rules only after it has become a router.
        bool LackedRules(Sweep sweep) => written[sweep.Path].Any(change =>
            change.Repaired || (change.Balancer == name && sweep.Task is not null && network.ContainerServices is not null));

        Sweep InContainer(VipTask task) => new(tracked, task, scope > FlowScope.Network && MayTranslate(task) ? scope : FlowScope.None);

        // Docker's resolver gives every container entries of its own, and reading them takes milliseconds for each container.
        bool MayTranslate(VipTask task) =>
            usesIpvs || tracked.Translating.Contains(task.EndpointId) || mayHaveHadTable?.Invoke(task.NetnsPath) != false;
    }

    /// <param name="sweeps">Of one namespace, which is read once for all of them.</param>
    /// <returns>False: it could not be read.</returns>
    private bool Run(List<Sweep> sweeps, DateTimeOffset now, List<VipChange> changes, List<VipError> errors)
    {
        var (path, network) = (sweeps[0].Path, sweeps[0].Network.Rules.Network.Name);
        try
        {
            using var netns = sweeps[0].Task is null ? NamedNamespaces.OpenPinned(path) : NetworkNamespace.Open(path);
            using var conntrack = Conntrack.Open(netns);
            var flows = sweeps.Exists(sweep => sweep.IsFirst || sweep.Scope == FlowScope.Connections)
                ? conntrack.List()
                : conntrack.ListConnectionless();
            var stale = new HashSet<TrackedFlow>();
            foreach (var sweep in sweeps)
            {
                var (rules, isFirst) = (sweep.Network.Rules, sweep.IsFirst);
                if (isFirst)
                    flows.ForEach(flow => rules.Adopt(flow, now));
                if (flows.Exists(flow => flow.HasDestinationNat && rules.Network.IsInSubnet(flow.Original.Destination)))
                    sweep.Network.Translating.Add(sweep.Id);
                stale.UnionWith(flows.Where(flow => rules.IsStale(flow, sweep.Task, isFirst)));
            }
            if (conntrack.Delete(stale) is > 0 and var deleted)
                changes.Add(new VipChange(name, network, path, $"{deleted} stale conntrack entries deleted"));
            return true;
        }
        catch (KernelException e)
        {
            errors.Add(new VipError(name, network, null, path, e.Message, VipError.IsGone(e)));
            return false;
        }
    }

    private sealed class Tracked(FlowRules rules)
    {
        internal FlowRules Rules => rules;

        /// <summary>The <see cref="Sweep.Id"/> of each namespace that has been read since its rules were last missing.</summary>
        internal HashSet<string> Read { get; } = [];

        /// <summary>Those among them that had translated flows to the subnet, which can outlast the table and the daemon.</summary>
        internal HashSet<string> Translating { get; } = [];

        internal DateTimeOffset ResyncAt { get; set; }
    }

    /// <param name="Task">Null: the network's own namespace.</param>
    private sealed record Sweep(Tracked Network, VipTask? Task, FlowScope Scope)
    {
        internal string Path => Task?.NetnsPath ?? Network.Rules.Network.Netns;

        internal string Id => Task?.EndpointId ?? Network.Rules.Network.Netns;

        internal bool IsFirst => !Network.Read.Contains(Id);
    }
}
