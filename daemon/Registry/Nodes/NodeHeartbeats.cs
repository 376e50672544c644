using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Registry;

public sealed partial class ClusterRegistry
{
    /// <summary>Makes a node a member. The same id again updates what the node says of itself.</summary>
    public async Task<Written<Node>> RegisterNodeAsync(Node node, string by = "local", CancellationToken cancel = default)
    {
        Names.Id("id", node.Id);
        Names.Label("name", node.Name);
        Names.Label("dc", node.Dc);
        CheckReachable(node.Address);
        var written = await WriteAsync(draft => PlanNode(draft, node), cancel);
        Record(Kinds.Node, "create", node.Name, by, written.Revision, $"{written.Value.Role} at {node.Address}".ToLowerInvariant());
        return written;
    }

    public async Task<Written<Node>> UpdateNodeAsync(
        string reference, NodeUpdateRequest request, string by = "local", CancellationToken cancel = default)
    {
        var id = Resolve.Node(Current, reference).Id;
        var written = await WriteAsync(
            draft => Change(draft, id, reference, node => node with
            {
                Availability = request.Availability ?? node.Availability,
                Labels = request.Labels is null ? node.Labels : Names.UserLabels(request.Labels),
            }), cancel);
        Record(Kinds.Node, "update", written.Value.Name, by, written.Revision, $"{written.Value.Availability}".ToLowerInvariant());
        return written;
    }

    /// <summary>Removes a node and every endpoint on it. Its daemon is told at its next heartbeat.</summary>
    /// <param name="force">Also a node whose daemon is heard of, or one with endpoints.</param>
    public async Task<Written<Node>> RemoveNodeAsync(
        string reference, bool force = false, string by = "local", CancellationToken cancel = default)
    {
        var node = Resolve.Node(Current, reference);
        while (true)
        {
            var written = await WriteAsync(draft => PlanNodeRemoval(draft, node.Id, reference, force), cancel);
            if (!written.Value.Done)
                continue;
            _liveness.Forget(node.Id);
            Record(Kinds.Node, "remove", node.Name, by, written.Revision);
            return new Written<Node>(written.Value.Node, written.Revision);
        }
    }

    /// <summary>Takes a heartbeat; the registry is written to only when it changes something that others have to know.</summary>
    /// <param name="from">Where it came from, for people.</param>
    /// <exception cref="RegistryException">410 <c>node-unknown</c>: not (or no longer) a member; 409: another daemon speaks for the
    /// node.</exception>
    public async Task<HeartbeatResponse> HeartbeatAsync(HeartbeatRequest heartbeat, CancellationToken cancel = default, string from = "")
    {
        if (!Current.Nodes.TryGetValue(heartbeat.NodeId, out var node))
            throw Refuse.NodeUnknown(heartbeat.NodeId);
        var isNext = Judge(node, heartbeat, from) == SessionVerdict.Next;
        // Nobody is to be taken for the node before that is written down, which needs a majority.
        if (isNext && IsStale)
            return Answer(node, heartbeat, Current.Revision) with { Session = 0 };
        if (!isNext)
            _liveness.Heard(heartbeat);
        string? problem = null;
        if (!isNext && ReferenceEquals(WithNews(node, heartbeat, isNext), node) && !IsElsewhere(node, heartbeat))
            return Answer(node, heartbeat, Current.Revision);
        var written = await WriteAsync(
            draft =>
            {
                if (!draft.Snapshot.Nodes.TryGetValue(heartbeat.NodeId, out var current))
                    throw Refuse.NodeUnknown(heartbeat.NodeId);
                // Between two that ask at once the store decides; the other is judged anew at its next heartbeat.
                if (isNext && current.Session?.Id != node.Session?.Id && current.Session?.Id != heartbeat.Session!.Id)
                    throw Refuse.Identity(Refuse.IdentityInUse, current);
                var after = WithNews(current, heartbeat, isNext && current.Session?.Id != heartbeat.Session!.Id);
                (after, problem) = Relocate(draft, after, heartbeat);
                if (!ReferenceEquals(after, current))
                    draft.Put(after);
                return after;
            }, cancel);
        if (isNext)
            _liveness.Heard(heartbeat);
        if (!written.Value.Address.Equals(node.Address) || written.Value.Name != node.Name)
            Record(Kinds.Node, "move", written.Value.Name, node.Name, written.Revision,
                $"node changed from {node.Name} at {node.Address} to {written.Value.Name} at {written.Value.Address}");
        if (node.State != NodeState.Ready)
        {
            Log.NodeReady(_options.Logger, node.Name);
            Record(Kinds.Node, "ready", node.Name, node.Name, written.Revision);
        }
        WarnOfRoutes(written.Value, node);
        return Answer(written.Value, heartbeat, written.Revision) with { Problem = problem };
    }

