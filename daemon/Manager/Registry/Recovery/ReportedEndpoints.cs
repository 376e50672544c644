using System.Net;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Plans the return of a running container into a restored registry, one transaction at a time.</summary>
internal static class ReportedEndpoints
{
    /// <summary>Plans the next step: its network, its services, clearing its addresses, and last the endpoint itself.</summary>
    /// <returns>What the operator should know about this step.</returns>
    /// <exception cref="RegistryException">The container cannot be kept.</exception>
    public static RestoreConflict? Plan(Draft draft, Endpoint endpoint, AssertRequest report)
    {
        Names.Id("id", endpoint.Id);
        Names.Served("name", endpoint.Name);
        var stored = draft.Snapshot.Endpoints.GetValueOrDefault(endpoint.Id);
        if (stored is not null && (stored.NodeId, stored.Kind) != (endpoint.NodeId, endpoint.Kind))
            throw Refuse.Conflict("id-taken", "id", endpoint.Id, $"endpoint '{stored.Name}' has this id", "attach the container again");
        if (stored is not null && !IsOutdated(stored, endpoint))
            return null;
        if (!draft.Snapshot.Networks.TryGetValue(endpoint.NetworkId, out var network))
            return ReportedNetworks.PlanMissing(draft, report.Networks.FirstOrDefault(one => one.Id == endpoint.NetworkId)
                ?? throw Refuse.Conflict("network-gone", "network", endpoint.NetworkId, "the network no longer exists in the cluster",
                    "attach the container to another network"));
        ReportedObjects.CheckAddresses(network, endpoint.Address4, endpoint.Address6);
        (endpoint, var conflict) = PlanServices(draft, network, endpoint, report);
        if (!draft.IsEmpty)
            return conflict;
        if (stored is null)
            return Insert(draft, network, endpoint, report);
        var isSame = (stored.NetworkId, stored.Mac, EndpointPlans.Addresses(stored))
            == (network.Id, endpoint.Mac, EndpointPlans.Addresses(endpoint));
        if (isSame && (stored.Name == endpoint.Name || stored.Unconfirmed))
            draft.Put(endpoint with { Name = stored.Name });
        else
            EndpointPlans.RemoveContainer(draft, stored);
        return null;
    }

    /// <summary>Plans the next step towards having every service that a container serves.</summary>
    /// <returns>If nothing is left to plan, the endpoint with the ids that these services have in the registry.</returns>
    public static (Endpoint Endpoint, RestoreConflict? Conflict) PlanServices(
        Draft draft, Network network, Endpoint endpoint, AssertRequest report)
    {
        foreach (var service in report.Services.Where(one => endpoint.Serves(one.Id) && !draft.Snapshot.Services.ContainsKey(one.Id)))
        {
            var namesake = ServedNames.OwnerOf(draft.Snapshot, network, service.Name);
            var conflict = FreeVips(draft, network, service, namesake);
            if (!draft.IsEmpty)
                return (endpoint, conflict);
            if (namesake is null)
                return (endpoint, ReportedObjects.PlanService(draft, network, service));
            if (ReportedObjects.PlanWithdrawal(draft, namesake, service) is { } withdrawal)
                return (endpoint, withdrawal);
            if (ReportedObjects.TakeVips(draft, network, namesake, service))
                return (endpoint, null);
            endpoint = WithService(endpoint, service.Id, namesake.Id);
        }
        return (ServedServices.Keep(endpoint, id => draft.Snapshot.Services.GetValueOrDefault(id)?.NetworkId == network.Id), null);
    }

    /// <summary>Keeps another node's container reachable until that node reports for itself.</summary>
    public static RestoreConflict? PlanUnconfirmed(Draft draft, Endpoint endpoint, AssertRequest report)
    {
        var stored = draft.Snapshot.Endpoints.GetValueOrDefault(endpoint.Id);
        if (!HasNotReported(draft, endpoint.NodeId) || stored?.CreatedAtUnixMs > endpoint.CreatedAtUnixMs)
            return null;
        draft.GuardUnchanged(Keys.Recovery);
        // One node must not choose a namespace or a check's program for another.
        endpoint = endpoint with
        {
            Unconfirmed = true,
            Netns = "",
            Health = null,
            FurtherServices = [.. endpoint.FurtherServices.Select(further => further with { Health = null })],
        };
        return stored?.CreatedAtUnixMs == endpoint.CreatedAtUnixMs
            ? ReportedSettings.PlanUnconfirmed(draft, endpoint, report)
            : Plan(draft, endpoint, report);
    }

    /// <summary>
    /// Frees an address in a full subnet by removing the oldest container that its node has not confirmed. One that still runs returns
    /// with that node's report.
    /// </summary>
    /// <returns>Whether there was one.</returns>
    public static bool MakeRoom(Draft draft, Endpoint endpoint)
    {
        if (!draft.Snapshot.Networks.TryGetValue(endpoint.NetworkId, out var network)
            || draft.Snapshot.EndpointsOf(network).Where(one => one.Kind == EndpointKind.Container && one.NodeId != endpoint.NodeId
                && IsSuperseded(draft, one, endpoint)).MinBy(one => (one.Unconfirmed, one.CreatedAtUnixMs)) is not { } oldest)
            return false;
        EndpointPlans.RemoveContainer(draft, oldest);
        return true;
    }

