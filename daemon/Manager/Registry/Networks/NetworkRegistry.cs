using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Overlay;

namespace OverlayNet.Daemon.Registry;

/// <summary>Creates, updates and removes networks.</summary>
public sealed class NetworkRegistry(RegistryCore core)
{
    public async Task<Written<Network>> CreateAsync(
        NetworkCreateRequest request, string by = "local", CancellationToken cancel = default)
    {
        var wanted = NetworkSettings.Parse(request);
        var id = Keys.NewId();
        var written = await core.WriteAsync(draft => PlanNetwork(draft, wanted, request, id), cancel);
        core.Record(Kinds.Network, "create", written.Value.Name, by, written.Revision,
            $"VNI {written.Value.Vni}, {string.Join(", ", written.Value.Subnets())}");
        return written;
    }

    /// <summary>Changes a network's labels, encryption and policy, and the name of one that no container is on.</summary>
    public async Task<Written<Network>> UpdateAsync(
        string reference, NetworkSpec request, string by = "local", CancellationToken cancel = default, long? asOf = null)
    {
        var before = Resolve.Network(core.Current, reference);
        var id = before.Id;
        var written = await core.WriteAsync(
            draft =>
            {
                var network = before = draft.Require(Kinds.Network, id, reference, asOf);
                var after = WithPolicyOf(request, draft, NetworkOptions.Set.Store(network, request, isNew: false));
                NetworkOptions.Set.CheckRanges(after);
                if (after.Encrypted != network.Encrypted)
                    CheckEncryption(draft, after);
                if (after.Multicast && !network.Multicast)
                    RequireMulticast(draft.Snapshot);
                if (after != network)
                    draft.Put(after);
                return request is NetworkUpdateRequest { Name: { } name }
                    ? PlanNetworkName(draft, after, Names.Label("name", name)) : after;
            }, cancel);
        if (written.Value.Name != before.Name || request is not { Labels: null, Encrypted: null, Multicast: null })
            core.Record(Kinds.Network, "update", written.Value.Name, by, written.Revision,
                written.Value.Name != before.Name ? $"renamed from {before.Name}"
                : written.Value.Multicast != before.Multicast ? $"multicast turned {(before.Multicast ? "off" : "on")}"
                : written.Value.Encrypted == before.Encrypted ? "labels"
                : before.Encrypted ? "encryption turned off" : "encrypted");
        RecordPolicy(before, written, by);
        return written;
    }

    public async Task<Written<Network>> ChangePolicyAsync(string reference, PolicyChange change, string by, CancellationToken cancel)
    {
        var before = Resolve.Network(core.Current, reference);
        var written = await core.WriteAsync(
            draft =>
            {
                before = draft.Require(Kinds.Network, before.Id, reference, asOf: null);
                var after = PolicyAccess.Change(draft.Snapshot, before, () => PolicySyntax.Apply(before, change, draft.NowUnixMs));
                if (after != before)
                    draft.Put(after);
                return after;
            }, cancel);
        RecordPolicy(before, written, by);
        return written;
    }

    /// <summary>Removes a network that nothing is on; nodes' own endpoints go with it.</summary>
    public async Task<Written<Network>> RemoveAsync(string reference, string by = "local", CancellationToken cancel = default,
        long? asOf = null)
    {
        var id = Resolve.Network(core.Current, reference).Id;
        var written = await core.WriteAsync(draft => PlanRemoval(draft, draft.Require(Kinds.Network, id, reference, asOf)), cancel);
        core.Record(Kinds.Network, "remove", written.Value.Name, by, written.Revision);
        await RegistrySweeper.FreeOrphansAsync(core, cancel);
        return written;
    }

    /// <summary>Throws what <see cref="RemoveAsync"/> would, and removes nothing.</summary>
    public Network CheckRemoval(string reference) =>
        core.DryRun(draft => PlanRemoval(draft, Resolve.Network(draft.Snapshot, reference)));

    /// <summary>Removes every network without containers and services.</summary>
    public async Task<Written<IReadOnlyList<Network>>> PruneAsync(string by = "local", CancellationToken cancel = default)
    {
        var removed = new List<Network>();
        var revision = core.Current.Revision;
        foreach (var network in core.Current.Networks.Values.OrderBy(n => n.Name, StringComparer.Ordinal))
        {
            if (!IsUnused(core.Current, network))
                continue;
            try
            {
                var written = await RemoveAsync(network.Id, by, cancel);
                removed.Add(written.Value);
                revision = written.Revision;
            }
            catch (RegistryException e) when (e.Error.Code is "network-in-use" or ErrorCodes.NotFound)
            {
                // Taken into use, or removed, since it was looked at.
            }
        }
        return new Written<IReadOnlyList<Network>>(removed, revision);
    }

    private static Network WithPolicyOf(NetworkSpec request, Draft draft, Network network) =>
        PolicyAccess.Change(draft.Snapshot, network, () => PolicySyntax.Replace(network, request, draft.NowUnixMs));

