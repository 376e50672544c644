using System.Globalization;

namespace OverlayNet.Kernel;

/// <summary>A sysctl to write for one of its owners.</summary>
/// <param name="Restores">The owner no longer needs it, and this is the value from before.</param>
public sealed record SysctlChange(string Owner, string Name, string Value, bool Restores);

/// <summary>
/// The sysctls of the host that OverlayNet has changed, with their earlier values. A value is restored when its owner no longer needs
/// it, unless somebody else has changed it since. The record survives a restart of the daemon and ends with a reboot, like the values.
/// Thread-safe; sysctls are those of the calling thread's namespace.
/// </summary>
public sealed class HostSysctls
{
    private const string Unknown = "?", EarlierRelease = "earlier-release";
    private readonly Lock _gate = new();
    private readonly string? _file;
    private readonly Dictionary<string, (string Owner, string Original, string Applied)> _entries = [];

    /// <param name="file">Where the record is kept; null: in memory only.</param>
    public HostSysctls(string? file = null)
    {
        _file = file;
        IsNew = !File.Exists(file);
        if (IsNew)
            Save();
        else if (File.ReadAllLines(file!) is [var boot, .. var lines] && boot == NamespaceIdentity.Boot.Value)
            Load(lines);
    }

    /// <summary>There was no record: no release that keeps one has run here.</summary>
    public bool IsNew { get; }

    /// <summary>What to write so that an owner has exactly these minimum values. Settings that the kernel lacks are left out.</summary>
    /// <param name="off">Switches that must be 0. They are written after the minimums.</param>
    public List<SysctlChange> Plan(string owner, IReadOnlyCollection<(string Name, string Value)> minimums, params string[] off)
    {
        lock (_gate)
        {
            return
            [
                .. minimums.Where(minimum => Number(Sysctl.Read(minimum.Name)) < Number(minimum.Value))
                    .Select(minimum => new SysctlChange(owner, minimum.Name, minimum.Value, Restores: false)),
                .. off.Where(name => Number(Sysctl.Read(name)) > 0).Select(name => new SysctlChange(owner, name, "0", Restores: false)),
                // Lowest first: gc_thresh1 must stay below gc_thresh2 and gc_thresh3.
                .. _entries.Where(entry => entry.Value.Owner == owner && !off.Contains(entry.Key)
                        && minimums.All(minimum => minimum.Name != entry.Key))
                    .OrderBy(entry => entry.Key, StringComparer.Ordinal)
                    .Select(entry => new SysctlChange(owner, entry.Key, entry.Value.Original, Restores: true)),
            ];
        }
    }

    /// <exception cref="IOException">The kernel refused.</exception>
    public void Apply(SysctlChange change)
    {
        lock (_gate)
        {
            if (change.Restores)
            {
                if (IsUnchanged(change.Name))
                    Sysctl.Write(change.Name, change.Value);
                _entries.Remove(change.Name);
                Save();
            }
            else if (Sysctl.Read(change.Name) is { } original)
            {
                // The record first: a crash in between must not lose the original.
                _entries[change.Name] = (change.Owner, original, change.Value);
                Save();
                Sysctl.Write(change.Name, change.Value);
            }
        }
    }

    /// <summary>Whether a switch is on, or would be without OverlayNet.</summary>
    public bool WasOn(string name)
    {
        lock (_gate)
            return Number(IsUnchanged(name) ? _entries[name].Original : Sysctl.Read(name)) > 0;
    }

    /// <summary>Records that a sysctl is on, and that either an earlier release or somebody else turned it on.</summary>
    public void Inherit(string name)
    {
        lock (_gate)
        {
            if (Sysctl.Read(name) == "1" && _entries.TryAdd(name, (EarlierRelease, Unknown, "1")))
                Save();
        }
    }

    /// <summary>Whether <see cref="Inherit"/> recorded it and it has stayed on since.</summary>
    public bool IsInherited(string name)
    {
        lock (_gate)
        {
            if (_entries.GetValueOrDefault(name).Owner != EarlierRelease)
                return false;
            if (IsUnchanged(name))
                return true;
            _entries.Remove(name);
            Save();
            return false;
        }
    }

    private bool IsUnchanged(string name) => _entries.TryGetValue(name, out var entry) && Sysctl.Read(name) == entry.Applied;

    private static long? Number(string? text) => long.TryParse(text, CultureInfo.InvariantCulture, out var number) ? number : null;

    private void Load(string[] lines)
    {
        foreach (var line in lines)
        {
            if (line.Split(' ') is [var name, var owner, var original, var applied] && name.StartsWith("net/", StringComparison.Ordinal))
                _entries[name] = (owner, original, applied);
        }
    }

    private void Save()
    {
        if (_file is null)
            return;
        var lines = _entries.Select(entry => $"{entry.Key} {entry.Value.Owner} {entry.Value.Original} {entry.Value.Applied}\n");
        try
        {
            WholeFile.Replace(_file, System.Text.Encoding.UTF8.GetBytes($"{NamespaceIdentity.Boot.Value}\n{string.Concat(lines)}"));
        }
        catch (IOException)
        {
            // A full disk must not keep networks down. The record stays in memory, and is written with the next change.
        }
    }
}