    private HeartbeatResponse Answer(Node node, HeartbeatRequest heartbeat, long revision) => new()
    {
        Revision = revision,
        State = node.State,
        UnixMs = _options.Time.GetUtcNow().ToUnixTimeMilliseconds(),
        Session = heartbeat.Session is null ? null : node.Session?.Number,
        OnOldKey = heartbeat.Tunnel == node.Tunnel ? NodesOnOldKey(node) : null,
        CopyAt = _liveness.Claims.CopyAt(node.Id),
    };

    /// <exception cref="RegistryException">409: another daemon speaks for the node.</exception>
    private SessionVerdict Judge(Node node, HeartbeatRequest heartbeat, string from)
    {
        // Of a release that knows no sessions.
        if (heartbeat.Session is not { } said)
            return SessionVerdict.Current;
        var verdict = new SessionRules(_options.NodeTimeout).Judge(
            node.Session, said, node.Address.Equals(heartbeat.Address), _liveness.Silence(node.Id), _liveness.Claims.Asking(node.Id, said));
        if (verdict is SessionVerdict.Current or SessionVerdict.Next)
            return verdict;
        if (_liveness.Claims.Refuse(node.Id, said, from, verdict == SessionVerdict.Copy))
        {
            Log.NodeCopied(_options.Logger, node.Name, node.Address, from);
            Record(Kinds.Node, "copy-refused", node.Name, from, Current.Revision,
                $"refused another host that uses this node's identity (a clone); the original node is at {node.Address}");
        }
        throw Refuse.Identity(verdict == SessionVerdict.Copy ? Refuse.IdentityCopied : Refuse.IdentityInUse, node);
    }

    /// <summary>How far the nodes with containers on a network are, by their last heartbeats.</summary>
    internal IEnumerable<NodeProgress> ProgressOn(Network network)
    {
        var current = Current;
        return current.Nodes.Values.Where(node => current.NodeEndpoint(node.Id, network.Id) is not null).Select(_liveness.Progress);
    }

    /// <summary>Every node with its lag, by name.</summary>
    public IReadOnlyList<NodeLag> NodeLags()
    {
        var current = Current;
        return [.. current.Nodes.Values.OrderBy(n => n.Name, StringComparer.Ordinal).Select(node =>
        {
            var applied = _liveness.Last(node.Id)?.AppliedRevision ?? 0;
            return new NodeLag
            {
                Name = node.Name,
                State = node.State,
                Role = node.Role,
                Address = node.Address,
                AppliedRevision = applied,
                Lag = Math.Max(0, current.Revision - applied),
                SecondsSinceHeartbeat = _liveness.SinceHeard(node.Id)?.TotalSeconds,
                ClockSkewMs = _liveness.Last(node.Id)?.SkewMs,
            };
        })];
    }

    private static Node PlanNode(Draft draft, Node node)
    {
        if (draft.Snapshot.Nodes.TryGetValue(node.Id, out var before))
        {
            var after = node with { Availability = before.Availability, Labels = before.Labels };
            if (after.Name != before.Name)
                Rename(draft, before, after);
            if (!after.Address.Equals(before.Address))
                Move(draft, before, after);
            draft.Put(after);
            return after;
        }
        CheckNodeName(draft.Snapshot, node);
        CheckNodeAddress(draft.Snapshot, node);
        draft.Put(node);
        draft.Claim(Keys.NodeName(node.Name), node.Id);
        draft.Claim(Keys.NodeAddress(node.Address), node.Id);
        return node;
    }

    /// <summary>Whether a node says that it has another name or address. A manager's address is the store's matter, too.</summary>
    private static bool IsElsewhere(Node node, HeartbeatRequest heartbeat) => heartbeat.Session is not null
        && ((heartbeat.Name ?? node.Name) != node.Name
            || (node.Role == NodeRole.Worker && !(heartbeat.Address ?? node.Address).Equals(node.Address)));

