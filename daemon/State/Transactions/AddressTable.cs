using System.Net;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <param name="Owner">Key of the object that has it; null: freed.</param>
/// <param name="FreedAtUnixMs">When it was freed, while <paramref name="Owner"/> is null.</param>
/// <param name="ModRevision">Of the index key, for guards.</param>
internal readonly record struct AddressEntry(string? Owner, long FreedAtUnixMs, long ModRevision);

/// <summary>What is known of a network's addresses: the index keys as of a revision, and what is being written just now.</summary>
internal sealed class AddressTable
{
    private Dictionary<IPAddress, AddressEntry> _entries = [];

    /// <summary>Taken or freed addresses; absent: free since long.</summary>
    public IReadOnlyDictionary<IPAddress, AddressEntry> Entries => _entries;

    /// <summary>
    /// Chosen by requests of this process that are on their way to the store. Only spares them from choosing the same address
    /// and failing at the guard; that nobody gets it twice is the guard's work.
    /// </summary>
    public HashSet<IPAddress> Pending { get; private init; } = [];

    /// <summary>The pools that a search has found full since <see cref="Entries"/> last changed.</summary>
    public HashSet<(IPNetwork Prefix, UInt128 First, UInt128 Last)> Full { get; } = [];

    /// <summary>The last address given out of each family.</summary>
    public IPAddress? Last4 { get; set; }
    public IPAddress? Last6 { get; set; }

    /// <param name="entry">Null: its key was deleted.</param>
    public void Set(IPAddress address, AddressEntry? entry)
    {
        Full.Clear();
        if (entry is null)
            _entries.Remove(address);
        else
            _entries[address] = entry.Value;
    }

    public void Clear()
    {
        Full.Clear();
        _entries.Clear();
    }

    public AddressTable Copy() => new() { _entries = new(_entries), Pending = new(Pending), Last4 = Last4, Last6 = Last6 };
}

