using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Adds, updates and removes the nodes of the cluster.</summary>
public sealed class NodeRegistry(RegistryCore core, NodeLiveness liveness)
{
    /// <summary>Makes a node a member. The same id again updates what the node says of itself.</summary>
    public async Task<Written<Node>> RegisterAsync(Node node, string by = "local", CancellationToken cancel = default)
    {
        Names.Id("id", node.Id);
        Names.Label("name", node.Name);
        Names.Label("dc", node.Dc);
        NodeAddresses.CheckReachable(node.Address);
        if (core.Current.PeerNamed(node.Dc) is not null)
            throw Refuse.Conflict("dc-taken", "node.dc", node.Dc, "a peer cluster has this name",
                $"set node.dc to {core.Replica.State.Cluster.Dc} on the joining host, and restart its daemon");
        var written = await core.WriteAsync(draft => PlanNode(draft, node), cancel);
        core.Record(Kinds.Node, "create", node.Name, by, written.Revision, $"{written.Value.Role} at {node.Address}".ToLowerInvariant());
        return written;
    }

    /// <summary>Makes a node a member again whose membership a restore or rollback lost. A member stays as it is.</summary>
    public async Task ReadmitAsync(Node node, string by, CancellationToken cancel)
    {
        Names.Id("id", node.Id);
        Names.Label("dc", node.Dc);
        NodeAddresses.CheckReachable(node.Address);
        var written = await core.WriteAsync(
            draft =>
            {
                if (draft.State.WasRemoved(node.Id))
                    throw Refuse.Conflict("already-member", "node", node.Name,
                        "this host still has the identity of a node that was removed from the cluster",
                        "run 'overlaynet leave --force' on this host, then join again");
                var before = draft.Snapshot.Nodes.GetValueOrDefault(node.Id);
                if (before is { Unadmitted: false })
                    return before;
                if (node.Witness)
                    draft.StopWaitingFor(node.Id);
                else
                    draft.WaitFor(node.Id, knowsMore: before is null);
                if (before is null)
                    return PlanNode(draft, node);
                var after = before with
                {
                    Unadmitted = false,
                    Role = node.Role,
                    RoleSinceUnixMs = draft.NowUnixMs,
                    Witness = before.Witness || node.Witness,
                };
                draft.Put(after);
                return after;
            }, cancel);
        core.Record(Kinds.Node, "rejoin", node.Name, by, written.Revision);
    }

    public bool WasRemoved(string nodeId) => core.Replica.ChangedAt(Keys.RemovedNodePrefix + nodeId) != 0;

    public async Task<Written<Node>> UpdateAsync(
        string reference, NodeUpdateRequest request, string by = "local", CancellationToken cancel = default)
    {
        var id = Resolve.Node(core.Current, reference).Id;
        var written = await core.WriteAsync(
            draft => Change(draft, id, reference, node =>
            {
                if (request.Labels?.GetValueOrDefault(Peer.GatewayLabel) == "true")
                    WitnessRules.RefuseWitness(node, "forwards no traffic to peer clusters", $"set {Peer.GatewayLabel} on another node");
                return node with
                {
                    Availability = request.Availability ?? node.Availability,
                    Labels = request.Labels is null ? node.Labels : Names.UserLabels(request.Labels),
                };
            }), cancel);
        core.Record(Kinds.Node, "update", written.Value.Name, by, written.Revision, $"{written.Value.Availability}".ToLowerInvariant());
        return written;
    }

    /// <summary>Makes a node a manager or a worker. Its daemon and the store's members follow.</summary>
    /// <param name="checkDeparture">Called within the transaction that takes a manager away; throws to refuse it.</param>
    public async Task<Written<Node>> SetRoleAsync(string reference, NodeRole role, string by = "local", CancellationToken cancel = default,
        Action<Snapshot>? checkDeparture = null)
    {
        var id = Resolve.Node(core.Current, reference).Id;
        var changes = false;
        var written = await core.WriteAsync(
            draft =>
            {
                var before = draft.Require(Kinds.Node, id, reference);
                changes = before.Role != role;
                if (!changes)
                    return before;
                var after = PlanRole(draft, before, role);
                if (before.Role == NodeRole.Manager)
                    checkDeparture?.Invoke(draft.Snapshot);
                return after;
            }, cancel);
        if (changes)
            core.Record(Kinds.Node, role == NodeRole.Manager ? "promote" : "demote", written.Value.Name, by, written.Revision);
        return written;
    }

