using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Registry;

/// <summary>Takes the nodes' heartbeats, and records when they stop.</summary>
public sealed partial class NodeHeartbeats(RegistryCore core, NodeLiveness liveness)
{
    private readonly ReportedState _reports = new(core, liveness);

    /// <summary>Takes a heartbeat; the registry is written to only when it changes something that others have to know.</summary>
    /// <param name="from">Where it came from, for people.</param>
    /// <exception cref="RegistryException">410 <c>node-unknown</c>: not (or no longer) a member; 409: another daemon speaks for the
    /// node.</exception>
    public async Task<HeartbeatResponse> ReceiveAsync(HeartbeatRequest heartbeat, CancellationToken cancel = default, string from = "")
    {
        if (!core.Current.Nodes.TryGetValue(heartbeat.NodeId, out var node) || node.Unadmitted)
            throw Refuse.NodeUnknown(heartbeat.NodeId);
        if (node.Witness)
            heartbeat = WitnessRules.WithoutDataPlane(heartbeat);
        var pause = HeartbeatPause.Of(node, heartbeat, core.Current.Nodes.Count);
        var isNext = Judge(node, heartbeat, from) == SessionVerdict.Next;
        // Nobody is to be taken for the node before that is written down, which needs a majority.
        if (isNext && core.Replica.IsStale)
            return Answer(node, heartbeat, core.Current.Revision, TimeSpan.Zero) with { Session = 0 };
        if (!isNext)
            liveness.Heard(heartbeat, pause);
        string? problem = null;
        if (!isNext && ReferenceEquals(WithNews(node, heartbeat, isNext), node) && !NodeIdentityClaims.IsElsewhere(node, heartbeat))
        {
            await _reports.TakeAsync(heartbeat, cancel);
            return Answer(node, heartbeat, core.Current.Revision, pause);
        }
        var written = await core.WriteAsync(
            draft =>
            {
                if (!draft.Snapshot.Nodes.TryGetValue(heartbeat.NodeId, out var current))
                    throw Refuse.NodeUnknown(heartbeat.NodeId);
                // If two daemons ask at once, the store decides; the loser is checked again at its next heartbeat.
                if (isNext && current.Session?.Id != node.Session?.Id && current.Session?.Id != heartbeat.Session!.Id)
                    throw Refuse.Identity(Refuse.IdentityInUse, current);
                var after = WithNews(current, heartbeat, isNext && current.Session?.Id != heartbeat.Session!.Id);
                (after, problem) = NodeIdentityClaims.Relocate(draft, after, heartbeat);
                if (!ReferenceEquals(after, current))
                    draft.Put(after);
                return after;
            }, cancel);
        if (isNext)
            liveness.Heard(heartbeat, pause);
        if (!written.Value.Address.Equals(node.Address) || written.Value.Name != node.Name)
            core.Record(Kinds.Node, "move", written.Value.Name, node.Name, written.Revision,
                $"node changed from {node.Name} at {node.Address} to {written.Value.Name} at {written.Value.Address}");
        if (node.State != NodeState.Ready)
        {
            Log.NodeReady(core.Logger, node.Name);
            core.Record(Kinds.Node, "ready", node.Name, node.Name, written.Revision);
        }
        if (written.Value.UnderlayMtu != node.UnderlayMtu && !node.Witness)
            core.Record(Kinds.Node, "mtu", node.Name, node.Name, written.Revision,
                $"the underlay's MTU is {written.Value.UnderlayMtu}; networks without --mtu follow the narrowest node");
        WarnOfRoutes(written.Value, node);
        await _reports.TakeAsync(heartbeat, cancel);
        return Answer(written.Value, heartbeat, written.Revision, pause) with { Problem = problem };
    }

    /// <summary>Since a node's daemon was last heard of, by this manager or by another; null: never.</summary>
    public TimeSpan? SinceHeard(string nodeId) => liveness.SinceHeard(nodeId);

    /// <summary>The same, but since this manager began to listen for a node that it has never heard.</summary>
    public TimeSpan Silence(string nodeId) => liveness.SinceHeard(nodeId) ?? liveness.Silence(nodeId);

    /// <summary>Whether this manager has listened for a node for the whole timeout, in vain.</summary>
    public bool IsSilent(string nodeId) => liveness.IsSilent(nodeId, int.MaxValue);