    /// <returns>The node where it says it is, or where it was and why.</returns>
    private static (Node Node, string? Problem) Relocate(Draft draft, Node node, HeartbeatRequest heartbeat)
    {
        if (!IsElsewhere(node, heartbeat))
            return (node, null);
        var after = node with
        {
            Name = Names.Label("name", heartbeat.Name ?? node.Name),
            Address = node.Role == NodeRole.Worker ? heartbeat.Address ?? node.Address : node.Address,
        };
        try
        {
            CheckReachable(after.Address);
            CheckNodeName(draft.Snapshot, after);
            CheckNodeAddress(draft.Snapshot, after);
        }
        catch (RegistryException e)
        {
            // It lives all the same.
            return (node, $"{e.Error.Message}; {e.Error.Remedy}");
        }
        if (after.Name != node.Name)
            Rename(draft, node, after);
        if (!after.Address.Equals(node.Address))
            Move(draft, node, after);
        return (after, null);
    }

    private static void Rename(Draft draft, Node before, Node after)
    {
        CheckNodeName(draft.Snapshot, after);
        draft.Release(Keys.NodeName(before.Name));
        draft.Claim(Keys.NodeName(after.Name), after.Id);
    }

    private static void Move(Draft draft, Node before, Node after)
    {
        CheckNodeAddress(draft.Snapshot, after);
        draft.Release(Keys.NodeAddress(before.Address));
        draft.Claim(Keys.NodeAddress(after.Address), after.Id);
    }

    private static void CheckNodeName(Snapshot snapshot, Node node)
    {
        if (snapshot.Nodes.Values.FirstOrDefault(n => n.Name == node.Name && n.Id != node.Id) is { } other)
            throw Refuse.Conflict("name-taken", "name", node.Name, $"node {other.Id} at {other.Address} already has this name",
                $"choose another name with --name, or remove the old node with 'overlaynet node rm --force {other.Name}'");
    }

    private static void CheckNodeAddress(Snapshot snapshot, Node node)
    {
        if (snapshot.Nodes.Values.FirstOrDefault(n => n.Address.Equals(node.Address) && n.Id != node.Id) is { } other)
            throw Refuse.Conflict("address-taken", "address", node.Address.ToString(), $"node '{other.Name}' already has this address",
                $"give this node's own address, or remove the old node with 'overlaynet node rm --force {other.Name}'");
    }

    private static (Node Node, bool Done) PlanNodeRemoval(Draft draft, string id, string reference, bool force)
    {
        if (!draft.Snapshot.Nodes.TryGetValue(id, out var node))
            throw Refuse.NotFound(Kinds.Node, reference);
        if (node.Role == NodeRole.Manager && draft.Snapshot.Nodes.Values.Count(n => n.Role == NodeRole.Manager) == 1)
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
        if (!force && endpoints.Count > 0)
            throw Refuse.Conflict("node-in-use", "node", node.Name,
                $"the node still has endpoints: {Some([.. endpoints.Select(e => $"'{e.Name}'")])}",
                "detach the endpoints first, or use --force to remove them with the node");
        // Containers' endpoints come first, nodes' own last, in as many commits as it takes.
        foreach (var endpoint in endpoints.Take(MaxChunk))
            RemoveEndpoint(draft, draft.Snapshot.Networks[endpoint.NetworkId], endpoint);
        if (endpoints.Count > 0)
            return (node, false);
        draft.Delete(Keys.Node(id));
        draft.StopWaitingFor(id);
        draft.GuardUnchanged(Keys.NodeMembers(id));
        draft.Release(Keys.NodeMembers(id));
        draft.Release(Keys.NodeName(node.Name));
        draft.Release(Keys.NodeAddress(node.Address));
        return (node, true);
    }

    private static Node Change(Draft draft, string id, string reference, Func<Node, Node> change)
    {
        if (!draft.Snapshot.Nodes.TryGetValue(id, out var before))
            throw Refuse.NotFound(Kinds.Node, reference);
        var after = change(before);
        draft.Put(after);
        return after;
    }