    /// <summary>Asks a node to replace the key that it uses now.</summary>
    public async Task<Written<Node>> RetireKeyAsync(string reference, string by = "local", CancellationToken cancel = default)
    {
        var id = Resolve.Node(core.Current, reference).Id;
        var written = await core.WriteAsync(
            draft => Change(draft, id, reference, node =>
            {
                WitnessRules.RefuseWitness(node, "has no WireGuard tunnel", "name another node, or use --all");
                EncryptionRules.RequireTunnels([node], "node", node.Name);
                return node with { RetiredKey = node.Tunnel!.Active.PublicKey };
            }), cancel);
        core.Record(Kinds.Node, "rotate", written.Value.Name, by, written.Revision,
            $"requested rotation of WireGuard key {written.Value.RetiredKey}");
        return written;
    }

    /// <summary>Removes a node and every endpoint on it. Its daemon is told at its next heartbeat.</summary>
    /// <param name="force">Also a node whose daemon is heard of, or one with endpoints.</param>
    /// <inheritdoc cref="SetRoleAsync" path="/param[@name='checkDeparture']"/>
    public async Task<Written<Node>> RemoveAsync(string reference, bool force = false, string by = "local",
        CancellationToken cancel = default, Action<Snapshot>? checkDeparture = null)
    {
        var node = Resolve.Node(core.Current, reference);
        while (true)
        {
            var written = await core.WriteAsync(
                draft =>
                {
                    var planned = PlanNodeRemoval(draft, node.Id, reference, force);
                    if (planned.Node.Role == NodeRole.Manager)
                        checkDeparture?.Invoke(draft.Snapshot);
                    return planned;
                }, cancel);
            if (!written.Value.Done)
                continue;
            liveness.Forget(node.Id);
            core.Record(Kinds.Node, "remove", node.Name, by, written.Revision);
            await RegistrySweeper.FreeOrphansAsync(core, cancel);
            return new Written<Node>(written.Value.Node, written.Revision);
        }
    }

    /// <summary>Throws what <see cref="RemoveAsync"/> would, and removes nothing.</summary>
    public Node CheckRemoval(string reference, bool force)
    {
        var id = Resolve.Node(core.Current, reference).Id;
        return core.DryRun(draft => PlanNodeRemoval(draft, id, reference, force).Node);
    }

    /// <summary>Names of the nodes that are waited for after a restore or a recovery.</summary>
    public IReadOnlyList<string> WaitingFor
    {
        get
        {
            lock (core.Replica.Gate)
                return [.. core.Replica.State.Waiting.Select(id => core.Replica.State.Snapshot.Nodes.GetValueOrDefault(id)?.Name ?? id)
                    .Order(StringComparer.Ordinal)];
        }
    }

    internal static Node PlanRole(Draft draft, Node before, NodeRole role)
    {
        if (before.Unadmitted)
            throw Refuse.Conflict(ErrorCodes.NodeUnadmitted, "node", before.Name, "the node has not joined again since a restore",
                "run 'overlaynet join' on that node first");
        WitnessRules.RefuseWitness(before, "cannot be a worker",
            $"remove it with 'overlaynet leave' on {before.Name}; it can then join again with a worker token");
        if (role == NodeRole.Worker && draft.Snapshot.Managers.Count() == 1)
            throw Refuse.Conflict("last-manager", "node", before.Name, "this node is the only manager",
                "promote another node first: overlaynet node promote --wait NODE");
        // Two demotions at once must not both count the other as staying.
        draft.GuardUnchanged(Keys.Managers);
        draft.Mark(Keys.Managers, before.Id);
        var after = before with { Role = role, RoleSinceUnixMs = Math.Max(draft.NowUnixMs, before.RoleSinceUnixMs + 1) };
        draft.Put(after);
        return after;
    }