    /// <inheritdoc cref="NodeLiveness.AreManyReconnecting"/>
    internal bool AreManyReconnecting(TimeSpan period) => liveness.AreManyReconnecting(period);

    /// <summary>The nodes that have sent a heartbeat within the timeout.</summary>
    /// <returns>Null: this manager has not listened for long enough to tell, or the missing nodes may be waiting to connect.</returns>
    internal LiveNodes? Live(Snapshot snapshot, TimeSpan timeout)
    {
        var live = new Dictionary<string, NodeObservations?>();
        var mayBeConnecting = liveness.AreManyReconnecting(timeout) || !liveness.HasListenedFor(timeout, snapshot.Nodes.Count);
        foreach (var node in snapshot.Nodes.Values.Where(node => node.State == NodeState.Ready))
        {
            if (liveness.SinceHeard(node.Id) < timeout)
                live[node.Id] = liveness.Last(node.Id)?.Observations;
            else if (mayBeConnecting)
                return null;
        }
        return new LiveNodes(live);
    }

    /// <summary>The heartbeats that come to this manager.</summary>
    public IReadOnlyList<NodeBeat> OwnHeartbeats() => liveness.Own();

    /// <summary>What each node last said of the CAs it trusts, by name.</summary>
    internal IEnumerable<(string Name, NodeTrust? Said)> NodeTrusts() => core.Current.Nodes.Values.Select(node =>
        (node.Name, liveness.Last(node.Id) is { } heartbeat ? new NodeTrust(heartbeat.Trust, heartbeat.Issuer) : (NodeTrust?)null));

    /// <summary>Takes what another manager has heard.</summary>
    /// <param name="isRelayed">This manager does not reach that one, and has them from a third.</param>
    public void HeardElsewhere(IEnumerable<NodeBeat> heartbeats, bool isRelayed)
    {
        foreach (var heartbeat in heartbeats)
            liveness.HeardElsewhere(heartbeat, isRelayed);
    }

    /// <summary>This manager gets the node's heartbeats through a third manager, and its health reports not at all.</summary>
    public bool IsRelayed(string nodeId) => liveness.Last(nodeId)?.IsRelayed == true;

    /// <summary>Says that a node whose heartbeat is missing has been confirmed dead by others.</summary>
    /// <returns>False: it was heard of meanwhile, or is marked already.</returns>
    public async Task<bool> MarkDownAsync(string nodeId, TimeSpan silence, string why, CancellationToken cancel = default)
    {
        var written = await core.WriteAsync(
            draft =>
            {
                if (!draft.Snapshot.Nodes.TryGetValue(nodeId, out var node)
                    || node.State == NodeState.Down || liveness.SinceHeard(nodeId) < silence)
                    return null;
                draft.Put(node with { State = NodeState.Down });
                return node;
            }, cancel);
        if (written.Value is not { } marked)
            return false;
        Log.NodeSilent(core.Logger, marked.Name, NodeState.Down, silence.TotalSeconds);
        core.Record(Kinds.Node, "down", marked.Name, "health checks", written.Revision, why);
        return true;
    }

    private HeartbeatResponse Answer(Node node, HeartbeatRequest heartbeat, long revision, TimeSpan pause) => new()
    {
        PauseMs = (int)pause.TotalMilliseconds,
        Revision = revision,
        State = node.State,
        UnixMs = core.Time.GetUtcNow().ToUnixTimeMilliseconds(),
        Session = heartbeat.Session is null ? null : node.Session?.Number,
        OnOldKey = heartbeat.Tunnel == node.Tunnel ? NodesOnOldKey(node) : null,
        CopyAt = liveness.Claims.CopyAt(node.Id),
        MustReport = core.Replica.State.Recovery.Expects(node.Id) ? true : null,
    };

