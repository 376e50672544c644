namespace OverlayNet.Vip.Balancers.Ebpf;

/// <summary>
/// The BPF maps of services as storage: their indices, their size, and a mirror of the frontends. New entries are filled in first, then
/// <see cref="Commit"/> switches the frontends to them and releases the old ones. An index is not reused for a while, so that a program
/// that still holds it finds what it expected. Not thread-safe.
/// </summary>
/// <param name="installed">Called with larger maps when these must grow: has to put programs that use them in place.</param>
internal sealed class SocketStorage(SocketMaps maps, TimeProvider time, Action<SocketMaps> installed)
{
    private static readonly TimeSpan ReuseAfter = TimeSpan.FromSeconds(1);

    private readonly Queue<(long Since, RangeAllocator Allocator, int Start, int Length)> _quarantined = new();
    private readonly Dictionary<FrontendKey, Frontend> _frontends = maps.Frontends.Entries<FrontendKey, Frontend>().ToDictionary();
    private readonly Dictionary<FrontendKey, Frontend> _set = [];
    private readonly List<FrontendKey> _remove = [];
    private readonly List<(int Start, int Length)> _releasedSlots = [];

    internal SocketMaps Maps { get; private set; } = maps;

    // Index 0 stands for "none".
    internal RangeAllocator ServiceIndices { get; } = new(1, maps.Services.Length);
    internal RangeAllocator BackendIndices { get; } = new(1, maps.Backends.Length);
    internal RangeAllocator SlotIndices { get; } = new(1, maps.Slots.Length);

    /// <summary>As of the last <see cref="Commit"/>.</summary>
    internal IReadOnlyDictionary<FrontendKey, Frontend> Frontends => _frontends;

    internal void Set(FrontendKey key, Frontend value) => _set[key] = value;

    internal void Remove(IEnumerable<FrontendKey> keys) => _remove.AddRange(keys);

    internal void ReleaseSlots(IEnumerable<(int Start, int Length)> ranges) => _releasedSlots.AddRange(ranges);

    /// <summary>Entries that do not hold what was written, because somebody else changed them; repairs them.</summary>
    internal int Audit(bool write)
    {
        var found = Maps.Frontends.Entries<FrontendKey, Frontend>();
        var wrong = found.Count(entry => !_frontends.TryGetValue(entry.Key, out var mine) || mine != entry.Value);
        var missing = _frontends.Count - (found.Count - found.Count(entry => !_frontends.ContainsKey(entry.Key)));
        if (write && wrong + missing > 0)
        {
            Maps.Frontends.SetAll<FrontendKey, Frontend>(_frontends.Keys.ToArray(), _frontends.Values.ToArray());
            Maps.Frontends.RemoveAll<FrontendKey>(
                found.Where(entry => !_frontends.ContainsKey(entry.Key)).Select(entry => entry.Key).ToArray());
        }
        return wrong + missing;
    }

    internal void Commit()
    {
        foreach (var key in _remove)
        {
            if (!_set.ContainsKey(key))
                _frontends.Remove(key);
        }
        var dead = _remove.Where(key => !_set.ContainsKey(key)).ToArray();
        if (_set.Count > 0)
        {
            var room = _frontends.Count + dead.Length + _set.Keys.Count(key => !_frontends.ContainsKey(key));
            if (room > Maps.Capacity.Frontends)
                Grow(new SocketCapacity(room + room / 4, 0, 0, 0));
            Maps.Frontends.SetAll<FrontendKey, Frontend>(_set.Keys.ToArray(), _set.Values.ToArray());
            foreach (var (key, value) in _set)
                _frontends[key] = value;
        }
        if (dead.Length > 0)
            Maps.Frontends.RemoveAll<FrontendKey>(dead);
        foreach (var (start, length) in _releasedSlots)
            Release(SlotIndices, start, length);
        _set.Clear();
        _remove.Clear();
        _releasedSlots.Clear();
    }

    /// <summary>The indices can be taken again after a while.</summary>
    internal void Release(RangeAllocator allocator, int start, int length) =>
        _quarantined.Enqueue((time.GetTimestamp(), allocator, start, length));

    /// <summary>Grows the tables if they have no room.</summary>
    internal int Take(RangeAllocator allocator, int length)
    {
        while (_quarantined.TryPeek(out var oldest) && time.GetElapsedTime(oldest.Since) >= ReuseAfter)
        {
            _quarantined.Dequeue();
            oldest.Allocator.Free(oldest.Start, oldest.Length);
        }
        int taken;
        while ((taken = allocator.Take(length)) < 0)
        {
            var more = allocator.Capacity + length + 1;
            Grow(new SocketCapacity(0, allocator == ServiceIndices ? more : 0, allocator == BackendIndices ? more : 0,
                allocator == SlotIndices ? more : 0));
        }
        return taken;
    }

    /// <summary>Larger tables, with the same indices, put in place of the present ones without a gap.</summary>
    private void Grow(SocketCapacity need)
    {
        var old = Maps;
        var grown = SocketMaps.Create(old.Capacity.Holding(need), keep: old);
        for (var i = 0; i < old.Services.Length; i++)
            grown.Services[i] = old.Services[i];
        for (var i = 0; i < old.Slots.Length; i++)
            grown.Slots[i] = old.Slots[i];
        var before = new BackendCounters[old.Backends.Length];
        for (var i = 0; i < old.Backends.Length; i++)
        {
            grown.Backends[i] = old.Backends[i];
            grown.Counters[i] = before[i] = old.Counters[i];
        }
        grown.Frontends.SetAll<FrontendKey, Frontend>(_frontends.Keys.ToArray(), _frontends.Values.ToArray());
        Maps = grown;
        installed(grown);
        // What programs counted in the old tables between the copy and their replacement.
        for (var i = 0; i < before.Length; i++)
        {
            ref var late = ref old.Counters[i];
            ref var now = ref grown.Counters[i];
            Interlocked.Add(ref now.Connections, late.Connections - before[i].Connections);
            Interlocked.Add(ref now.Live, late.Live - before[i].Live);
            Interlocked.Add(ref now.Datagrams, late.Datagrams - before[i].Datagrams);
        }
        old.DisposeReplaced();
        foreach (var (allocator, capacity) in new[] { (ServiceIndices, grown.Services.Length), (BackendIndices, grown.Backends.Length),
            (SlotIndices, grown.Slots.Length) })
        {
            if (capacity > allocator.Capacity)
                allocator.Grow(capacity);
        }
    }
}
