using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Managers;

/// <summary>Keeps a manager that is behind from replacing the registry, which would undo changes that it cannot even list. Pure.</summary>
internal static class NewerManager
{
    /// <summary>A manager that has a majority, in this generation or a later one.</summary>
    public static ManagersView? Serving(IEnumerable<ManagersView> others, RegistryPosition own) =>
        others.FirstOrDefault(other => other.Serving && other.Position.Incarnation >= own.Incarnation);

    /// <param name="hasMajority">Whether this manager has one. Then only a later generation is newer.</param>
    /// <exception cref="RegistryException">The restore belongs on another manager.</exception>
    public static void RefuseRestore(IEnumerable<ManagersView> others, RegistryPosition own, bool hasMajority)
    {
        var rivals = others.Where(other => !hasMajority || other.Position.Incarnation > own.Incarnation).ToList();
        var newer = Serving(rivals, own) ?? rivals.Where(other => other.HasData && other.Position.IsAfter(own))
            .MaxBy(other => (other.Position.Incarnation, other.Position.Revision));
        if (newer is not null)
            throw Refuse.Conflict("manager-behind", "registry", null,
                $"manager {newer.Node} has {(newer.Serving ? "a working majority" : "newer cluster state")}, " +
                    "and a restore here could undo changes that this manager has missed",
                $"see 'overlaynet status' for what this manager needs; to restore the backup anyway, do that on {newer.Node}");
    }
}