    /// <exception cref="RegistryException">409: another daemon speaks for the node.</exception>
    private SessionVerdict Judge(Node node, HeartbeatRequest heartbeat, string from)
    {
        // Of a release that knows no sessions.
        if (heartbeat.Session is not { } said)
            return SessionVerdict.Current;
        var verdict = new SessionRules(core.Options.NodeTimeout).Judge(
            node.Session, said, node.Address.Equals(heartbeat.Address), liveness.Silence(node.Id), liveness.Claims.Asking(node.Id, said));
        if (verdict is SessionVerdict.Current or SessionVerdict.Next)
            return verdict;
        if (liveness.Claims.Refuse(node.Id, said, from, verdict == SessionVerdict.Copy))
        {
            Log.NodeCopied(core.Logger, node.Name, node.Address, from);
            core.Record(Kinds.Node, "copy-refused", node.Name, from, core.Current.Revision,
                $"refused another host that uses this node's identity (a clone); the original node is at {node.Address}");
        }
        throw Refuse.Identity(verdict == SessionVerdict.Copy ? Refuse.IdentityCopied : Refuse.IdentityInUse, node);
    }

    /// <summary>How far the nodes with containers on a network are, by their last heartbeats.</summary>
    internal IEnumerable<NodeProgress> ProgressOn(Network network)
    {
        var current = core.Current;
        return current.Nodes.Values.Where(node => current.NodeEndpoint(node.Id, network.Id) is not null).Select(liveness.Progress);
    }

    /// <summary>The names of the nodes that have not applied a network's current settings, or have failed to.</summary>
    internal List<string> NotConfirming(Network network)
    {
        var revision = core.Replica.ChangedAt(Kinds.Network.Key(network.Id));
        return [.. core.Current.DataNodes
            .Where(node => liveness.Last(node.Id) is not { } heartbeat || heartbeat.AppliedRevision < revision
                || heartbeat.FailingNetworks?.Contains(network.Id) == true)
            .Select(node => node.Name).Order(StringComparer.Ordinal)];
    }

    /// <inheritdoc cref="Keys.UnconfirmedEncryption"/>
    internal bool IsUnconfirmed(Network network) => core.Replica.ChangedAt(Keys.UnconfirmedEncryption(network.Id)) != 0;

    internal Task SetUnconfirmedAsync(Network network, bool isUnconfirmed, CancellationToken cancel) =>
        isUnconfirmed == IsUnconfirmed(network) ? Task.CompletedTask : core.WriteAsync(
            draft =>
            {
                if (isUnconfirmed && draft.Snapshot.Networks.ContainsKey(network.Id))
                    draft.Mark(Keys.UnconfirmedEncryption(network.Id), network.Name);
                else
                    draft.Release(Keys.UnconfirmedEncryption(network.Id));
                return true;
            }, cancel);

    /// <summary>Every node with its lag, by name.</summary>
    public IReadOnlyList<NodeLag> NodeLags()
    {
        var current = core.Current;
        return [.. current.Nodes.Values.OrderBy(n => n.Name, StringComparer.Ordinal).Select(node =>
        {
            var applied = liveness.Last(node.Id)?.AppliedRevision ?? 0;
            return new NodeLag
            {
                Name = node.Name,
                State = node.State,
                Role = node.Role,
                Witness = node.Witness,
                Address = node.Address,
                AppliedRevision = applied,
                Lag = Math.Max(0, current.Revision - applied),
                SecondsSinceHeartbeat = liveness.SinceHeard(node.Id)?.TotalSeconds,
                ClockSkewMs = liveness.Last(node.Id)?.SkewMs,
            };
        })];
    }

    /// <param name="isNext">Its sender gets the node's session.</param>
    /// <returns>The same object when the heartbeat says nothing new.</returns>
    private static Node WithNews(Node node, HeartbeatRequest heartbeat, bool isNext)
    {
        node = ConflictUpkeep.WithoutEnded(node, heartbeat.EndedNamespaces);
        var isNews = node.State != NodeState.Ready
            || isNext
            || (heartbeat.Features is not null && (heartbeat.Tunnel != node.Tunnel || !Equals(heartbeat.LocalAddress, node.LocalAddress)))
            || (heartbeat.HostRoutes is not null && !heartbeat.HostRoutes.SequenceEqual(node.HostRoutes))
            || (heartbeat.Lans is { } lans && node.Lans?.SequenceEqual(lans) != true)
            || (heartbeat.HostNetworks is { } networks && node.HostNetworks?.SequenceEqual(networks) != true)
            || (heartbeat.VrrpSources is { } sources && !sources.SequenceEqual(node.VrrpSources ?? []))
            || (heartbeat.NameServers is not null && !heartbeat.NameServers.SequenceEqual(node.NameServers))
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
            Lans = heartbeat.HostRoutes is null ? node.Lans : heartbeat.Lans,
            HostNetworks = heartbeat.HostNetworks ?? node.HostNetworks,
            VrrpSources = heartbeat.VrrpSources is [] ? null : heartbeat.VrrpSources ?? node.VrrpSources,
            NameServers = heartbeat.NameServers ?? node.NameServers,
            Features = heartbeat.Features ?? node.Features,
            LocalAddress = heartbeat.Features is null ? node.LocalAddress : heartbeat.LocalAddress,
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
        foreach (var route in now.HostRoutes.Except(before.HostRoutes).Where(r => !Kernel.NetworkPrefix.IsSummary(r)))
        {
            foreach (var network in core.Current.Networks.Values)
            {
                foreach (var subnet in network.Subnets().Where(s => Prefixes.Overlap(s, route)))
                    Log.RouteOverlap(core.Logger, network.Name, subnet.ToString(), route.ToString(), now.Name);
            }
        }
    }

