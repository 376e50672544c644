using System.Collections.Immutable;
using System.Globalization;
using System.Net;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.Daemon.Registry;

/// <summary>Revisions of a key; (0, 0) when it is absent.</summary>
internal readonly record struct KeyRevisions(long Create, long Mod);

/// <summary>
/// What a manager has in memory: the snapshot, and what guards need to know of the keys. Fed by the store's watch alone.
/// Not for concurrent use.
/// </summary>
internal sealed class RegistryState
{
    private readonly Dictionary<string, KeyRevisions> _keys = new(StringComparer.Ordinal);
    private readonly Dictionary<string, long> _gone = new(StringComparer.Ordinal);
    private readonly HashSet<string> _removedNames = new(StringComparer.Ordinal);
    private readonly Dictionary<string, AddressTable> _addresses = new(StringComparer.Ordinal);
    private Lineage _lineage = new();

    public Snapshot Snapshot { get; private set; } = Snapshot.Empty;

    public long Revision => Snapshot.Revision;

    public ClusterRecord Cluster { get; private set; } = new();

    /// <summary>Nodes that have not yet said what they have since a restore or recovery; no address is given out before.</summary>
    public IReadOnlyList<string> Waiting => Recovery.Waiting;

    public RecoveryRecord Recovery { get; private set; } = new();

    public Timelines Timelines { get; private set; } = new(0, []);

    /// <inheritdoc cref="Keys.Converted"/>
    public ConversionRecord? Converted { get; private set; }

    /// <summary>With the move to etcd among its starts.</summary>
    public Lineage Lineage => Converted is { } moved && _lineage.Starts.All(start => start.Incarnation != moved.Incarnation)
        ? _lineage.Then(new(moved.Incarnation, moved.From))
        : _lineage;

    /// <summary>By their keys. While there is one, the configuration cannot be changed.</summary>
    public ImmutableDictionary<string, DivergenceReport> Diverged { get; private set; } = ImmutableDictionary<string,
        DivergenceReport>.Empty;

    public int LastVni { get; private set; }

    /// <summary>How many of the first candidates for an automatic subnet are known not to be free. Reset by what may free one.</summary>
    public int UnavailableSubnets { get; set; }

    /// <summary>Leases and bids of floating VIPs.</summary>
    public LeaseTable Leases { get; private set; } = LeaseTable.Empty;

    /// <summary>Who has a floating address, or until when it rests.</summary>
    public VipAddressTable VipAddresses { get; } = new();

    public IReadOnlyDictionary<string, AddressTable> AddressTables => _addresses;

    /// <summary>Keys of objects that were deleted, and when, in UNIX milliseconds.</summary>
    public IReadOnlyDictionary<string, long> Gone => _gone;

    /// <summary>See <see cref="RemovedNames"/>.</summary>
    public IReadOnlyCollection<string> RemovedNameKeys => _removedNames;

    public KeyRevisions Key(string key) => _keys.GetValueOrDefault(key);

    public bool WasRemoved(string nodeId) => _keys.ContainsKey(Keys.RemovedNodePrefix + nodeId);

    /// <summary>Applies a transaction as if the store had committed it.</summary>
    /// <returns>The revision that it would have.</returns>
    public long Simulate(Transaction transaction)
    {
        var revision = Math.Max(Revision, Leases.Revision) + 1;
        Apply(new WatchBatch(revision,
        [
            .. transaction.Puts.Select(put => new KeyChange(put.Key,
                new StoredValue(put.Key, put.Value, Key(put.Key).Create is > 0 and var created ? created : revision, revision))),
            .. transaction.Deletes.Select(key => new KeyChange(key, null)),
        ]));
        return revision;
    }

    public AddressTable Addresses(string networkId)
    {
        if (!_addresses.TryGetValue(networkId, out var table))
            _addresses[networkId] = table = new AddressTable();
        return table;
    }

    /// <summary>A state without keys, on which an agent can plan a transaction to learn its result.</summary>
    public static RegistryState Of(Snapshot snapshot) => new() { Snapshot = snapshot };

    /// <summary>All of it once more, to be changed without a trace here.</summary>
    public RegistryState Copy()
    {
        var copy = new RegistryState { Snapshot = Snapshot, Cluster = Cluster, Recovery = Recovery, LastVni = LastVni, Leases = Leases };
        foreach (var (key, revisions) in _keys)
            copy._keys.Add(key, revisions);
        foreach (var (key, when) in _gone)
            copy._gone.Add(key, when);
        foreach (var (network, table) in _addresses)
            copy._addresses.Add(network, table.Copy());
        copy._removedNames.UnionWith(_removedNames);
        VipAddresses.CopyTo(copy.VipAddresses);
        return copy;
    }