    public static RestoreConflict Disconnected(Snapshot registry, Endpoint endpoint, string reason)
    {
        var network = registry.Networks.GetValueOrDefault(endpoint.NetworkId);
        string[] words =
        [
            "--network", network?.Name ?? "NETWORK", "--netns", endpoint.Netns, "--name", endpoint.Name, "--interface", endpoint.Interface,
            .. Each("--service", endpoint.Served().Where(registry.Services.ContainsKey).Select(id => registry.Services[id].Name)),
            .. Each("--mac", EndpointPlans.HasOwnMac(endpoint) && MacHolder(registry, network, endpoint) is null ? [endpoint.Mac] : []),
            .. Each("--weight", endpoint.Weight == 1 ? [] : [Names.Text(endpoint.Weight)]),
            .. Each("--alias", endpoint.Aliases),
            .. Each("--label", endpoint.Labels.Select(label => $"{label.Key}={label.Value}")),
        ];
        static IEnumerable<string> Each(string flag, IEnumerable<string> values) => values.SelectMany(value => new[] { flag, value });
        var isComplete = network is not null && endpoint.Health is null
            && words.All(word => word.All(letter => char.IsAsciiLetterOrDigit(letter) || "/._-=:".Contains(letter)));
        return new RestoreConflict
        {
            Object = endpoint.Name,
            Message = $"container '{endpoint.Name}' was disconnected by a conflict after a restore or rollback: {reason}",
            Remedy = Reserves.BelongsToRuntime(endpoint) ? "restart the container, which gives it a new address"
                : isComplete ? $"to give it a new address, run: overlaynet attach {string.Join(' ', words)}"
                : "restart the container, or repeat its 'overlaynet attach' command without --ip",
            Netns = endpoint.Netns,
            NetworkId = endpoint.NetworkId,
        };
    }

    /// <summary>The registry has an earlier run of the container, or has it from before it was fully attached.</summary>
    private static bool IsOutdated(Endpoint stored, Endpoint reported) => stored.Unconfirmed
        || stored.CreatedAtUnixMs < reported.CreatedAtUnixMs
        || (stored.CreatedAtUnixMs == reported.CreatedAtUnixMs && stored.State == EndpointState.Starting
            && (reported.State != EndpointState.Starting || stored.Netns != reported.Netns));

    public static bool HasNotReported(Draft draft, string nodeId) =>
        draft.Snapshot.Nodes.TryGetValue(nodeId, out var node) && (node.Unadmitted || draft.State.Recovery.Expects(nodeId));

    /// <summary>A later container has got the rival's name or address, and the rival's node has not said that it still runs.</summary>
    private static bool IsSuperseded(Draft draft, Endpoint rival, Endpoint endpoint) =>
        rival.CreatedAtUnixMs < endpoint.CreatedAtUnixMs && HasNotReported(draft, rival.NodeId);

    private static Endpoint? MacHolder(Snapshot registry, Network? network, Endpoint endpoint) =>
        network is null ? null : registry.EndpointsOf(network).FirstOrDefault(one => one.Mac == endpoint.Mac && one.Id != endpoint.Id);

    private static string OwnerOf(Draft draft, Network network, IPAddress address) =>
        draft.State.Addresses(network.Id).Entries.GetValueOrDefault(address).Owner?.Split('/')[^1] ?? "";

    /// <summary>Takes a reported service's VIP from one older holder, which must have given it up for the service to get it.</summary>
    private static RestoreConflict? FreeVips(Draft draft, Network network, Service service, Service? namesake)
    {
        foreach (var owner in new[] { service.Vip4, service.Vip6 }.OfType<IPAddress>().Select(vip => OwnerOf(draft, network, vip)))
        {
            if (owner != namesake?.Id && draft.Snapshot.Services.TryGetValue(owner, out var older)
                && older.CreatedAtUnixMs < service.CreatedAtUnixMs)
                return ReportedObjects.MoveService(draft, network, older);
            if (!draft.Snapshot.Endpoints.TryGetValue(owner, out var rival) || rival.CreatedAtUnixMs >= service.CreatedAtUnixMs
                || !HasNotReported(draft, rival.NodeId))
                continue;
            if (rival.Kind == EndpointKind.Node)
                MoveNodeEndpoint(draft, network, rival);
            else
                EndpointPlans.RemoveContainer(draft, rival);
            break;
        }
        return null;
    }