/// <summary>
/// Chooses addresses of one prefix: serially, each the next free one after the last given out, so that a freed address rests
/// as long as possible; not at all while it is in quarantine, unless nothing else is left.
/// </summary>
internal readonly struct AddressPool
{
    /// <summary>Of a large IPv6 prefix only so many addresses are given out.</summary>
    private static readonly UInt128 MaxOffset = uint.MaxValue;

    private readonly AddressTable _table;
    private readonly IPNetwork _prefix;
    private readonly IPAddress? _gateway;
    private readonly UInt128 _first;
    private readonly UInt128 _last;

    /// <param name="range">The part of the prefix to choose from; null: all of it.</param>
    public AddressPool(AddressTable table, IPNetwork prefix, IPNetwork? range, IPAddress? gateway)
    {
        _table = table;
        _prefix = prefix;
        _gateway = gateway;
        var within = range ?? prefix;
        _first = Prefixes.Offset(prefix, within.BaseAddress);
        _last = _first + UInt128.Min(Prefixes.LastOffset(within), MaxOffset);
    }

    /// <summary>The pool of one family, which avoids the nodes' name servers; null: the network has no such subnet.</summary>
    public static AddressPool? Of(AddressTable table, Snapshot snapshot, Network network, bool v6) =>
        (v6 ? network.Subnet6 : network.Subnet4) is { } subnet
            ? new AddressPool(table, subnet, v6 ? null : network.IpRange4, v6 ? network.Gateway6 : network.Gateway4)
            {
                Avoided = [.. snapshot.NameServers.Where(subnet.Contains)],
            }
            : null;

    /// <summary>Why nobody can have an address, or null: the network's own, the broadcast and the gateway address.</summary>
    public string? Reserved(IPAddress address)
    {
        var offset = Prefixes.Offset(_prefix, address);
        if (offset == 0)
            return Prefixes.Bits(address) == 32 ? "this is the network address" : "this is the subnet-router anycast address";
        if (Prefixes.Bits(address) == 32 && offset == Prefixes.LastOffset(_prefix))
            return "this is the broadcast address";
        return address.Equals(_gateway) ? "this is the gateway address" : null;
    }

    /// <summary>Never chosen, but given to whoever asks for them.</summary>
    public IReadOnlyCollection<IPAddress> Avoided { get; init; } = [];

    public bool IsHalfTaken
    {
        get
        {
            var taken = _table.Entries.Where(entry => entry.Value.Owner is not null).Select(entry => entry.Key).Concat(_table.Pending);
            return (UInt128)taken.Count(Contains) * 2 > _last - _first;
        }
    }

    public bool Contains(IPAddress address) =>
        address.AddressFamily == _prefix.BaseAddress.AddressFamily && _prefix.Contains(address);

    /// <summary>The address at the same distance from the prefix's beginning, if it is free.</summary>
    public IPAddress? Matching(UInt128 offset, long nowUnixMs, TimeSpan quarantine)
    {
        if (offset < _first || offset > _last)
            return null;
        var address = Prefixes.At(_prefix, offset);
        return IsFree(address, nowUnixMs, quarantine) ? address : null;
    }

    public UInt128 OffsetOf(IPAddress address) => Prefixes.Offset(_prefix, address);

    /// <returns>Null: every address is taken.</returns>
    public IPAddress? Next(IPAddress? last, long nowUnixMs, TimeSpan quarantine)
    {
        if (_table.Full.Contains((_prefix, _first, _last)))
            return null;
        // One that another request is about to take may yet stay free, and the store's guard decides. Nobody is refused for it.
        var next = After(last, nowUnixMs, quarantine, sparesPending: true)
            ?? OldestFreed() ?? (_table.Pending.Count > 0 ? After(last, nowUnixMs, quarantine, sparesPending: false) : null);
        if (next is null && _table.Pending.Count + Avoided.Count == 0)
            _table.Full.Add((_prefix, _first, _last));
        return next;
    }

    private IPAddress? After(IPAddress? last, long nowUnixMs, TimeSpan quarantine, bool sparesPending)
    {
        var size = _last - _first + 1;
        var start = _first;
        if (last is not null && Contains(last) && Prefixes.Offset(_prefix, last) is var offset && offset >= _first && offset < _last)
            start = offset + 1;
        // Three addresses are reserved; of the others only those in the table can be in the way.
        var tries = UInt128.Min(size, (UInt128)(_table.Entries.Count + _table.Pending.Count + Avoided.Count + 4));
        for (UInt128 i = 0; i < tries; i++)
        {
            var address = Prefixes.At(_prefix, _first + ((start - _first + i) % size));
            if (IsFree(address, nowUnixMs, quarantine, sparesPending))
                return address;
        }
        return null;
    }

    private bool IsFree(IPAddress address, long nowUnixMs, TimeSpan quarantine, bool sparesPending = true)
    {
        if (sparesPending && _table.Pending.Contains(address) || Reserved(address) is not null || Avoided.Contains(address))
            return false;
        if (!_table.Entries.TryGetValue(address, out var entry))
            return true;
        // The distance, not the difference: a clock that was set back does not prolong the rest beyond twice its time.
        return entry.Owner is null && Math.Abs(nowUnixMs - entry.FreedAtUnixMs) >= quarantine.TotalMilliseconds;
    }

    private IPAddress? OldestFreed()
    {
        IPAddress? oldest = null;
        var freedAt = long.MaxValue;
        foreach (var (address, entry) in _table.Entries)
        {
            if (entry.Owner is not null || entry.FreedAtUnixMs >= freedAt || !Contains(address)
                || _table.Pending.Contains(address) || Reserved(address) is not null || Avoided.Contains(address))
                continue;
            var offset = Prefixes.Offset(_prefix, address);
            if (offset >= _first && offset <= _last)
                (oldest, freedAt) = (address, entry.FreedAtUnixMs);
        }
        return oldest;
    }
}