    /// <summary>Forgets everything and takes the store's content; addresses on their way stay marked.</summary>
    public void Load(StoreIdentity identity, RangePage all)
    {
        _keys.Clear();
        _gone.Clear();
        _removedNames.Clear();
        foreach (var table in _addresses.Values)
            table.Clear();
        (LastVni, UnavailableSubnets) = (0, 0);
        VipAddresses.Clear();
        (Recovery, Timelines, Converted) = (new(), new(identity.Incarnation, []), null);
        (_lineage, Diverged) = (new(), Diverged.Clear());
        var objects = new List<RegistryChange>();
        Leases = LeaseTable.Empty with { Incarnation = identity.Incarnation, Revision = all.Revision };
        Cluster = new();
        foreach (var item in all.Items)
        {
            if (Index(new KeyChange(item.Key, item)) is { } change)
                objects.Add(change);
        }
        if (Cluster.Format > ClusterRecord.KnownFormat)
            throw new RegistryStoreException($"the cluster state has format {Cluster.Format}, but this release supports only up to " +
                $"{ClusterRecord.KnownFormat}: upgrade this manager to the release of the other managers");
        Snapshot = Snapshot.From(new RegistrySnapshot
        {
            ClusterId = identity.ClusterId,
            ClusterDomain = Cluster.ClusterDomain,
            Incarnation = identity.Incarnation,
            Revision = all.Revision,
            History = Timelines.Name(new WatchBatch(all.Revision, [])),
        }, objects);
    }

    /// <returns>
    /// What agents have to know of the batch: possibly no change at all, but a revision; null for renewals of leases, which
    /// nobody follows by snapshot.
    /// </returns>
    public WatchMessage? Apply(WatchBatch batch)
    {
        var changes = new List<RegistryChange>();
        foreach (var change in batch.Changes)
        {
            if (Index(change) is { } visible)
                changes.Add(visible);
        }
        Leases = Leases with { Revision = batch.Revision };
        if (batch.Changes.All(change => change.Key.StartsWith(Keys.LeasePrefix, StringComparison.Ordinal)))
            return null;
        var message = new WatchMessage
        {
            Incarnation = Snapshot.Incarnation,
            Revision = batch.Revision,
            Changes = changes,
            History = Timelines.Name(batch),
            TraceParent = TraceOf(batch),
        };
        if (changes.Exists(change => change is not { Node: null, Service: null, DeletedKind: null }))
            UnavailableSubnets = 0;
        Snapshot = Snapshot.Apply(message);
        return message;
    }

    /// <summary>What agents have to know of a batch that memory has already; null for renewals of leases.</summary>
    public static WatchMessage? Message(Timelines timelines, WatchBatch batch) =>
        batch.Changes.Count > 0 && batch.Changes.All(change => change.Key.StartsWith(Keys.LeasePrefix, StringComparison.Ordinal))
            ? null
            : new WatchMessage
            {
                Incarnation = timelines.Incarnation,
                History = timelines.Name(batch),
                Revision = batch.Revision,
                Changes = [.. batch.Changes.Select(IndexObject).OfType<RegistryChange>()],
            };

    private static string? TraceOf(WatchBatch batch) =>
        batch.Changes.FirstOrDefault(change => change.Key == Keys.Trace)?.Value is { } trace
            ? Encoding.ASCII.GetString(trace.Value.Span)
            : null;