    /// <param name="isNext">Its sender gets the node's session.</param>
    /// <returns>The same object when the heartbeat says nothing new.</returns>
    private static Node WithNews(Node node, HeartbeatRequest heartbeat, bool isNext)
    {
        var isNews = node.State != NodeState.Ready
            || isNext
            || (heartbeat.Features is not null && heartbeat.Tunnel != node.Tunnel)
            || (heartbeat.HostRoutes is not null && !heartbeat.HostRoutes.SequenceEqual(node.HostRoutes))
            || (heartbeat.Features is not null && !heartbeat.Features.SequenceEqual(node.Features))
            || (heartbeat.UnderlayMtu != 0 && heartbeat.UnderlayMtu != node.UnderlayMtu)
            || (heartbeat.Version.Length > 0 && heartbeat.Version != node.Version)
            || (heartbeat.ProtocolVersion != 0 && heartbeat.ProtocolVersion != node.ProtocolVersion);
        if (isNews && heartbeat.Tunnel is { } tunnel)
            EncryptionRules.Check(tunnel);
        return !isNews ? node : node with
        {
            State = NodeState.Ready,
            HostRoutes = heartbeat.HostRoutes ?? node.HostRoutes,
            Features = heartbeat.Features ?? node.Features,
            Tunnel = heartbeat.Features is null ? node.Tunnel : heartbeat.Tunnel,
            UnderlayMtu = heartbeat.UnderlayMtu == 0 ? node.UnderlayMtu : heartbeat.UnderlayMtu,
            Version = heartbeat.Version.Length == 0 ? node.Version : heartbeat.Version,
            ProtocolVersion = heartbeat.ProtocolVersion == 0 ? node.ProtocolVersion : heartbeat.ProtocolVersion,
            Session = isNext
                ? heartbeat.Session! with { Number = Math.Max(node.Session?.Number ?? 0, heartbeat.Session!.Number) + 1 }
                : node.Session,
        };
    }

    /// <summary>A route that came after the network cannot be refused any more, only told of.</summary>
    private void WarnOfRoutes(Node now, Node before)
    {
        foreach (var route in now.HostRoutes.Except(before.HostRoutes).Where(r => r.PrefixLength != 0))
        {
            foreach (var network in Current.Networks.Values)
            {
                foreach (var subnet in Subnets(network).Where(s => Prefixes.Overlap(s, route)))
                    Log.RouteOverlap(_options.Logger, network.Name, subnet.ToString(), route.ToString(), now.Name);
            }
        }
    }

    private async Task WatchNodesAsync()
    {
        using var timer = new PeriodicTimer(_liveness.LookEvery, _options.Time);
        while (await TickAsync(timer))
        {
            if (IsStale)
            {
                _liveness.ListenAnew();
                continue;
            }
            foreach (var (node, silence) in _liveness.Silent(Current.Nodes.Values.Where(n => n.State == NodeState.Ready)))
                await MarkUnmanagedAsync(node, silence);
        }
    }

    private async Task MarkUnmanagedAsync(Node node, TimeSpan silence)
    {
        try
        {
            var written = await WriteAsync(
                draft =>
                {
                    // Heard of in the meantime: leave it be.
                    var current = draft.Snapshot.Nodes.GetValueOrDefault(node.Id);
                    if (current is null || current.State != NodeState.Ready || _liveness.Silent([current]).Count == 0)
                        return false;
                    draft.Put(current with { State = NodeState.Unmanaged });
                    return true;
                }, _stop.Token);
            if (!written.Value)
                return;
            Log.NodeSilent(_options.Logger, node.Name, NodeState.Unmanaged, silence.TotalSeconds);
            Record(Kinds.Node, "unmanaged", node.Name, "registry", written.Revision,
                $"no heartbeat for {silence.TotalSeconds:F0} s; the node's endpoints are kept");
        }
        catch (Exception e) when (e is RegistryException or OperationCanceledException)
        {
            Log.NodeStateNotWritten(_options.Logger, e.Reason());
        }
    }

    private static void CheckReachable(IPAddress address)
    {
        if (address.Equals(IPAddress.Any) || address.Equals(IPAddress.IPv6Any) || IsMulticast(address))
            throw Refuse.Invalid("invalid-address", "address", address.ToString(), "other nodes cannot reach this address",
                "give this host's address on the network that connects the nodes");
    }

    private static bool IsMulticast(IPAddress address) =>
        address.IsIPv6Multicast || (Prefixes.Bits(address) == 32 && address.GetAddressBytes()[0] is >= 224 and < 240);

    private static partial class Log
    {
        [LoggerMessage(Level = LogLevel.Warning,
            Message = "Node {Node} is running at {Address}; refused another host at {From} that uses the same node identity (a clone)")]
        public static partial void NodeCopied(ILogger logger, string node, IPAddress address, string from);
    }
}