    internal static Node PlanNode(Draft draft, Node node)
    {
        if (draft.Snapshot.Nodes.TryGetValue(node.Id, out var before))
        {
            WitnessRules.CheckRejoin(before, node);
            if (before.Unadmitted && !node.Witness)
                draft.WaitFor(node.Id);
            var after = node with { Availability = before.Availability, Labels = before.Labels };
            if (after.Name != before.Name)
                NodeIdentityClaims.Rename(draft, before, after);
            if (!after.Address.Equals(before.Address))
                NodeIdentityClaims.Move(draft, before, after);
            draft.Put(after);
            return after;
        }
        NodeIdentityClaims.CheckNodeName(draft.Snapshot, node);
        NodeIdentityClaims.CheckNodeAddress(draft.Snapshot, node);
        draft.Put(node);
        draft.Claim(Keys.NodeName(node.Name), node.Id);
        draft.Claim(Keys.NodeAddress(node.Address), node.Id);
        return node;
    }

    /// <param name="forGood">False: the node can still be readmitted.</param>
    internal static (Node Node, bool Done) PlanNodeRemoval(Draft draft, string id, string reference, bool force, bool forGood = true)
    {
        var node = draft.Require(Kinds.Node, id, reference);
        if (node.Role == NodeRole.Manager && draft.Snapshot.Managers.Count() == 1)
            throw Refuse.Conflict("last-manager", "node", node.Name, "this node is the only manager", "make another node a manager first");
        if (node.Role == NodeRole.Manager)
        {
            draft.GuardUnchanged(Keys.Managers);
            draft.Mark(Keys.Managers, id);
        }
        var endpoints = draft.Snapshot.EndpointsOf(node).OrderBy(e => e.Kind).ToList();
        if (!force && node.State == NodeState.Ready)
            throw Refuse.Conflict("node-ready", "node", node.Name, "the node's state is still 'ready', so its daemon may be running",
                "run 'overlaynet leave' on that node first, or use --force");
        if (!force && endpoints.Exists(endpoint => endpoint.Kind == EndpointKind.Container))
            throw Refuse.Conflict("node-in-use", "node", node.Name,
                $"the node still has endpoints: {Names.Some([.. endpoints.Select(e => $"'{e.Name}'")])}",
                "detach the endpoints first, or use --force to remove them with the node");
        // Containers' endpoints come first, nodes' own last, in as many commits as it takes.
        foreach (var endpoint in endpoints.Take(Draft.MaxChunk))
            EndpointPlans.Remove(draft, draft.Snapshot.Networks[endpoint.NetworkId], endpoint);
        if (endpoints.Count > 0)
            return (node, false);
        var vips = VipMembers.WithoutId(draft.Snapshot, node).Take(Draft.MaxChunk).ToList();
        foreach (var vip in vips)
            draft.Put(vip);
        if (vips.Count > 0)
            return (node, false);
        draft.Delete(Kinds.Node.Key(id));
        if (forGood)
            draft.Mark(Keys.RemovedNodePrefix + id, node.Name);
        draft.StopWaitingFor(id);
        foreach (var key in draft.State.Diverged.Where(entry => entry.Value.NodeId == id).Select(entry => entry.Key))
            draft.Release(key);
        draft.GuardUnchanged(Keys.NodeMembers(id));
        draft.Release(Keys.NodeMembers(id));
        draft.Release(Keys.NodeName(node.Name));
        draft.Release(Keys.NodeAddress(node.Address));
        return (node, true);
    }

    private static Node Change(Draft draft, string id, string reference, Func<Node, Node> change)
    {
        var before = draft.Require(Kinds.Node, id, reference);
        var after = change(before);
        draft.Put(after);
        return after;
    }
}
