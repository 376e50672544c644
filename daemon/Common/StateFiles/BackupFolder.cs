namespace OverlayNet.Daemon.StateFiles;

/// <summary>Where a manager keeps its backups, and any node the copies that it has given up.</summary>
internal static class BackupFolder
{
    public static string In(string stateDirectory) => Path.Combine(stateDirectory, "backups");
}
