using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Plans the return of the networks that running containers need, with the names and VNIs that they have on the nodes.</summary>
internal static class ReportedNetworks
{
    /// <summary>Only an operator turns encryption off, never a restore or rollback.</summary>
    public static RestoreConflict? PlanEncryption(Draft draft, Network reported)
    {
        if ((draft.Snapshot.Networks.GetValueOrDefault(reported.Id)
                ?? EncryptionRules.UnencryptedNamesake(draft.Snapshot, reported)) is not { } stored
            || stored.Encrypted == reported.Encrypted)
            return null;
        if (stored.Encrypted)
            return RestoreConflicts.Of(stored.Name,
                $"network '{stored.Name}' is encrypted again, so nodes that are unadmitted or have no WireGuard cannot use it",
                $"if encryption was turned off on purpose, use 'overlaynet network update --encrypted=false {stored.Name}'", stored.Id);
        draft.Put(stored with { Encrypted = true });
        return null;
    }

    /// <inheritdoc cref="PolicyAccess.Outlasts"/>
    public static RestoreConflict? PlanPolicy(Draft draft, Network reported)
    {
        if (draft.Snapshot.Networks.GetValueOrDefault(reported.Id) is { } stored && PolicyAccess.Outlasts(reported, stored))
            draft.Put(stored with { Policy = PolicyOf(reported) });
        return null;
    }

    /// <summary>Keeps the newer name of a network with running containers, which would get new interfaces under another.</summary>
    public static RestoreConflict? PlanName(Draft draft, Network reported)
    {
        if (draft.Snapshot.Networks.GetValueOrDefault(reported.Id) is { } stored
            && draft.Snapshot.Networks.Values.All(other => other.Name != reported.Name))
            NetworkRegistry.Rename(draft, stored, Names.Label("name", reported.Name));
        return null;
    }

    /// <summary>
    /// Plans the next step towards having a network that the registry lacks. Of two networks with one name, the newer keeps it.
    /// Overlapping subnets stay, isolated from each other.
    /// </summary>
    public static RestoreConflict? PlanMissing(Draft draft, Network network)
    {
        Validate(network);
        var (name, others) = (network.Name, draft.Snapshot.Networks.Values);
        var namesake = others.FirstOrDefault(other => other.Name == name);
        if (namesake?.CreatedAtUnixMs < network.CreatedAtUnixMs)
            return Renamed(NetworkRegistry.Rename(draft, namesake, ReportedObjects.OtherName(name)));
        var holder = others.FirstOrDefault(other => other.Vni == network.Vni);
        if (holder is not null && GivesUpVni(draft.Snapshot, holder, network))
        {
            holder = holder with { Vni = NetworkRegistry.ChooseVni(draft, null), VniGiven = false };
            draft.Put(holder);
            draft.Release(Keys.Vni(network.Vni));
            draft.Claim(Keys.Vni(holder.Vni), holder.Id);
            return Renumbered(holder);
        }
        var rivals = others.Where(other => !network.AllowOverlap && !other.AllowOverlap && other.Subnets()
            .Any(theirs => network.Subnets().Any(ours => Prefixes.Overlap(ours, theirs)))).ToList();
        foreach (var rival in rivals)
            draft.Put(rival with { Superseded = true });
        var overlapping = rivals.FirstOrDefault();
        var kept = network with
        {
            Policy = PolicyOf(network),
            Name = namesake is null ? name : ReportedObjects.OtherName(name),
            Vni = NetworkRegistry.ChooseVni(draft, holder is null ? network.Vni : null),
            VniGiven = network.VniGiven && holder is null,
            AllowOverlap = network.AllowOverlap || overlapping is not null,
        };
        NetworkRegistry.Insert(draft, kept);
        return namesake is not null ? Renamed(kept)
            : overlapping is not null ? RestoreConflicts.Of(name,
                $"network '{name}' was kept for its running containers, and overlaps network '{overlapping.Name}'; " +
                    "hosts reach only the former",
                "remove the network that is no longer needed with 'overlaynet network rm'", overlapping.Id)
            : holder is not null ? Renumbered(kept)
            : null;

        RestoreConflict Renamed(Network older) => RestoreConflicts.Of(name,
            $"two networks were named '{name}'; the older one is now '{older.Name}'",
            $"if it is no longer needed, remove it with 'overlaynet network rm {older.Name}'", older.Id);

        RestoreConflict Renumbered(Network moved) => RestoreConflicts.Of(moved.Name,
            $"two networks had VNI {network.Vni}; '{moved.Name}' now has VNI {moved.Vni}",
            "update anything that depends on the VNI, such as a cluster file, or remove the network that is no longer needed", moved.Id);
    }

    /// <summary>An unadmitted node gets no updates, so it would not learn that the reported network has another VNI.</summary>
    private static bool GivesUpVni(Snapshot registry, Network holder, Network reported) =>
        holder.CreatedAtUnixMs < reported.CreatedAtUnixMs || !registry.EndpointsOf(holder).Any()
        || registry.Nodes.Values.Any(node => node.Unadmitted);

    /// <summary>Parsed again, because no node could apply a network whose policy is malformed.</summary>
    private static NetworkPolicy? PolicyOf(Network reported) => reported.Policy is not { } policy ? null
        : PolicyAccess.Checked(() => PolicySyntax.Apply(reported with { Policy = null },
            new() { Allow = [.. policy.Allow], Ingress = [.. policy.Ingress], Egress = [.. policy.Egress] }, policy.ChangedAtUnixMs));

    /// <summary>The hosts' routes are not compared: one may be newer than the network, or of a node that has left.</summary>
    private static void Validate(Network network)
    {
        Names.Id("id", network.Id);
        NetworkSettings.Parse(new NetworkCreateRequest
        {
            Name = network.Name,
            Subnet = network.Subnet4?.ToString(),
            Subnet6 = network.Subnet6?.ToString(),
            IpRange = network.IpRange4?.ToString(),
            Gateway = network.Gateway4?.ToString(),
            Gateway6 = network.Gateway6?.ToString(),
            Vni = network.Vni,
            Mtu = network.Mtu,
        });
        ReportedObjects.CheckAddresses(network, network.Gateway4, network.Gateway6);
    }
}