    private static RestoreConflict? Insert(Draft draft, Network network, Endpoint endpoint, AssertRequest report)
    {
        foreach (var address in Reserves.AddressesOf(endpoint))
        {
            var owner = OwnerOf(draft, network, address);
            if (draft.Snapshot.Services.TryGetValue(owner, out var service))
                return ReportedObjects.MoveService(draft, network, service);
            if (!draft.Snapshot.Endpoints.TryGetValue(owner, out var rival))
                continue;
            if (rival.Kind == EndpointKind.Node)
                MoveNodeEndpoint(draft, network, rival);
            else if (IsSuperseded(draft, rival, endpoint))
                EndpointPlans.RemoveContainer(draft, rival);
            else
                throw Refuse.Conflict("address-taken", "ip", address.ToString(),
                    $"container '{rival.Name}' on node '{draft.Snapshot.Nodes[rival.NodeId].Name}' now has this address",
                    "attach the container again");
            return null;
        }

        if (EndedRival(draft, network, endpoint, report) is { } ended)
        {
            EndpointPlans.RemoveContainer(draft, ended);
            return null;
        }

        RestoreConflict? conflict = null;
        if (draft.Snapshot.EndpointsNamed(endpoint.Name, network).FirstOrDefault(one => one.Kind == EndpointKind.Container) is { } namesake)
        {
            if (IsSuperseded(draft, namesake, endpoint))
            {
                EndpointPlans.RemoveContainer(draft, namesake);
                return null;
            }
            endpoint = endpoint with { Name = ReportedObjects.OtherName(endpoint.Name) };
            conflict = ReportedObjects.SameName(namesake.Name, endpoint);
        }
        // Another report is being committed with this address; the node tries again.
        if (draft.Reclaim(network, Kinds.Endpoint.Key(endpoint.Id), endpoint.Address4, endpoint.Address6) is { } busy)
            throw Refuse.Unavailable(busy);
        EndpointPlans.Insert(draft, network, endpoint);
        EnsureNodeEndpoint(draft, network, draft.Snapshot.Nodes[endpoint.NodeId], report);
        return conflict;
    }

    /// <summary>An earlier container that has the endpoint's MAC, or an address that its node has in the network by now.</summary>
    private static Endpoint? EndedRival(Draft draft, Network network, Endpoint endpoint, AssertRequest report)
    {
        if (draft.State.Key(Keys.Mac(network.Id, endpoint.Mac)).Mod != 0
            && MacHolder(draft.Snapshot, network, endpoint) is { Kind: EndpointKind.Container } twin && IsSuperseded(draft, twin, endpoint))
            return twin;
        return MissingNodeEndpoint(draft, network, endpoint.NodeId, report) is not { } own ? null
            : Reserves.AddressesOf(own).Select(address => draft.Snapshot.Endpoints.GetValueOrDefault(OwnerOf(draft, network, address)))
                .FirstOrDefault(rival => rival is { Kind: EndpointKind.Container } && IsSuperseded(draft, rival, own));
    }

    /// <summary>A node's own endpoint in a network, if the report has it and the registry does not.</summary>
    private static Endpoint? MissingNodeEndpoint(Draft draft, Network network, string nodeId, AssertRequest report) =>
        Snapshot.NodeEndpointId(nodeId, network.Id) is var id && draft.Snapshot.Endpoints.ContainsKey(id) ? null
            : report.Endpoints.Concat(report.Others).FirstOrDefault(one => one.Id == id);

    /// <summary>With the reported addresses where they are free, because connections from the host use them.</summary>
    private static void EnsureNodeEndpoint(Draft draft, Network network, Node node, AssertRequest report)
    {
        if (MissingNodeEndpoint(draft, network, node.Id, report) is { } own
            && draft.Reclaim(network, Kinds.Endpoint.Key(own.Id), own.Address4, own.Address6) is null)
        {
            ReportedObjects.CheckAddresses(network, own.Address4, own.Address6);
            EndpointPlans.Insert(draft, network,
                Reserves.NewNodeEndpoint(node, network, own.Address4, own.Address6) with { CreatedAtUnixMs = own.CreatedAtUnixMs });
            return;
        }
        EndpointPlans.EnsureNodeEndpoint(draft, network, node);
    }

    private static void MoveNodeEndpoint(Draft draft, Network network, Endpoint own)
    {
        EndpointPlans.Remove(draft, network, own);
        var (address4, address6) = draft.Allocate(network, Kinds.Endpoint.Key(own.Id), null, null, "ip", "ip6");
        var moved = Reserves.NewNodeEndpoint(draft.Snapshot.Nodes[own.NodeId], network, address4, address6);
        EndpointPlans.Insert(draft, network, moved with { CreatedAtUnixMs = draft.NowUnixMs });
    }

    private static Endpoint WithService(Endpoint endpoint, string from, string to) => endpoint.Serves(to) ? endpoint : endpoint with
    {
        ServiceId = endpoint.ServiceId == from ? to : endpoint.ServiceId,
        FurtherServices = [.. endpoint.FurtherServices.Select(one => one.ServiceId == from ? one with { ServiceId = to } : one)],
    };
}
