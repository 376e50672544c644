using OverlayNet.Contracts;
using OverlayNet.Daemon.Discovery;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Managers;

/// <summary>Keeps a manager that is behind from replacing the registry, which would undo changes that it cannot even list. Pure.</summary>
internal static class NewerManager
{
    /// <exception cref="RegistryException">Another manager works, or the recovery belongs on another.</exception>
    public static void RefuseRecovery(IReadOnlyList<ManagersView> others, RegistryPosition own)
    {
        if (others.Any(other => other.Serving && (!other.RolledBack || other.Position.Incarnation >= own.Incarnation)))
            throw MajorityLives();
        if (Newest(others, own) is { } newer)
            throw Refuse.Conflict("manager-behind", "registry", null,
                $"manager {newer.Node} has newer cluster state, and a recovery here would undo changes that this manager has missed",
                $"see 'overlaynet status' on {newer.Node}, and recover there");
    }

    /// <summary>Such a manager refuses this one's certificate, so its own certificate is the only sign that it is ahead.</summary>
    public static Node? WithNewerAuthority(IEnumerable<ProbedNode> others, Snapshot known) =>
        known.Managers.FirstOrDefault(node => others.Any(other => other.IsFromNewerAuthority && other.ShownId == node.Id));

    public static RegistryException MajorityLives() => Refuse.Conflict("majority-lives", "registry", null,
        "a majority of the managers is working", "no recovery is needed; check the managers with 'overlaynet node ls --managers'");

    /// <param name="hasMajority">Whether this manager has one. Then only a later generation is newer.</param>
    /// <exception cref="RegistryException">The restore belongs on another manager.</exception>
    public static void RefuseRestore(IEnumerable<ManagersView> others, RegistryPosition own, bool hasMajority)
    {
        var rivals = others.Where(other => !hasMajority || other.Position.Incarnation > own.Incarnation).ToList();
        var newer = rivals.Find(other => other.Serving && other.Position.Incarnation >= own.Incarnation) ?? Newest(rivals, own);
        if (newer is not null)
            throw Refuse.Conflict("manager-behind", "registry", null,
                $"manager {newer.Node} has {(newer.Serving ? "a working majority" : "newer cluster state")}, " +
                    "and a restore here could undo changes that this manager has missed",
                $"see 'overlaynet status' for what this manager needs; to restore the backup anyway, do that on {newer.Node}");
    }

    private static ManagersView? Newest(IEnumerable<ManagersView> others, RegistryPosition own) => others
        .Where(other => other.HasData && other.Position.IsAfter(own)).MaxBy(other => (other.Position.Incarnation, other.Position.Revision));
}
