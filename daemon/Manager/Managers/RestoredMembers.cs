using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Managers;

/// <summary>Merges the members of a backup and of the present registry: no removal or demotion is undone, and no member is lost.</summary>
internal static class RestoredMembers
{
    private const string Readmission = "it gets back in with 'overlaynet join', without 'leave'";

    /// <param name="self">The manager that restores.</param>
    public static void Merge(RestoreDraft restore, Node self)
    {
        foreach (var node in restore.Backup.Nodes.Values.Where(node => !restore.Present.Nodes.ContainsKey(node.Id)))
            MergeMissing(restore, node);
        // One transaction, because nodes may have exchanged names or addresses.
        restore.Apply(draft =>
        {
            foreach (var node in restore.Present.Nodes.Values)
                MergePresent(restore, draft, node, node.Id == self.Id);
        });
    }

    /// <summary>A removal cannot be taken back, so it is inferred only where no record could show it.</summary>
    private static void MergeMissing(RestoreDraft restore, Node node)
    {
        var wasRemoved = restore.State.WasRemoved(node.Id) || (restore.ContinuesBackup && !restore.HasRemovalRecords)
            || restore.Present.Nodes.Values.Any(other =>
                (other.Name == node.Name || other.Address.Equals(node.Address)) && KeepsPresentRecord(restore, other));
        if (!wasRemoved && restore.IsBackupNewer && !node.Unadmitted)
        {
            restore.Changes.Add($"node {node.Name} is not a member now, and becomes one again from the backup, which is newer");
            return;
        }
        restore.Apply(draft => draft.Put(ReportedNodes.Unadmitted(node)));
        while (wasRemoved && restore.State.Snapshot.Nodes.ContainsKey(node.Id))
            restore.Apply(draft => NodeRegistry.PlanNodeRemoval(draft, node.Id, node.Name, force: true));
        restore.Changes.Add(wasRemoved ? $"node {node.Name} was removed after the backup, and stays removed"
            : $"node {node.Name} is in the backup but not a member now; {Readmission}");
    }

    /// <summary>False if a newer backup has a later record of the node, or shows that it was removed.</summary>
    private static bool KeepsPresentRecord(RestoreDraft restore, Node node) => !restore.State.WasRemoved(node.Id)
        && !(restore.IsBackupNewer && (restore.Backup.Nodes.ContainsKey(node.Id) || restore.IsFromEarlierRelease));

    private static void MergePresent(RestoreDraft restore, Draft draft, Node node, bool isSelf)
    {
        var saved = restore.Backup.Nodes.GetValueOrDefault(node.Id);
        var keepsPresent = KeepsPresentRecord(restore, node);
        if (saved is null && !keepsPresent)
        {
            if (!isSelf)
                restore.Changes.Add($"node {node.Name} was removed before the backup was taken, and is removed again");
            return;
        }
        var (kept, other) = keepsPresent ? (node, saved) : (saved!, node);
        if (!isSelf && other?.WasDemotedSince(kept) == true)
            kept = kept with { Role = NodeRole.Worker, RoleSinceUnixMs = other.RoleSinceUnixMs, Store = null };
        kept = kept with { Conflicts = kept.Conflicts?.Where(one => one.Netns is not null).ToList() };
        draft.Put(saved is null ? kept : kept with { Labels = saved.Labels, Availability = saved.Availability });
        draft.Mark(Keys.NodeName(kept.Name), kept.Id);
        draft.Mark(Keys.NodeAddress(kept.Address), kept.Id);
        if (saved is not null)
        {
            draft.Release(Keys.NodeName(saved.Name));
            draft.Release(Keys.NodeAddress(saved.Address));
        }
        restore.Changes.AddRange(Describe(node, saved, kept).Select(change => $"node {kept.Name} {change}"));
    }

    private static IEnumerable<string> Describe(Node present, Node? saved, Node kept)
    {
        if (saved is null)
        {
            yield return "joined after the backup; " +
                (kept.Unadmitted ? Readmission : "it stays a member and keeps its containers, with no further step");
            yield break;
        }
        if (kept.Unadmitted)
            yield return $"is not a member now; {Readmission}";
        else if (kept.Role != present.Role)
            yield return kept.Role == NodeRole.Worker ? "is demoted again; a rollback had made it a manager" : "is promoted again";
        else if (kept.Role != saved.Role)
            yield return $"became a {kept.Role.ToString().ToLowerInvariant()} after the backup, and stays one";
        if (saved.Availability != present.Availability || !saved.Labels.ToHashSet().SetEquals(present.Labels))
            yield return "returns to the labels and availability in the backup";
    }
}
