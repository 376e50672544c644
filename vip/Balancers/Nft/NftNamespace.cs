using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Balancers.Nft;

/// <summary>What a look at one namespace led to.</summary>
/// <param name="Updated">Tables in which only what changed between two versions was written.</param>
/// <param name="Written">Messages committed (or, when only looking, that would be).</param>
internal sealed record SyncResult(IReadOnlyList<NftImage> Updated, int Written,
    IReadOnlyList<(NftImage? Image, string What, bool Repaired)> Changes);

/// <summary>
/// The nft writer's memory of one namespace: which version of which table it holds, and the generation of its rule set after our last
/// change. While the generation is the same nobody has touched it and nothing need be read. Otherwise a table is read at the next
/// resync, not for each change, since the node's other tables move the generation too.
/// </summary>
internal sealed class NftNamespace(string path, bool isNetwork, BackgroundCloser closer, string prefix = NftSchema.Prefix)
{
    private const int Tries = 10;
    private readonly LingeringSocket _socket = new(closer);
    private Dictionary<NfTable, (NftImage Image, long Version, ulong Handle)> _held = [];
    private HashSet<ulong> _preparedHandles = [];

    // Null: the tables have been written to without reading them, although the generation had moved.
    private uint? _generation;
    private bool _known;

    internal string Path { get; } = path;

    internal bool IsNetwork { get; } = isNetwork;

    /// <summary>The ids of the endpoints that it was last written for. Others may have another namespace at the same path.</summary>
    internal IReadOnlyList<string> EndpointIds { get; set; } = [];

    internal bool HasHadTable { get; private set; }

    internal NetworkNamespace Open() => IsNetwork ? NamedNamespaces.OpenPinned(Path) : NetworkNamespace.Open(Path);

    /// <summary>Whether exactly these were written here last; the kernel is not asked.</summary>
    internal bool Holds(IReadOnlyList<NftImage> images) => _known
        && _held.Count == images.Count(image => _held.ContainsKey(image.Schema.Table))
        && images.All(image => _held.TryGetValue(image.Schema.Table, out var held)
            ? held.Image == image && held.Version == image.Version
            : image.IsEmpty);

    /// <summary>Makes the namespace hold exactly these tables of ours; with <paramref name="observe"/> only says what that would
    /// take.</summary>
    /// <param name="images">An empty one keeps a table that is there, for as long as connections need it.</param>
    /// <param name="isResync">Look for what others have changed.</param>
    /// <exception cref="KernelException">The namespace is gone, or the kernel refused.</exception>
    internal SyncResult Sync(IReadOnlyList<NftImage> images, bool observe, bool isResync)
    {
        using var netns = Open();
        SyncResult result;
        try
        {
            // A table is emptied before its connections are counted, so that none can begin between the count and the deletion.
            result = _socket.Use(netns, nft => Sync(nft, images, observe, isResync));
        }
        catch (NetlinkException) when (!isResync)
        {
            // The difference does not fit what is there.
            _generation = null;
            result = _socket.Use(netns, nft => Sync(nft, images, observe, isResync: true));
        }
        if (observe)
            return result;
        var unused = _held.Values.Select(held => held.Image)
            .Where(image => image.IsEmpty && TranslatedConnections.TryRelease(netns, image.Subnet)).ToList();
        if (unused.Count > 0)
        {
            var removal = _socket.Use(netns, nft => Sync(nft, [.. images.Except(unused)], observe, isResync));
            result = result with { Written = result.Written + removal.Written, Changes = [.. result.Changes, .. removal.Changes] };
        }
        return result;
    }

    /// <summary>Prepares conntrack for the tables that were loaded or adopted since this last succeeded.</summary>
    /// <param name="trackOlderConnections">Called with those tables, unless this is a network's namespace.</param>
    /// <exception cref="KernelException">The namespace is gone, or the kernel refused.</exception>
    internal void PrepareTracking(Action<NetworkNamespace, List<NftImage>> trackOlderConnections)
    {
        var added = _held.Values.Where(held => !_preparedHandles.Contains(held.Handle)).Select(held => held.Image).ToList();
        if (added.Count > 0)
        {
            using var netns = Open();
            if (_preparedHandles.Count == 0)
                netns.Run(ConfigureTracking);
            if (!IsNetwork)
                trackOlderConnections(netns, added);
        }
        _preparedHandles = [.. _held.Values.Select(held => held.Handle)];
    }

