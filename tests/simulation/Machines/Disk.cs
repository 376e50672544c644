using System.Runtime.InteropServices;
using OverlayNet.Daemon.Registry;
using OverlayNet.Simulation.Etcd;

namespace OverlayNet.Simulation.Machines;

/// <summary>A host's disk. Small files are real, in a scratch directory. The data of stores is in memory, behind stub files.</summary>
internal sealed partial class Disk
{
    private Image? _snapshot;

    public Disk(string state) => Directory.CreateDirectory(State = state);

    /// <summary>The daemon's state directory.</summary>
    public string State { get; }

    /// <summary>By the name of a member's directory, or the content of a database's stub.</summary>
    public Dictionary<string, MemberData> Stores { get; private set; } = [];

    /// <summary>What <c>snapshot.json</c> had when it was last looked at.</summary>
    public Snapshot CachedCopy { get; set; } = Snapshot.Empty;

    public bool HasSnapshot => _snapshot is not null;

    /// <summary>No file can be created or replaced.</summary>
    public bool IsFull
    {
        get;
        set
        {
            if (field == value)
                return;
            field = value;
            var mode = UnixFileMode.UserRead | UnixFileMode.UserExecute | (value ? 0 : UnixFileMode.UserWrite);
            foreach (var directory in Directory.GetDirectories(State, "*", SearchOption.AllDirectories).Append(State))
                File.SetUnixFileMode(directory, mode);
        }
    }

    /// <summary>Makes the calling thread obey file modes, which <see cref="IsFull"/> needs under root.</summary>
    public static unsafe void DropCapabilities()
    {
        const uint version3 = 0x20080522;
        var header = stackalloc uint[] { version3, 0 };
        var sets = stackalloc uint[] { 0, 0, 0, 0, 0, 0 };
        if (SetCapabilities(header, sets) != 0)
            throw new InvalidOperationException("capset failed");
    }

    public void TakeSnapshot() => _snapshot = new Image(
        Directory.EnumerateFiles(State, "*", SearchOption.AllDirectories).Where(file => !file.EndsWith(".ndjson", StringComparison.Ordinal))
            .ToDictionary(file => file, File.ReadAllBytes),
        new(Stores), CachedCopy);

    public void RollBack()
    {
        var image = _snapshot!;
        Wipe();
        foreach (var (file, content) in image.Files)
        {
            Directory.CreateDirectory(Path.GetDirectoryName(file)!);
            File.WriteAllBytes(file, content);
        }
        (_snapshot, Stores, CachedCopy) = (image, new(image.Stores), image.CachedCopy);
    }

    public void Wipe()
    {
        IsFull = false;
        Array.ForEach(Directory.GetFiles(State), File.Delete);
        Array.ForEach(Directory.GetDirectories(State), directory => Directory.Delete(directory, recursive: true));
        (_snapshot, Stores, CachedCopy) = (null, [], Snapshot.Empty);
    }

    /// <summary>The stores whose stubs exist and whose data is not damaged, in use or kept aside.</summary>
    public IEnumerable<MemberData> ReadableStores() =>
        Directory.EnumerateDirectories(State, "etcd-*", SearchOption.AllDirectories).Select(directory => Path.GetFileName(directory))
            .Concat(Directory.EnumerateFiles(State, "registry.db*", SearchOption.AllDirectories).Select(File.ReadAllText))
            .Select(key => Stores.GetValueOrDefault(key)).OfType<MemberData>().Where(data => !data.IsDamaged);

    [LibraryImport("libc", EntryPoint = "capset")]
    private static unsafe partial int SetCapabilities(uint* header, uint* sets);

    private sealed record Image(Dictionary<string, byte[]> Files, Dictionary<string, MemberData> Stores, Snapshot CachedCopy);
}
