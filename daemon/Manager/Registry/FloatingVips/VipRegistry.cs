using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.Daemon.Registry;

/// <summary>Creates, updates and removes floating VIPs. <see cref="VipLeaseRegistry"/> records which node holds each.</summary>
/// <param name="isSilent">Whether a node, by id, has sent no heartbeat for that many seconds.</param>
public sealed class VipRegistry(RegistryCore core, Func<string, int, bool> isSilent)
{
    private const int MinSilenceSeconds = 5;

    internal VipQuarantine Quarantine { get; } = new(core);

    public async Task<Written<FloatingVip>> CreateAsync(VipCreateRequest request, string by = "local",
        CancellationToken cancel = default)
    {
        var defaults = VipOptions.Set.Defaults with { Id = Keys.NewId(), Name = Names.Label("name", request.Name) };
        var written = await core.WriteAsync(draft => draft.Snapshot.Vips.GetValueOrDefault(defaults.Id)
            ?? Plan(draft, defaults with { CreatedAtUnixMs = draft.NowUnixMs }, request), cancel);
        core.Record(Kinds.Vip, "create", defaults.Name, by, written.Revision,
            $"{string.Join(", ", written.Value.Addresses)}, VRID {request.Vrid} on {request.Interface}");
        return written;
    }

    /// <summary>Changes what the request names; everything is checked as for a new VIP.</summary>
    public async Task<Written<FloatingVip>> UpdateAsync(string reference, VipSpec spec, string by = "local",
        CancellationToken cancel = default, long? asOf = null)
    {
        var id = Resolve.Vip(core.Current, reference).Id;
        var written = await core.WriteAsync(draft => Plan(draft, draft.Require(Kinds.Vip, id, reference, asOf), spec), cancel);
        core.Record(Kinds.Vip, "update", written.Value.Name, by, written.Revision, string.Join(", ", written.Value.Addresses));
        return written;
    }

    public async Task<Written<FloatingVip>> ChangeEgressAsync(string reference, EgressChange change, string by, CancellationToken cancel)
    {
        var id = Resolve.Vip(core.Current, reference).Id;
        var written = await core.WriteAsync(draft =>
        {
            var vip = draft.Require(Kinds.Vip, id, reference, asOf: null);
            return Plan(draft, vip, new VipUpdateRequest { Egress = VipEgress.Changed(draft.Snapshot, vip, change) });
        }, cancel);
        core.Record(Kinds.Vip, "egress", written.Value.Name, by, written.Revision,
            Names.Some([.. (change.Add ?? []).Select(rule => $"+{rule}"), .. (change.Remove ?? []).Select(rule => $"-{rule}")]));
        return written;
    }

    /// <summary>Gives several floating VIPs their egress rules in one transaction.</summary>
    internal async Task<long> ReplaceEgressAsync(List<VipCreateRequest> wanted, string by, long? asOf, CancellationToken cancel)
    {
        var written = await core.WriteAsync(draft =>
        {
            var vips = VipEgress.Plan(draft, wanted.ConvertAll(one =>
                (draft.Require(Kinds.Vip, Resolve.Vip(draft.Snapshot, one.Name).Id, one.Name, asOf), one.Egress)));
            foreach (var vip in vips)
            {
                NewCapabilities.Require(draft.Snapshot, vip);
                draft.Put(vip);
            }
            return vips;
        }, cancel);
        foreach (var one in wanted)
            core.Record(Kinds.Vip, "egress", one.Name, by, written.Revision, Names.Some(one.Egress!));
        return written.Revision;
    }

    /// <summary>Updates a floating VIP and gives it another name. It keeps its id, and so its lease and its holder.</summary>
    internal async Task<Written<FloatingVip>> RenameAsync(FloatingVip vip, VipCreateRequest wanted, string by, long? asOf,
        CancellationToken cancel)
    {
        var name = Names.Label("name", wanted.Name);
        var written = await core.WriteAsync(draft =>
        {
            var before = draft.Require(Kinds.Vip, vip.Id, vip.Name, asOf);
            var renamed = before with { Name = name };
            ClaimName(draft, renamed);
            draft.Release(Keys.VipName(before.Name));
            return Plan(draft, renamed, wanted);
        }, cancel);
        core.Record(Kinds.Vip, "update", name, by, written.Revision, $"renamed from {vip.Name}");
        return written;
    }

    /// <summary>
    /// Removes a floating VIP; its holder gives it up when it hears of it, or at its deadline. Until then the addresses rest: a new
    /// VIP cannot have them.
    /// </summary>
    public async Task<Written<FloatingVip>> RemoveAsync(string reference, string by = "local", CancellationToken cancel = default,
        long? asOf = null)
    {
        var id = Resolve.Vip(core.Current, reference).Id;
        var written = await core.WriteAsync(draft => PlanVipRemoval(draft, draft.Require(Kinds.Vip, id, reference, asOf)), cancel);
        core.Record(Kinds.Vip, "remove", written.Value.Name, by, written.Revision);
        return written;
    }