    /// <returns>The change of an object, or null for keys that only the registry itself needs.</returns>
    private RegistryChange? Index(KeyChange change)
    {
        if (change.Key.StartsWith(Keys.AddressPrefix, StringComparison.Ordinal))
        {
            IndexAddress(change);
            return null;
        }
        if (change.Key.StartsWith(Keys.LeasePrefix, StringComparison.Ordinal))
        {
            Leases = Leases.With(change);
            return null;
        }
        if (change.Key.StartsWith(Keys.VipAddressPrefix, StringComparison.Ordinal))
            VipAddresses.Index(change);
        if (change.Value is null)
            _keys.Remove(change.Key);
        else
            _keys[change.Key] = new KeyRevisions(change.Value.CreateRevision, change.Value.ModRevision);
        if (change.Value is null)
            _removedNames.Remove(change.Key);
        else if (change.Key.StartsWith(RemovedNames.Prefix, StringComparison.Ordinal))
            _removedNames.Add(change.Key);
        if (change.Key.StartsWith(Keys.GonePrefix, StringComparison.Ordinal))
        {
            if (change.Value is null)
                _gone.Remove(change.Key);
            else
                _gone[change.Key] = long.Parse(change.Value.Value.Span, CultureInfo.InvariantCulture);
            return null;
        }
        if (change.Key == Keys.LastVni && change.Value is not null)
            LastVni = int.Parse(change.Value.Value.Span, CultureInfo.InvariantCulture);
        IndexRecord(change);
        if (change.Key.StartsWith(Keys.TimelinePrefix, StringComparison.Ordinal))
            Timelines = Timelines.With(change);
        if (change.Key.StartsWith(Keys.AllocationPrefix, StringComparison.Ordinal))
            IndexAllocation(change);
        return IndexObject(change);
    }

    private void IndexRecord(KeyChange change)
    {
        T? Read<T>(JsonTypeInfo<T> type) where T : class =>
            change.Value is { } stored ? JsonSerializer.Deserialize(stored.Value.Span, type) : null;
        if (change.Key == Keys.Cluster)
            Cluster = Read(RegistryJson.Default.ClusterRecord) ?? Cluster;
        else if (change.Key == Keys.Recovery)
            Recovery = Read(RegistryJson.Default.RecoveryRecord) ?? new();
        else if (change.Key == Keys.Converted)
            Converted = Read(RegistryJson.Default.ConversionRecord);
        else if (change.Key == Keys.Lineage)
            _lineage = Read(RegistryJson.Default.Lineage) ?? new();
        else if (change.Key.StartsWith(Keys.DivergedPrefix, StringComparison.Ordinal))
            Diverged = Read(RegistryJson.Default.DivergenceReport) is { } report
                ? Diverged.SetItem(change.Key, report) : Diverged.Remove(change.Key);
    }

    private static RegistryChange? IndexObject(KeyChange change)
    {
        var slash = change.Key.IndexOf('/', StringComparison.Ordinal);
        if (slash < 0 || Array.Find(Kinds.All, kind => change.Key.AsSpan(0, slash).SequenceEqual(kind.Name)) is not { } found)
            return null;
        return change.Value is null
            ? new RegistryChange { DeletedKind = found, DeletedId = change.Key[(slash + 1)..] }
            : found.ReadChange(change.Value.Value.Span);
    }

    private void IndexAddress(KeyChange change)
    {
        var rest = change.Key.AsSpan(Keys.AddressPrefix.Length);
        var slash = rest.IndexOf('/');
        var networkId = rest[..slash].ToString();
        var address = new IPAddress(Convert.FromHexString(rest[(slash + 1)..]));
        var table = Addresses(networkId);
        if (change.Value is null)
        {
            table.Set(address, null);
            if (table.Entries.Count == 0 && table.Pending.Count == 0 && Key(Kinds.Network.Key(networkId)).Mod == 0)
                _addresses.Remove(networkId);
            return;
        }
        table.Set(address, AddressValue.Read(change.Value));
    }

    private void IndexAllocation(KeyChange change)
    {
        if (change.Value is null)
            return;
        var last = JsonSerializer.Deserialize(change.Value.Value.Span, RegistryJson.Default.AllocationRecord)!;
        var table = Addresses(change.Key[Keys.AllocationPrefix.Length..]);
        table.Last4 = last.Last4 ?? table.Last4;
        table.Last6 = last.Last6 ?? table.Last6;
    }
}

/// <summary>The text in an address's index key.</summary>
internal static class AddressValue
{
    private const string Freed = "freed/";

    public static AddressEntry Read(StoredValue value)
    {
        var text = Encoding.ASCII.GetString(value.Value.Span);
        return text.StartsWith(Freed, StringComparison.Ordinal)
            ? new AddressEntry(null, long.Parse(text.AsSpan(Freed.Length), CultureInfo.InvariantCulture), value.ModRevision)
            : new AddressEntry(text, 0, value.ModRevision);
    }

    public static byte[] Of(string ownerKey) => Encoding.ASCII.GetBytes(ownerKey);

    public static byte[] FreedAt(long unixMs) => Encoding.ASCII.GetBytes(Freed + unixMs.ToString(CultureInfo.InvariantCulture));
}
