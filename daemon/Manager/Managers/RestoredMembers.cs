using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Managers;

/// <summary>The merge policy for nodes: the later record stays, no demotion is undone, and no member is lost.</summary>
internal static class RestoredMembers
{
    private const string Readmission = "it gets back in with 'overlaynet join', without 'leave'";

    public static void Merge(RestoreDraft restore) => restore.Apply(draft =>
    {
        foreach (var saved in restore.Backup.Nodes.Values.Where(node => !restore.Present.Nodes.ContainsKey(node.Id)))
        {
            var isMember = restore.IsBackupNewer && !saved.Unadmitted;
            draft.Put(isMember ? saved : ReportedNodes.Unadmitted(saved));
            restore.Note(isMember ? $"node {saved.Name} is not a member now, and becomes one again from the backup, which is newer"
                : $"node {saved.Name} is in the backup but not a member now; {Readmission}", saved.Id);
        }
        foreach (var present in restore.Present.Nodes.Values)
        {
            var saved = restore.Backup.Nodes.GetValueOrDefault(present.Id);
            var kept = Merge(restore, present, saved);
            draft.Put(kept);
            foreach (var change in Describe(present, saved, kept))
                restore.Note($"node {kept.Name} {change}", kept.Id);
        }
    });

    private static Node Merge(RestoreDraft restore, Node present, Node? saved)
    {
        var (kept, other) = saved is not null && restore.IsBackupNewer ? (saved, present) : (present, saved);
        if (kept.Id != restore.Self.Id && other?.WasDemotedSince(kept) == true)
            kept = kept with { Role = NodeRole.Worker, RoleSinceUnixMs = other.RoleSinceUnixMs, Store = null };
        kept = kept with { Conflicts = kept.Conflicts?.Where(one => one.Netns is not null).ToList() };
        return saved is null ? kept : kept with { Labels = saved.Labels, Availability = saved.Availability };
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