    /// <param name="start">The stored floating VIP, or a new one with default settings: creating is updating the defaults.</param>
    private FloatingVip Plan(Draft draft, FloatingVip start, VipSpec spec)
    {
        var snapshot = draft.Snapshot;
        var isNew = !snapshot.Vips.ContainsKey(start.Id);
        var vip = VipSettings.Apply(isNew ? start : VipConversion.Apply(snapshot, start, spec, IsUnreachable), spec, isNew,
            reference => reference.Split('.', 2) is [var name, var network]
                ? Resolve.Service(snapshot, name, network).Id
                : Resolve.Service(snapshot, reference, spec.Network is "" ? null : spec.Network).Id);
        if (NewCapabilities.HasNewPorts(vip))
            NewCapabilities.RequireFeature(snapshot, NewCapabilities.PublishingFeature, "ports", "use single ports of one --service");
        vip = VipPrograms.ResolveNodes(snapshot, VipMembers.Apply(snapshot, vip, spec, isNew), start);
        vip = VipEgress.Plan(draft, [(vip, spec.Egress)])[0];
        NewCapabilities.Require(snapshot, vip);
        if ((spec.Service ?? vip.ServiceId) is { Length: > 0 } service && (spec.Service ?? (object?)spec.Ports) is not null)
            vip = vip with { ServiceId = Resolve.Service(snapshot, service, spec.Network is "" ? null : spec.Network).Id };
        var ports = vip.PortsByService();
        foreach (var id in (spec.Service ?? (object?)spec.Ports) is null ? [] : vip.ServiceIds())
        {
            var front = Resolve.Service(snapshot, id, null);
            CheckService(snapshot.Networks[front.NetworkId], front, ports[id]);
            draft.GuardAlive(Kinds.Service.Key(id));
        }
        if (vip.Ports.Count > 0)
            PublishingChecks.Check(snapshot, vip);
        if (isNew)
            ClaimNew(draft, vip);
        else
            vip = PlanChange(draft, start, vip);
        if (vip.SyncGroup is { } group)
        {
            draft.GuardUnchanged(Keys.VipGroup(group));
            draft.Mark(Keys.VipGroup(group), vip.Id);
        }
        draft.Put(vip);
        return vip;
    }

    // A node stays ready long after its last heartbeat. A cluster with slower heartbeats has a longer timeout.
    private bool IsUnreachable(Node node) => node.State != NodeState.Ready
        || isSilent(node.Id, Math.Max(MinSilenceSeconds, (int)core.Options.NodeTimeout.TotalSeconds / 6));

    private static void ClaimNew(Draft draft, FloatingVip vip)
    {
        ClaimName(draft, vip);
        ClaimVrid(draft, vip);
        foreach (var address in FloatingVipRules.AddressesOf(vip))
            VipAddressClaims.ClaimAddress(draft, vip, address);
        CheckGroup(draft.Snapshot, vip);
    }

    private static void ClaimName(Draft draft, FloatingVip vip)
    {
        if (draft.Snapshot.Named(Kinds.Vip, vip.Name).Any())
            throw Refuse.Conflict("name-taken", "name", vip.Name, "a floating VIP with this name already exists", "choose another name");
        draft.Claim(Keys.VipName(vip.Name), vip.Id);
    }

    // An IPv4 and an IPv6 floating VIP share the key, so it is guarded like a sync group's.
    private static void ClaimVrid(Draft draft, FloatingVip vip)
    {
        if (draft.Snapshot.VipsWithVridOf(vip).FirstOrDefault(one => one.Interface == vip.Interface && VipMembers.ShareVrid(vip, one))
            is { } rival)
            throw Refuse.Conflict("vrid-taken", "vrid", Names.Text(vip.Vrid),
                $"floating VIP '{rival.Name}' already uses this VRID on {vip.Interface}", "choose another --vrid");
        draft.GuardUnchanged(Keys.VipVrid(vip.Interface, vip.Vrid));
        draft.Mark(Keys.VipVrid(vip.Interface, vip.Vrid), vip.Id);
    }

    private FloatingVip PlanChange(Draft draft, FloatingVip before, FloatingVip after)
    {
        VipMemberChanges.RequireEverybody(draft.Snapshot, before, after, IsUnreachable);
        if (!before.Addresses.SequenceEqual(after.Addresses))
            ClaimVrid(draft, after);
        after = VipAddressClaims.ChangeAddresses(draft, before, after);
        if (before.EqualPriorities == after.EqualPriorities && GroupDifference(before, after) is null)
            return after;
        // The members of a sync group move together, so they share these settings.
        foreach (var other in FloatingVipRules.OfSet(draft.Snapshot, after.LeaseSet).Where(other => other.Id != after.Id))
            draft.Put((after.Mode == other.Mode ? other : VipConversion.OfGroupMember(other)) with
            {
                EqualPriorities = after.EqualPriorities,
                Preempt = after.Preempt,
                PreemptDelayMs = after.PreemptDelayMs,
                Priority = after.Priority,
                Priorities = after.Priorities,
                NodeLabels = after.NodeLabels,
            });
        return after;
    }

