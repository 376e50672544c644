using OverlayNet.Contracts;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Discovery;

/// <summary>
/// Remembers, across restarts, that this manager's copy of the registry had changes which a rollback lost. Its etcd member may have them
/// too.
/// </summary>
internal sealed class LostCopy(string stateDirectory)
{
    private readonly string _path = Path.Combine(stateDirectory, "identity", "lost-copy.json");

    /// <returns>The copy's position; null: none is remembered.</returns>
    public RegistryPosition? Load() =>
        File.Exists(_path) ? StateFile.TryRead(_path, ManagersJson.Default.RegistryPosition, known: 1, _ => 1) : null;

    /// <summary>The first position stays: a repair can take several generations, and the member's data is from before them.</summary>
    public void Remember(RegistryPosition position)
    {
        if (Load() is null)
            StateFile.TryReplace(_path, position, ManagersJson.Default.RegistryPosition);
    }

    public void Forget() => FileOps.Delete(_path);
}
