using OverlayNet.Contracts;
using OverlayNet.Daemon.StateFiles;

namespace OverlayNet.Daemon.Diagnosis;

/// <summary>State files that could not be read and are kept aside, as <c>overlaynet status</c> names them until somebody has removed
/// them.</summary>
internal static class DamagedFiles
{
    public static IEnumerable<PartStatus> Parts(string stateDirectory)
    {
        if (DamagedFile.KeptAside(stateDirectory) is { Count: > 0 } files)
        {
            yield return new PartStatus
            {
                Name = "state",
                Ok = false,
                LastError = $"unreadable state files were moved aside: {string.Join(", ", files)}",
                Detail = "see the daemon's log for the cause; delete these files when you no longer need them",
            };
        }
    }
}