    private static void CheckService(Network network, Service service, IEnumerable<FloatingVipPort> ports)
    {
        if (service.EndpointMode != EndpointMode.Vip)
            throw Refuse.Invalid("service-without-vip", "service", service.Name,
                "the service uses endpoint mode dnsrr, so it has no load balancer for a floating VIP to forward to",
                "use a service with --endpoint-mode vip");
        if (network.Internal)
            throw Refuse.Invalid("service-on-internal", "service", service.Name,
                $"the service's network '{network.Name}' is internal and accepts no traffic from outside",
                "use a service on a network that is not internal");
        foreach (var port in ports)
        {
            if (port.MissingIn(service) is > 0 and var missing)
                throw Refuse.Invalid("no-such-port", "ports", $"{missing}/{port.Protocol.ToString().ToLowerInvariant()}",
                    $"service '{service.Name}' does not have this port",
                    $"use one of {string.Join(", ", service.Ports.Select(p => $"{p.Port}/{p.Protocol.ToString().ToLowerInvariant()}"))}");
        }
    }

    private static void CheckGroup(Snapshot snapshot, FloatingVip vip)
    {
        // The stored members agree with each other.
        if (snapshot.VipsOfSet(vip.LeaseSet).FirstOrDefault() is { } other && GroupDifference(other, vip) is { } differs)
            throw Refuse.Conflict("sync-group-differs", differs, vip.Name,
                $"floating VIP '{other.Name}' in sync group '{vip.SyncGroup}' has a different value for this setting",
                "use the same value for all floating VIPs in the sync group");
    }

    /// <returns>The first setting that differs among those that a sync group shares; null: none.</returns>
    private static string? GroupDifference(FloatingVip other, FloatingVip vip)
    {
        return other.Mode != vip.Mode ? "mode"
            : other.Profile != vip.Profile ? "profile"
            : other.StoreLoss != vip.StoreLoss ? "storeLoss"
            : other.Preempt != vip.Preempt || other.PreemptDelayMs != vip.PreemptDelayMs ? "preempt"
            : other.Priority != vip.Priority || !Same(other.Priorities, vip.Priorities) || !Same(other.NodeLabels, vip.NodeLabels)
                ? "priorities"
            : null;

        static bool Same<T>(IReadOnlyDictionary<string, T> a, IReadOnlyDictionary<string, T> b) =>
            a.Count == b.Count && a.All(entry => b.TryGetValue(entry.Key, out var value) && Equals(entry.Value, value));
    }

    private FloatingVip PlanVipRemoval(Draft draft, FloatingVip vip)
    {
        if (VipEgress.Specs(draft.Snapshot, vip) is { } rules)
            throw Refuse.Conflict("vip-in-use", "vip", vip.Name,
                $"without it, the traffic of its egress rules would leave from the nodes' addresses: {Names.Some(rules)}",
                $"remove them first: overlaynet floating-vip update --egress '' {vip.Name}");
        var id = vip.Id;
        var lease = draft.State.Leases.Leases.GetValueOrDefault(vip.LeaseSet);
        VipAddressClaims.Release(draft, vip, FloatingVipRules.AddressesOf(vip), mayBeHeld: lease.Value?.Holder is not null);
        draft.Release(Keys.VipName(vip.Name));
        draft.GuardUnchanged(Keys.VipVrid(vip.Interface, vip.Vrid));
        if (!draft.Snapshot.VipsWithVridOf(vip).Any(other => other.Id != id && other.Interface == vip.Interface))
            draft.Release(Keys.VipVrid(vip.Interface, vip.Vrid));
        draft.Delete(Kinds.Vip.Key(id));
        if (vip.SyncGroup is { } group)
        {
            draft.GuardUnchanged(Keys.VipGroup(group));
            draft.Mark(Keys.VipGroup(group), id);
        }
        if (draft.Snapshot.VipsOfSet(vip.LeaseSet).All(other => other.Id == id))
        {
            // A renewal that comes between makes this fail and be planned again: nobody is left with a lease of nothing.
            draft.Guard(Guard.Unchanged(Keys.Lease(vip.LeaseSet), lease.Revision));
            draft.Release(Keys.Lease(vip.LeaseSet));
            draft.Release(Kinds.VipHolder.Key(vip.LeaseSet));
            foreach (var bid in draft.State.Leases.Bids.Where(bid => bid.Value.Value.Set == vip.LeaseSet))
                draft.Release(bid.Key);
        }
        return vip;
    }
}
