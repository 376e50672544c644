using System.Text.Json;
using System.Text.Json.Serialization;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip.Fence;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Daemon.FloatingVips;

/// <summary>What one set may have in this node's kernel, written down before it is put there.</summary>
public sealed record JournalEntry
{
    public required string Set { get; init; }

    /// <summary>The gate's name.</summary>
    public required string Gate { get; init; }

    /// <summary>Links by name with their addresses in CIDR form.</summary>
    public IReadOnlyDictionary<string, IReadOnlyList<string>> Addresses { get; set; } = new Dictionary<string, IReadOnlyList<string>>();
    public IReadOnlyList<string> Macvlans { get; set; } = [];

    /// <summary>The kernel keeps the mark of the addresses that the daemon adds, so one without it belongs to another program.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Marked { get; init; }

    /// <summary>Whether an address in the kernel is one of the set's that the daemon has added.</summary>
    public bool Owns(LinkAddress address) => (!Marked || address.Protocol == VrrpInterface.VirtualProtocol)
        && Addresses.Values.Any(list => list.Any(text => VirtualAddress.Parse(text).Address.Equals(address.Address)));
}

/// <summary>The highest epoch this node has seen of a set: nothing acts on a lower one.</summary>
public sealed record SeenEpoch(string Set, long Incarnation, long Epoch)
{
    public LeaseVersion Version => new(Incarnation, Epoch);
}

public sealed record JournalContent
{
    /// <summary>Raised when an older release would misread the file; absent: 1.</summary>
    public int Format { get; set; } = VipJournal.Format;
    public IReadOnlyList<JournalEntry> Entries { get; set; } = [];
    public IReadOnlyList<SeenEpoch> Seen { get; set; } = [];

    /// <summary>The id of this node, if the managers last said that it is not a member.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? RemovedNode { get; set; }
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(JournalContent))]
internal sealed partial class JournalJson : JsonSerializerContext;

/// <summary>
/// A file that says which addresses and gates of floating VIPs this node may have left in the kernel, so that a successor removes
/// exactly these after a kill, also of VIPs that were removed meanwhile; and which epochs it has seen. When the disk refuses
/// a change, the change stays in memory until <see cref="SaveIfChanged"/> succeeds. Not thread-safe.
/// </summary>
public sealed class VipJournal
{
    public const string FileName = "floating-vips.json";
    internal const int Format = 1;
    private readonly StateFile<JournalContent> _file;
    private readonly Dictionary<string, JournalEntry> _entries;
    private readonly Dictionary<string, LeaseVersion> _seen;
    private string? _failure;
    private bool _isBatch, _isUnsaved;

    public VipJournal(string stateDirectory, TimeProvider? time = null)
    {
        // A full or read-only disk must not cost the floating VIP.
        _file = new(Path.Combine(stateDirectory, FileName), JournalJson.Default.JournalContent, IfDamaged.SetAside, IfDiskRefuses.Continue)
        { Format = (Format, content => content.Format), Time = time ?? TimeProvider.System };
        var content = _file.Read() ?? new JournalContent();
        if (_file.Damage is var (error, keptAs))
            Damage = $"{error.Message}. The damaged file is kept as {keptAs}";
        _entries = content.Entries.ToDictionary(entry => entry.Set);
        _seen = content.Seen.ToDictionary(seen => seen.Set, seen => seen.Version);
        RemovedNode = content.RemovedNode;
    }

    /// <summary>
    /// Why what the daemon before this one wrote is not known, and where it is kept; null: it is known. Then whatever of a VIP is in the
    /// kernel may be ours.
    /// </summary>
    public string? Damage { get; private set; }

    public IReadOnlyCollection<JournalEntry> Entries => _entries.Values;

    /// <inheritdoc cref="JournalContent.RemovedNode"/>
    public string? RemovedNode { get; private set; }

    public void SetRemovedNode(string? nodeId)
    {
        if (nodeId == RemovedNode)
            return;
        RemovedNode = nodeId;
        Save();
    }

    /// <summary>Writes the changes that the disk has refused so far.</summary>
    /// <returns>Why the disk still refuses them; null: everything is written.</returns>
    public string? SaveIfChanged()
    {
        if (_failure is not null)
            Save();
        return _failure;
    }

    /// <summary>The highest version seen; the default when none was.</summary>
    public LeaseVersion Seen(string set) => _seen.GetValueOrDefault(set);

    /// <summary>Takes a version in.</summary>
    /// <returns>False when a higher one was seen before: whoever brought this one acts on something stale.</returns>
    public bool See(string set, LeaseVersion version)
    {
        var seen = Seen(set);
        if (version < seen)
            return false;
        if (version > seen)
        {
            _seen[set] = version;
            Save();
        }
        return true;
    }

    public JournalEntry? Find(string set) => _entries.GetValueOrDefault(set);

    /// <summary>Saves once, after changes that nothing acts on before the last of them.</summary>
    public void Batch(Action changes)
    {
        (_isBatch, _isUnsaved) = (true, false);
        try
        {
            changes();
        }
        finally
        {
            _isBatch = false;
            if (_isUnsaved)
                Save();
        }
    }

    public void Write(JournalEntry entry)
    {
        // A set that cannot start is tried again every few seconds.
        if (Find(entry.Set) is { } before && TextOf(before) == TextOf(entry))
            return;
        _entries[entry.Set] = entry;
        Save();
    }

    /// <summary>Nothing of the set is in the kernel any more.</summary>
    public void Forget(string set)
    {
        if (_entries.Remove(set))
            Save();
    }

    private static string TextOf(JournalEntry entry) => JsonSerializer.Serialize(entry, JournalJson.Default.JournalEntry);

    private void Save()
    {
        _isUnsaved = _isBatch;
        if (_isBatch)
            return;
        _failure = _file.Write(new JournalContent
        {
            Entries = [.. _entries.Values],
            Seen = [.. _seen.Select(seen => new SeenEpoch(seen.Key, seen.Value.Incarnation, seen.Value.Epoch))],
            RemovedNode = RemovedNode,
        })?.Reason();
    }
}