    private void RecordPolicy(Network before, Written<Network> after, string by)
    {
        static List<string> Lines(NetworkPolicy? policy) => policy is null ? [] :
        [
            .. policy.Ingress.Select(mode => $"ingress {mode}"), .. policy.Egress.Select(mode => $"egress {mode}"),
            .. policy.Allow.Select(rule => $"allow {rule}"),
        ];
        var (old, now) = (Lines(before.Policy), Lines(after.Value.Policy));
        if (now.Except(old).Select(line => $"+{line}").Concat(old.Except(now).Select(line => $"-{line}")).ToList() is [_, ..] changes)
            core.Record(Kinds.Network, "policy", after.Value.Name, by, after.Revision, Names.Some(changes));
    }

    private static void RequireMulticast(Snapshot snapshot) =>
        NewCapabilities.RequireFeature(snapshot, NetworkOptions.MulticastFeature, "multicast", "leave --multicast out");

    private static bool IsUnused(Snapshot snapshot, Network network) => snapshot.EgressOf(network.Id) is []
        && !snapshot.ServicesOf(network).Any() && snapshot.EndpointsOf(network).All(e => e.Kind == EndpointKind.Node);

    private Network PlanNetwork(Draft draft, Network wanted, NetworkSpec request, string id)
    {
        if (draft.Snapshot.Networks.TryGetValue(id, out var existing))
            return existing;
        if (draft.Snapshot.Named(Kinds.Network, wanted.Name).Any())
            throw Refuse.Conflict("name-taken", "name", wanted.Name, "a network with this name already exists",
                "choose another name, or remove that network first");
        var subnet4 = wanted.Subnet4;
        if (subnet4 is null && wanted.Subnet6 is null)
            subnet4 = SubnetAllocation.NextSubnet(draft.State);
        foreach (var subnet in new[] { subnet4, wanted.Subnet6 })
        {
            if (subnet is not null)
                SubnetAllocation.CheckOverlap(draft.Snapshot, subnet.Value, wanted.AllowOverlap);
        }
        if (wanted.Encrypted)
            EncryptionRules.RequireTunnels(draft.Snapshot.DataNodes, "encrypted", "true", wanted.Subnet6 is not null);
        if (wanted.Multicast)
            RequireMulticast(draft.Snapshot);
        CheckMtu(draft.Snapshot, wanted);
        NetworkOptions.Set.CheckRanges(wanted);
        var vni = ChooseVni(draft, wanted.Vni == 0 ? null : wanted.Vni);
        var gateway4 = subnet4 is null ? null : wanted.Gateway4 ?? Prefixes.At(subnet4.Value, 1);
        var gateway6 = wanted.Subnet6 is null ? null : wanted.Gateway6 ?? Prefixes.At(wanted.Subnet6.Value, 1);
        foreach (var gateway in new[] { gateway4, gateway6 }.OfType<IPAddress>())
            SubnetAllocation.CheckGateway(draft.Snapshot, gateway);
        var network = wanted with
        {
            Id = id,
            Vni = vni,
            Subnet4 = subnet4,
            Gateway4 = gateway4,
            Gateway6 = gateway6,
            GatewayMac = MacAddresses.Derive(id, (gateway4 ?? gateway6)!),
            CreatedAtUnixMs = draft.NowUnixMs,
        };
        network = WithPolicyOf(request, draft, network);
        Insert(draft, network);
        if (wanted.Vni == 0)
            draft.Mark(Keys.LastVni, Names.Text(vni));
        return network;
    }

    /// <summary>Stores a new network with its index keys.</summary>
    internal static void Insert(Draft draft, Network network)
    {
        draft.Put(network);
        draft.Claim(Keys.NetworkName(network.Name), network.Id);
        draft.Claim(Keys.Vni(network.Vni), network.Id);
        draft.GuardUnchanged(Keys.Subnets);
        draft.Mark(Keys.Subnets, network.Id);
    }

    private static Network PlanRemoval(Draft draft, Network network)
    {
        var id = network.Id;
        var users = draft.Snapshot.ServicesOf(network).Select(s => $"service '{s.Name}'")
            .Concat(draft.Snapshot.EndpointsOf(network).Where(e => e.Kind == EndpointKind.Container).Select(e => $"endpoint '{e.Name}'"))
            .ToList();
        if (users.Count > 0)
            throw Refuse.Conflict("network-in-use", "network", network.Name, $"the network is in use by {Names.Some(users)}",
                "detach the endpoints ('overlaynet detach') and remove the services ('overlaynet service rm') first");
        if (draft.Snapshot.EgressOf(id) is [var (vip, _), ..])
            throw Refuse.Conflict("network-in-use", "network", network.Name, $"floating VIP '{vip.Name}' has egress rules for the network",
                "remove them first, with 'overlaynet egress rm'");
        draft.GuardUnchanged(Keys.Egress(id));
        if (draft.State.Key(Keys.Egress(id)).Mod != 0)
            draft.Release(Keys.Egress(id));
        draft.Delete(Kinds.Network.Key(id));
        draft.GuardUnchanged(Keys.Allocation(id));
        draft.Release(Keys.Allocation(id));
        draft.Release(Keys.NetworkName(network.Name));
        draft.Release(Keys.Vni(network.Vni));
        if (draft.State.Key(Keys.UnconfirmedEncryption(id)).Mod != 0)
            draft.Release(Keys.UnconfirmedEncryption(id));
        foreach (var endpoint in draft.Snapshot.EndpointsOf(network))
            EndpointPlans.Remove(draft, network, endpoint);
        return network;
    }

