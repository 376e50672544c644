using System.Globalization;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.StateFiles;

/// <summary>A node's copies of the registry that the operator decided against. Each may be the last one, so only they delete it.</summary>
internal sealed class DiscardedCopies(string stateDirectory)
{
    private const string Prefix = "discarded-";

    private string Folder => BackupFolder.In(stateDirectory);

    public IEnumerable<FileInfo> All => new DirectoryInfo(Folder) is { Exists: true } folder ? folder.GetFiles($"{Prefix}*.json") : [];

    /// <returns>The file's path.</returns>
    /// <exception cref="IOException">It cannot be written.</exception>
    public string Save(Snapshot copy)
    {
        var path = Path.Combine(Folder, string.Create(CultureInfo.InvariantCulture,
            $"{Prefix}i{copy.Incarnation}-r{copy.Revision}-{ClusterConfiguration.DigestOf(copy)[..8]}.json"));
        FileOps.CreateDirectory(Folder, FileOps.PrivateDirectory);
        WholeFile.Replace(path, file => JsonSerializer.Serialize(file, copy.ToContract(), OverlayNetJson.Default.RegistrySnapshot));
        return path;
    }
}