    private static void ConfigureTracking()
    {
        foreach (var (name, value) in Sysctl.ForNat.Where(setting => Sysctl.Read(setting.Name) is not null))
            Sysctl.Write(name, value);
    }

    private SyncResult Sync(NfTables nft, IReadOnlyList<NftImage> offered, bool observe, bool isResync)
    {
        for (var attempt = 1; ; attempt++)
        {
            var now = nft.Generation();
            var tables = nft.Tables().Where(IsOurs).ToDictionary(table => table.Table, table => table.Handle);
            var images = offered.Where(image => !image.IsEmpty || tables.ContainsKey(image.Schema.Table)).ToList();
            var batch = new NfTablesBatch();
            try
            {
                var isUntouched = now == _generation;
                var result = Plan(nft, ref batch, images, tables, isTrusted: isUntouched || !isResync);
                if (observe)
                    return result;
                if (!nft.TryCommit(ref batch, now))
                {
                    if (attempt == Tries)
                        throw new KernelException($"nftables of {Path}", 11, "another program keeps changing the ruleset");
                    continue;
                }
                if (result.Written > 0)
                    tables = nft.Tables().Where(IsOurs).ToDictionary(table => table.Table, table => table.Handle);
                _generation = _known && !isUntouched && !isResync ? null : result.Written > 0 ? NfTables.NextGeneration(now) : now;
                _held = images.Where(image => tables.ContainsKey(image.Schema.Table))
                    .ToDictionary(image => image.Schema.Table, image => (image, image.Version, tables[image.Schema.Table]));
                _known = true;
                HasHadTable |= tables.Count > 0 || result.Written > 0;
                return result;
            }
            finally
            {
                batch.Dispose();
            }
        }
    }

    private bool IsOurs(NfTableInfo table) =>
        table.Table.Name.StartsWith(prefix, StringComparison.Ordinal) && table.Table.Family is NfFamily.IPv4 or NfFamily.IPv6;

    private SyncResult Plan(NfTables nft, ref NfTablesBatch batch, List<NftImage> images, Dictionary<NfTable, ulong> tables,
        bool isTrusted)
    {
        var changes = new List<(NftImage?, string, bool)>();
        var updated = new List<NftImage>();
        foreach (var table in tables.Keys.Where(table => !images.Any(image => image.Schema.Table == table)))
        {
            batch.DeleteTable(table);
            changes.Add((null, $"{table} removed", false));
        }
        foreach (var image in images)
        {
            var table = image.Schema.Table;
            var exists = tables.TryGetValue(table, out var handle);
            var before = batch.Count;
            if (!exists)
            {
                NftTableWriter.Load(ref batch, image, IsNetwork);
                changes.Add((image, $"{table} loaded with {image.Services.Count} services", _held.ContainsKey(table)));
            }
            else if (isTrusted && _held.TryGetValue(table, out var known) && known.Image == image && known.Handle == handle
                && (known.Version == image.Version
                    || known.Version == image.Version - 1 && image.Delta is { Schema: false } && !(image.Delta.Structure && IsNetwork)))
            {
                if (known.Version != image.Version)
                    NftTableWriter.Write(ref batch, image, image.Delta!, IsNetwork);
                if (batch.Count > before)
                    updated.Add(image);
            }
            else
            {
                var what = NftTableWriter.Compare(ref batch, nft, image, IsNetwork);
                if (batch.Count > before)
                    changes.Add((image, $"{table}: {what}",
                        _held.TryGetValue(table, out var last) && last.Image == image && last.Version == image.Version));
            }
        }
        return new SyncResult(updated, batch.Count, changes);
    }
}
