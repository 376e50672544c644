using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Creates, updates and removes endpoints.</summary>
/// <param name="isNodeSilent">Whether this manager has had no heartbeat from a node for a number of seconds.</param>
public sealed class EndpointRegistry(RegistryCore core, Func<string, int, bool> isNodeSilent)
{
    /// <summary>
    /// Records an endpoint with addresses of its own, in one commit; the first of a node on a network brings the node's own
    /// endpoint there with it. The same id again gives what is there.
    /// </summary>
    public async Task<Written<Endpoint>> CreateAsync(
        EndpointCreateRequest request, string by = "local", CancellationToken cancel = default)
    {
        var template = EndpointPlans.Template(request);
        var (ip, ip6) = (Names.OptionalAddress("ip", request.Ip, 32), Names.OptionalAddress("ip6", request.Ip6, 128));
        await MakeRoomAsync(request, cancel);
        var isNew = false;
        var written = await core.WriteAsync(
            draft => EndpointPlans.Create(draft, template, request.Network, request.Service, request.Health, ip, ip6, request.Mac,
                out isNew),
            cancel);
        if (isNew)
            core.Record(Kinds.Endpoint, "create", template.Name, by, written.Revision, EndpointPlans.Addresses(written.Value));
        return written;
    }

    public async Task<Written<Endpoint>> UpdateAsync(
        string reference, string? network, EndpointUpdateRequest request, string by = "local", CancellationToken cancel = default)
    {
        var id = Resolve.Endpoint(core.Current, reference, network).Id;
        var changes = false;
        var written = await core.WriteAsync(
            draft =>
            {
                var before = draft.Require(Kinds.Endpoint, id, reference);
                var after = EndpointUpdate.Plan(draft, before, request);
                changes = !ReferenceEquals(after, before);
                return after;
            }, cancel);
        if (!changes)
            return written;
        core.Record(Kinds.Endpoint, "update", written.Value.Name, by, written.Revision,
            $"{written.Value.State}, weight {written.Value.Weight}".ToLowerInvariant() +
                (RuntimeStates.Of(written.Value).Explain() is { } reason ? $", but {reason}" : ""));
        return written;
    }

    /// <inheritdoc cref="EndpointPlans.Commit"/>
    public async Task<Written<Endpoint>> CommitAsync(Endpoint endpoint, string by = "local", CancellationToken cancel = default)
    {
        // Validated like a request to create it.
        EndpointPlans.Template(new EndpointCreateRequest
        {
            Id = endpoint.Id,
            Name = endpoint.Name,
            Kind = endpoint.Kind,
            NodeId = endpoint.NodeId,
            Network = endpoint.NetworkId,
            Weight = endpoint.Weight,
            Aliases = [.. endpoint.Aliases],
            Netns = endpoint.Netns,
            Interface = endpoint.Interface,
            Labels = new(endpoint.Labels),
        });
        var written = await core.WriteAsync(draft => EndpointPlans.Commit(draft, endpoint), cancel);
        core.Record(Kinds.Endpoint, "create", endpoint.Name, by, written.Revision,
            $"{EndpointPlans.Addresses(endpoint)}, from the node's reserve");
        return written;
    }

    /// <inheritdoc cref="EndpointPlans.RemoveContainer"/>
    public async Task<Written<Endpoint>> RemoveAsync(
        string reference, string? network, string by = "local", CancellationToken cancel = default)
    {
        var endpoint = Resolve.Endpoint(core.Current, reference, network);
        if (endpoint.Kind == EndpointKind.Node)
            throw Refuse.Conflict("node-endpoint", "endpoint", endpoint.Name,
                "this is the node's own endpoint, which is removed automatically with the node's last container on the network",
                "detach the containers of that node from the network");
        var written = await core.WriteAsync(
            draft =>
            {
                var current = draft.Require(Kinds.Endpoint, endpoint.Id, reference);
                EndpointPlans.RemoveContainer(draft, current);
                return current;
            }, cancel);
        // Two removals at once may each have left the node's own endpoint to the other.
        var left = await core.WriteAsync(
            draft => draft.Snapshot.Networks.TryGetValue(endpoint.NetworkId, out var home)
                && EndpointPlans.RemoveNodeEndpointWithout(draft, home, endpoint.NodeId, null),
            cancel);
        core.Record(Kinds.Endpoint, "remove", endpoint.Name, by, written.Revision, EndpointPlans.Addresses(endpoint));
        return written with { Revision = Math.Max(written.Revision, left.Value ? left.Revision : 0) };
    }

    /// <summary>Removes lost endpoints whose services want them replaced.</summary>
    public async Task RemoveLostAsync(CancellationToken cancel = default)
    {
        foreach (var endpoint in Disconnection.ToReplace(core.Current, core.Time.GetUtcNow()))
            await RemoveLostAsync(endpoint, "disconnect policy: replace", cancel);
    }

    /// <summary>A lost endpoint keeps its place only until somebody asks for it.</summary>
    private async Task MakeRoomAsync(EndpointCreateRequest request, CancellationToken cancel)
    {
        if (core.Current.Find(Kinds.Network, request.Network).Value is not { } network)
            return;
        var now = core.Time.GetUtcNow();
        var (ip, ip6) = (Names.OptionalAddress("ip", request.Ip, 32), Names.OptionalAddress("ip6", request.Ip6, 128));
        var inTheWay = core.Current.EndpointsNamed(request.Name, network).ToList();
        // Whoever has an address is looked for only when one is asked for: networks can be large.
        if (ip is not null || ip6 is not null)
            inTheWay.AddRange(core.Current.EndpointsOf(
                network).Where(e => (ip is not null && ip.Equals(e.Address4)) || (ip6 is not null && ip6.Equals(e.Address6))));
        foreach (var endpoint in inTheWay.Where(e => e.Id != request.Id && Disconnection.IsLost(core.Current, e, now)).Distinct().ToList())
            await RemoveLostAsync(endpoint, $"disconnect policy: replaced by {request.Name}", cancel);
    }

    private async Task RemoveLostAsync(Endpoint lost, string why, CancellationToken cancel)
    {
        var written = await core.WriteAsync(
            draft =>
            {
                // Its node may only have been out of this manager's hearing: it has its whole time since this manager listens.
                if (!draft.Snapshot.Endpoints.TryGetValue(lost.Id, out var current)
                    || !Disconnection.IsLost(draft.Snapshot, current, core.Time.GetUtcNow())
                    || (draft.Snapshot.Nodes.ContainsKey(current.NodeId)
                        && !isNodeSilent(current.NodeId, draft.Snapshot.Services[current.ServiceId!].Disconnect!.LostAfterSeconds)))
                    return false;
                EndpointPlans.RemoveContainer(draft, current);
                return true;
            }, cancel);
        if (written.Value)
            core.Record(Kinds.Endpoint, "lost", lost.Name, why, written.Revision,
                "removed the endpoint, which had been " +
                    $"unreachable since {DateTimeOffset.FromUnixTimeMilliseconds(lost.StateSinceUnixMs):u}");
    }
}