    /// <summary>Marks nodes whose heartbeats have stopped.</summary>
    internal Loop Loop => Loop.Every("silent nodes", liveness.LookEvery, MarkUnreachableAsync);

    private async Task MarkUnreachableAsync(CancellationToken stop)
    {
        if (core.Replica.IsStale)
        {
            liveness.ListenAgain();
            return;
        }
        foreach (var (node, silence) in liveness.Silent(core.Current.Nodes.Values.Where(n => n.State == NodeState.Ready)))
            await MarkUnmanagedAsync(node, silence, stop);
        await _reports.ExpireAsync(stop);
    }

    private async Task MarkUnmanagedAsync(Node node, TimeSpan silence, CancellationToken stop)
    {
        try
        {
            var written = await core.WriteAsync(
                draft =>
                {
                    // Heard of in the meantime: leave it be.
                    var current = draft.Snapshot.Nodes.GetValueOrDefault(node.Id);
                    if (current is null || current.State != NodeState.Ready || liveness.Silent([current]).Count == 0)
                        return false;
                    draft.Put(current with { State = NodeState.Unmanaged });
                    return true;
                }, stop);
            if (!written.Value)
                return;
            Log.NodeSilent(core.Logger, node.Name, NodeState.Unmanaged, silence.TotalSeconds);
            core.Record(Kinds.Node, "unmanaged", node.Name, "registry", written.Revision,
                $"no heartbeat for {silence.TotalSeconds:F0} s; the node's endpoints are kept");
        }
        catch (Exception e) when (e is RegistryException or OperationCanceledException)
        {
            Log.NodeStateNotWritten(core.Logger, e.Reason());
        }
    }

    /// <inheritdoc cref="HeartbeatResponse.OnOldKey"/>
    private List<string>? NodesOnOldKey(Node node)
    {
        if (node.Tunnel is not { Standby: { } old } tunnel || old.Generation > tunnel.Active.Generation)
            return null;
        var revision = core.Replica.ChangedAt(Kinds.Node.Key(node.Id));
        return [.. core.Current.Nodes.Keys.Where(id => (liveness.Last(id)?.AppliedRevision ?? 0) < revision)];
    }

    private static partial class Log
    {
        [LoggerMessage(Level = LogLevel.Warning,
            Message = "Node {Node} is running at {Address}; refused another host at {From} that uses the same node identity (a clone)")]
        public static partial void NodeCopied(ILogger logger, string node, IPAddress address, string from);

        [LoggerMessage(Level = LogLevel.Warning, Message = "Node {Node} is {State}: no heartbeat for {Seconds:F0} s")]
        public static partial void NodeSilent(ILogger logger, string node, NodeState state, double seconds);

        [LoggerMessage(Level = LogLevel.Information, Message = "Node {Node} is ready")]
        public static partial void NodeReady(ILogger logger, string node);

        [LoggerMessage(Level = LogLevel.Warning, Message = "Could not write node states to the cluster database: {Error}")]
        public static partial void NodeStateNotWritten(ILogger logger, string error);

        [LoggerMessage(Level = LogLevel.Warning, Message = "Network {Network} ({Subnet}) overlaps the route {Route} of node {Node}")]
        public static partial void RouteOverlap(ILogger logger, string network, string subnet, string route, string node);
    }
}
