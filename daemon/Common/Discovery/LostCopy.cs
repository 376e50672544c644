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
    private readonly StateFile<RegistryPosition> _file = new(Path.Combine(stateDirectory, "identity", "lost-copy.json"),
        ManagersJson.Default.RegistryPosition, IfDamaged.Ignore, IfDiskRefuses.Continue);

    /// <returns>The copy's position; null: none is remembered.</returns>
    public RegistryPosition? Load() => File.Exists(_file.Path) ? _file.Read() : null;

    /// <summary>The first position stays: a repair can take several generations, and the member's data is from before them.</summary>
    public void Remember(RegistryPosition position)
    {
        if (Load() is null)
            _file.Write(position);
    }

    public void Forget() => FileOps.Delete(_file.Path);
}
