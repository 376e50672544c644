using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Managers;

/// <summary>
/// What a restore writes, and what that changes. The backup gives the objects. Membership, roles, the CA, tokens and peers stay as they
/// are now wherever that is known, so that no revocation is undone and no member is locked out. Pure.
/// </summary>
internal sealed class RestorePlan
{
    private readonly Dictionary<string, Put> _content;
    private readonly RegistryState _state;
    private readonly List<string> _changes = [];
    private readonly RegistryPosition _base;
    private readonly long _now;

    // Otherwise an earlier restore or a rollback may have lost a node or peer, and only a record of its removal counts.
    private readonly bool _missingMeansRemoved;

    /// <param name="present">The registry as it is, or a node's cached copy; empty on a host that is not in the cluster.</param>
    /// <param name="stored">The store as it is; null: it cannot be read.</param>
    /// <param name="self">The manager that restores.</param>
    public RestorePlan(BackupFile backup, Snapshot present, BackupFile? stored, Node self, DateTimeOffset now)
    {
        (_content, _state, _now) = (backup.Content.ToDictionary(put => put.Key), backup.ToState(), now.ToUnixTimeMilliseconds());
        var old = _state.Snapshot;
        _base = old.Position;
        // Earlier releases wrote neither this header nor records of removals.
        _missingMeansRemoved = present.Incarnation == old.Incarnation || backup.Header.Trust is null;
        foreach (var removals in new[] { Keys.RemovedNodePrefix, Keys.RemovedPeerPrefix, Keys.RemovedExportPrefix })
            Apply(new Transaction { Puts = [.. Under(stored?.Content, removals)] });
        if (!present.Nodes.IsEmpty && !_base.IsAfter(present.Position))
        {
            KeepMembers(present, self);
            KeepPeers(present, stored);
            KeepWithdrawals(present);
            foreach (var network in present.Networks.Values)
                Apply(draft => ReportedObjects.PlanEncryption(draft, network));
        }
        else
        {
            _changes.Add($"the members are those in the backup, even if they were removed since: {NamesOf(old.Nodes.Values)}");
            _changes.Add("nodes that were promoted or demoted after the backup return to their earlier role");
            _changes.Add("nodes that joined after the backup keep exchanging traffic, and 'overlaynet status' lists them; " +
                "each gets back in with 'overlaynet join', without 'leave'");
        }
        Apply(draft => NodeRegistry.PlanNode(draft, self with { Role = NodeRole.Manager, Unadmitted = false, Conflicts = null }));
        KeepSecrets(backup, stored);
        if (stored is { Header.Confirmed: false })
            _changes.Add("the managers have no majority, so changes that this manager has missed are lost too, revocations included");
        _changes.AddRange(RestoreChanges.OfObjects(present, old));
    }

    public IReadOnlyList<string> Changes => _changes;

    public IReadOnlyList<Put> Content => ManagerStore.WithRecovery(_content.Values, RecoveryRecord.Of(_state.Snapshot, _base));

    private static IEnumerable<Put> Under(IEnumerable<Put>? content, string prefix) =>
        (content ?? []).Where(put => put.Key.StartsWith(prefix, StringComparison.Ordinal));

    private static string NamesOf(IEnumerable<Node> nodes) =>
        string.Join(", ", nodes.Select(node => node.Name).Order(StringComparer.Ordinal));

    private void KeepMembers(Snapshot present, Node self)
    {
        var old = _state.Snapshot;
        foreach (var node in old.Nodes.Values.Where(node => !present.Nodes.ContainsKey(node.Id)))
        {
            Apply(draft => draft.Put(ReportedNodes.Unadmitted(node)));
            var wasRemoved = _state.WasRemoved(node.Id) || _missingMeansRemoved
                || present.Nodes.Values.Any(other => other.Name == node.Name || other.Address.Equals(node.Address));
            while (wasRemoved && _state.Snapshot.Nodes.ContainsKey(node.Id))
                Apply(draft => NodeRegistry.PlanNodeRemoval(draft, node.Id, node.Name, force: true));
            _changes.Add(wasRemoved ? $"node {node.Name} was removed after the backup, and stays removed"
                : $"node {node.Name} is in the backup but not a member now; it gets back in with 'overlaynet join', without 'leave'");
        }
        // One transaction, because nodes may have exchanged names or addresses.
        Apply(draft =>
        {
            foreach (var node in present.Nodes.Values.Where(node => !_state.WasRemoved(node.Id)))
                KeepMember(draft, node, old.Nodes.GetValueOrDefault(node.Id), node.Id == self.Id);
        });
    }