    internal static int ChooseVni(Draft draft, int? wanted)
    {
        if (wanted is { } vni)
        {
            return draft.Snapshot.NetworkWithVni(vni) is { Name: var owner }
                ? throw Refuse.Conflict("vni-taken", "vni", Names.Text(vni), $"network '{owner}' already uses this VNI",
                    "choose another VNI, or leave it out to have one assigned automatically")
                : vni;
        }
        // The next after the last, not the lowest free one: a node that lags behind may still carry a removed network's frames.
        for (var (tries, next) = (0, draft.State.LastVni + 1); tries <= draft.Snapshot.Networks.Count + 1; tries++, next++)
        {
            if (next is < NetworkSettings.FirstAutomaticVni or > NetworkSettings.MaxVni)
                next = NetworkSettings.FirstAutomaticVni;
            if (draft.Snapshot.NetworkWithVni(next) is null)
                return next;
        }
        throw Refuse.Conflict("vni-exhausted", "vni", null, "every VNI is taken", "remove networks that are no longer needed");
    }

    private static void CheckMtu(Snapshot snapshot, Network network)
    {
        foreach (var node in snapshot.DataNodes)
        {
            var max = NetworkMtu.MaxAt(snapshot, network, node);
            if (network.Subnet6 is not null && max < OverlayMtu.MinIPv6)
            {
                if (FragmentationRemedy(snapshot, node) is { } remedy)
                    throw Refuse.Invalid("mtu-too-small", "subnet6", network.Subnet6.ToString(),
                        $"the MTU {node.UnderlayMtu} of node '{node.Name}' leaves {max} bytes inside VXLAN, but IPv6 needs 1280",
                        $"leave --subnet6 out, raise that node's MTU to {node.UnderlayMtu + OverlayMtu.MinIPv6 - max}, or {remedy}");
                max = OverlayMtu.MinIPv6;
            }
            if (network.Mtu > max)
                throw Refuse.Invalid("mtu-too-large", "mtu", Names.Text(network.Mtu),
                    $"node '{node.Name}' supports an MTU of at most {max} (its underlay MTU {node.UnderlayMtu} minus " +
                        "the encapsulation overhead)",
                    $"use {max} or less, or 0 to derive the MTU from the underlay");
        }
    }

    /// <summary>Linux does not fragment VXLAN over IPv6, and on one LAN no router fragments what a wider neighbour sends.</summary>
    /// <returns>Null: packets that exceed the node's MTU reach it in fragments.</returns>
    private static string? FragmentationRemedy(Snapshot snapshot, Node node) =>
        Prefixes.Bits(node.Address) == 128 ? "give the nodes IPv4 addresses"
        : snapshot.DataNodes.FirstOrDefault(other => other.UnderlayMtu > node.UnderlayMtu
            && other.Lans?.Any(lan => lan.Contains(node.Address)) == true) is { } wider
            ? $"give its neighbour '{wider.Name}' the same MTU"
            : null;

    private static void CheckEncryption(Draft draft, Network network)
    {
        var (nodes, value) = (draft.Snapshot.DataNodes, network.Encrypted ? "true" : "false");
        if (network.Encrypted)
            EncryptionRules.RequireTunnels(nodes, "encrypted", value, network.Subnet6 is not null);
        CheckMtu(draft.Snapshot, network);
        if (nodes.FirstOrDefault(node => node.State != NodeState.Ready) is { } silent)
            throw Refuse.Conflict("node-not-ready", "encrypted", value,
                $"node '{silent.Name}' is unreachable and would keep sending with the old encryption setting",
                $"bring the node back, or remove it with 'overlaynet node rm {silent.Name}'");
    }

    private static Network PlanNetworkName(Draft draft, Network network, string name)
    {
        if (name == network.Name)
            return network;
        if (draft.Snapshot.Find(Kinds.Network, name).Value is { } other && other.Name == name)
            throw Refuse.Conflict("name-taken", "name", name, "a network with this name already exists",
                "choose another name, or remove that network first");
        if (draft.Snapshot.EndpointsOf(network).Any())
            throw Refuse.Conflict("network-in-use", "network", network.Name, "the network cannot be renamed while containers are attached",
                "detach the containers first");
        // Whatever comes into the network meanwhile puts this key.
        draft.GuardUnchanged(Keys.Allocation(network.Id));
        return Rename(draft, network, name);
    }

    /// <summary>Gives a network a name that the caller knows to be free.</summary>
    internal static Network Rename(Draft draft, Network network, string name)
    {
        var renamed = network with { Name = name };
        draft.Put(renamed);
        draft.Release(Keys.NetworkName(network.Name));
        draft.Claim(Keys.NetworkName(name), network.Id);
        return renamed;
    }
}
