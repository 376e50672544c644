using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Sync;

/// <summary>The last good snapshot on disk, so that a node serves its names and VIPs after a restart without any manager.</summary>
/// <param name="spillPath">
/// Takes a second copy, so that a restart does not apply an older snapshot over the kernel's state after the disk refused a write or the
/// state directory was rolled back. Like the kernel's state, it need not survive a reboot.
/// </param>
public sealed class SnapshotFile(string stateDirectory, TimeProvider? time = null, string? spillPath = null)
{
    /// <summary>Raised when an older release would misread the file.</summary>
    private const int Format = 1;

    /// <summary>A larger registry gets a second copy only when the disk refuses, because the copy costs time and memory.</summary>
    private const int MaxCopiedEndpoints = 2000;
    private readonly string _path = Path.Combine(stateDirectory, "snapshot.json");
    private readonly SerializedObjects<Service> _services = new(OverlayNetJson.Default.Service);
    private readonly SerializedObjects<Endpoint> _endpoints = new(OverlayNetJson.Default.Endpoint);
    private Snapshot? _spilled;

    /// <summary>Beside the daemon's socket, which is normally in /run.</summary>
    public static string SpillPathOf(string socket) => $"{socket}.snapshot.json";

    /// <summary>Why the file could not be used, and where it is kept; null: it could, or there was none.</summary>
    public string? Damage { get; private set; }

    /// <summary>
    /// A file that cannot be read is kept aside. Nothing is known then, which is not an empty registry: the kernel goes on as it is, and
    /// names are answered with SERVFAIL, until a manager has sent a whole one.
    /// </summary>
    /// <returns>Null when there is none that can be used.</returns>
    public Snapshot? Load()
    {
        var file = FileAt(_path, IfDamaged.SetAside);
        var snapshot = file.Read(content => Snapshot.From(content));
        if (file.Damage is var (error, keptAs))
            Damage = $"{error.Reason()}. The damaged file was moved to {keptAs}";
        return snapshot;
    }

    /// <summary>The second copy, if it is newer than <paramref name="saved"/>; null: there is no usable one.</summary>
    /// <param name="saved">Null: it is missing or damaged. Then a copy counts if it has this node.</param>
    public Snapshot? LoadSpilled(Snapshot? saved, string nodeId)
    {
        if (spillPath is null || FileAt(spillPath, IfDamaged.Ignore).Read(content => Snapshot.From(content)) is not { } spilled)
            return null;
        var isUsable = saved is null ? spilled.Nodes.ContainsKey(nodeId)
            : spilled.ClusterId == saved.ClusterId && spilled.Position.IsAfter(saved.Position);
        return isUsable ? spilled : null;
    }

    /// <summary>Replaces the file atomically: a crash leaves the old or the new one.</summary>
    /// <exception cref="IOException">The disk refuses, whether or not the snapshot was spilled.</exception>
    public void Save(Snapshot snapshot)
    {
        try
        {
            Write(_path, snapshot);
        }
        catch (IOException) when (spillPath is not null && !ReferenceEquals(snapshot, _spilled))
        {
            _spilled = snapshot;
            Write(spillPath, snapshot);
            throw;
        }
        _spilled = null;
        if (spillPath is not null && (snapshot.Endpoints.Count > MaxCopiedEndpoints || !TryCopy(spillPath)))
            FileOps.Delete(spillPath);
    }

    private bool TryCopy(string to)
    {
        try
        {
            using var saved = File.OpenRead(_path);
            WholeFile.Replace(to, saved.CopyTo);
            return true;
        }
        catch (IOException)
        {
            return false;
        }
    }

    private StateFile<RegistrySnapshot> FileAt(string path, IfDamaged ifDamaged) =>
        new(path, OverlayNetJson.Default.RegistrySnapshot, ifDamaged, IfDiskRefuses.Throw)
        { Format = (Format, saved => saved.Format ?? 1), Time = time ?? TimeProvider.System };

    private void Write(string path, Snapshot snapshot) => WholeFile.Replace(path, file =>
    {
        using var outline = JsonSerializer.SerializeToDocument(
            snapshot.ToContract(Kinds.Service, Kinds.Endpoint) with { Format = Format }, OverlayNetJson.Default.RegistrySnapshot);
        using var writer = new Utf8JsonWriter(file);
        writer.WriteStartObject();
        foreach (var property in outline.RootElement.EnumerateObject())
        {
            if (property.NameEquals("services"))
                _services.Write(writer, property.Name, snapshot.Services);
            else if (property.NameEquals("endpoints"))
                _endpoints.Write(writer, property.Name, snapshot.Endpoints);
            else
                property.WriteTo(writer);
        }
        writer.WriteEndObject();
    });
}