    private void KeepMember(Draft draft, Node node, Node? before, bool isSelf)
    {
        if (!isSelf && before?.WasDemotedSince(node) == true)
        {
            node = node with { Role = NodeRole.Worker, RoleSinceUnixMs = before.RoleSinceUnixMs, Store = null };
            _changes.Add($"node {node.Name} is demoted again; a rollback had made it a manager");
        }
        node = node with { Conflicts = node.Conflicts?.Where(one => one.Netns is not null).ToList() };
        draft.Put(before is null ? node : node with { Labels = before.Labels, Availability = before.Availability });
        draft.Mark(Keys.NodeName(node.Name), node.Id);
        draft.Mark(Keys.NodeAddress(node.Address), node.Id);
        if (before is null)
        {
            _changes.Add($"node {node.Name} joined after the backup; " + (node.Unadmitted
                ? "it gets back in with 'overlaynet join', without 'leave'"
                : "it stays a member and keeps its containers, with no further step"));
            return;
        }
        draft.Release(Keys.NodeName(before.Name));
        draft.Release(Keys.NodeAddress(before.Address));
        if (node.Unadmitted)
            _changes.Add($"node {node.Name} is not a member now; it gets back in with 'overlaynet join', without 'leave'");
        else if (before.Role != node.Role)
            _changes.Add($"node {node.Name} became a {node.Role.ToString().ToLowerInvariant()} after the backup, and stays one");
        if (before.Availability != node.Availability || !before.Labels.ToHashSet().SetEquals(node.Labels))
            _changes.Add($"node {node.Name} returns to the labels and availability in the backup");
    }

    private void KeepPeers(Snapshot present, BackupFile? stored)
    {
        foreach (var peer in _state.Snapshot.Peers.Values)
        {
            if (present.Peers.TryGetValue(peer.Id, out var current))
            {
                Apply(draft => draft.Put(current));
                continue;
            }
            if (!_missingMeansRemoved && !_content.ContainsKey(Keys.RemovedPeerPrefix + peer.Id))
            {
                _changes.Add($"peer {peer.Name} is created from the backup");
                continue;
            }
            Apply(new Transaction { Deletes = [Kinds.Peer.Key(peer.Id), Keys.PeerSecret(peer.Id)] });
            _changes.Add($"peer {peer.Name} was removed after the backup, and stays removed");
        }
        _changes.AddRange(present.Peers.Values.Where(peer => !_state.Snapshot.Peers.ContainsKey(peer.Id))
            .Select(peer => $"peer {peer.Name} was added after the backup, and is removed"));
        Apply(new Transaction { Deletes = [.. Under(_content.Values, Keys.PeerTokenPrefix).Select(put => put.Key)] });
        Apply(new Transaction { Puts = [.. Under(stored?.Content, Keys.PeerTokenPrefix)] });
    }

    private void KeepWithdrawals(Snapshot present)
    {
        foreach (var service in _state.Snapshot.Services.Values)
        {
            var current = present.Services.GetValueOrDefault(service.Id);
            bool IsWithdrawn(string peer) => current?.Peering?.ExportedTo.Contains(peer) != true
                && ((current is not null && _missingMeansRemoved) || _content.ContainsKey(Keys.RemovedExport(service.Id, peer)));
            if (service.Peering is not { } peering || peering.ExportedTo.Where(IsWithdrawn).ToList() is not [_, ..] withdrawn)
                continue;
            var left = peering with { ExportedTo = [.. peering.ExportedTo.Except(withdrawn)] };
            Apply(draft => draft.Put(service with { Peering = left.ExportedTo.Count + left.Remotes.Count == 0 ? null : left }));
            _changes.Add($"the export of service {service.Name} to {string.Join(", ", withdrawn)} was withdrawn, and stays withdrawn");
        }
    }

    private void KeepSecrets(BackupFile backup, BackupFile? stored)
    {
        if (stored is null || HasNewerAuthority(backup, stored))
        {
            _changes.Add("the CA and the join tokens are those in the backup, so tokens that were revoked since work again; " +
                "see 'overlaynet token ls' and 'overlaynet token rotate'");
            _changes.Add("if the CA was rotated after the backup, every other node gets back in with 'overlaynet join', without 'leave'");
            return;
        }
        var isRotated = stored.Authority.CertificatePem != backup.Authority.CertificatePem;
        var tokens = isRotated ? stored.Tokens : stored.Tokens.WithRevocationsOf(backup.Tokens, backup.Header.TakenAt);
        _content[Keys.CertificateAuthority] = stored.Content.First(put => put.Key == Keys.CertificateAuthority);
        _content[Keys.Tokens] = new Put(Keys.Tokens, JsonSerializer.SerializeToUtf8Bytes(tokens, SecretsJson.Default.TokensRecord));
        if (isRotated)
            _changes.Add("the CA was rotated after the backup; the new CA stays");
        _changes.AddRange(RestoreChanges.OfTokens(tokens, backup.Tokens));
    }

    /// <summary>That happens when a backup repairs a manager that was rolled back further.</summary>
    private static bool HasNewerAuthority(BackupFile backup, BackupFile stored) =>
        TrustBundle.Parse(backup.Authority.CertificatePem)[0].NotBefore > TrustBundle.Parse(stored.Authority.CertificatePem)[0].NotBefore;

    private void Apply(Action<Draft> plan)
    {
        var draft = new Draft(_state, _now, TimeSpan.Zero);
        plan(draft);
        Apply(draft.ToTransaction());
    }

    private void Apply(Transaction transaction)
    {
        _state.Simulate(transaction);
        foreach (var put in transaction.Puts)
            _content[put.Key] = put;
        foreach (var key in transaction.Deletes)
            _content.Remove(key);
    }
}
