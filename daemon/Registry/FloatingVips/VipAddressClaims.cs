using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Daemon.Registry;

/// <summary>Changes of a floating VIP that leave it where it is.</summary>
public sealed partial class ClusterRegistry
{
    /// <summary>Changes what the request names; everything is checked as for a new VIP.</summary>
    public async Task<Written<FloatingVip>> UpdateVipAsync(string reference, VipUpdateRequest request, string by = "local",
        CancellationToken cancel = default, long? asOf = null)
    {
        var id = Resolve.Vip(Current, reference).Id;
        var written = await WriteAsync(
            draft =>
            {
                draft.RequireAsOf(asOf, Keys.Vip(id), Kinds.Vip, reference);
                return PlanVipUpdate(draft, id, reference, request);
            }, cancel);
        Record(Kinds.Vip, "update", written.Value.Name, by, written.Revision, string.Join(", ", written.Value.Addresses));
        return written;
    }

    private static FloatingVip PlanVipUpdate(Draft draft, string id, string reference, VipUpdateRequest request)
    {
        var snapshot = draft.Snapshot;
        if (!snapshot.Vips.TryGetValue(id, out var before))
            throw Refuse.NotFound(Kinds.Vip, reference);
        var merged = VipChange.Merge(before, request);
        var after = VipChange.Apply(before, VipSpec.Parse(merged, id), request);
        if (request.Priorities is not null || request.NodeLabels is not null)
            after = WithPriorities(snapshot, after, request.Priorities ?? VipChange.PrioritiesOf(snapshot, before));
        if (merged.Service is { } service && (request.Service ?? (object?)request.Ports) is not null)
        {
            var front = Resolve.Service(snapshot, service, request.Network);
            after = after with { ServiceId = front.Id };
            CheckService(snapshot.Networks[front.NetworkId], front, after);
            draft.GuardAlive(Keys.Service(front.Id));
        }
        NewCapabilities.Require(snapshot, after);
        VipChange.RequireEverybody(snapshot, before, after);
        after = ChangeAddresses(draft, before, after);
        draft.Put(after);
        if (after.SyncGroup is { } group)
        {
            draft.GuardUnchanged(Keys.VipGroup(group));
            draft.Mark(Keys.VipGroup(group), id);
            // They move together, so these are the group's.
            foreach (var other in FloatingVipRules.OfSet(snapshot, after.LeaseSet).Where(other => other.Id != id))
                draft.Put(other with
                {
                    Preempt = after.Preempt,
                    PreemptDelayMs = after.PreemptDelayMs,
                    Priority = after.Priority,
                    Priorities = after.Priorities,
                    NodeLabels = after.NodeLabels,
                });
        }
        return after;
    }

    private static FloatingVip ChangeAddresses(Draft draft, FloatingVip before, FloatingVip after)
    {
        var (old, fresh) = (AddressesOf(before), AddressesOf(after));
        if (!FamiliesOf(before).SetEquals(FamiliesOf(after)))
            throw Refuse.Invalid("invalid-field", "addresses", string.Join(", ", after.Addresses),
                "the address families (IPv4, IPv6) of an existing floating VIP cannot be changed",
                "keep the same address families, or create another floating VIP in the same --sync-group");
        foreach (var address in fresh.Except(old))
            ClaimAddress(draft, after, address);
        var gone = old.Except(fresh).ToList();
        LetGo(draft, before, gone, mayBeHeld: true);
        // Whoever still answers for them does it under this VIP's own lease: a mistake can be mended at once.
        var givenUp = before.GivenUp.Where(entry => entry.Value > draft.NowUnixMs && !fresh.Contains(IPAddress.Parse(entry.Key)))
            .ToDictionary();
        foreach (var address in gone)
            givenUp[address.ToString()] = RestsUntil(draft, before);
        return after with { GivenUp = givenUp };
    }

    private static HashSet<AddressFamily> FamiliesOf(FloatingVip vip) =>
        [.. vip.Addresses.Select(text => VirtualAddress.Parse(text).Address.AddressFamily)];

    private static List<IPAddress> AddressesOf(FloatingVip vip) => [.. vip.AllAddresses.Select(text => VirtualAddress.Parse(text).Address)];
}
