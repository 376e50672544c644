using System.Net;

namespace OverlayNet.Vip.Balancers.Nft;

/// <summary>From one version of an image to the next.</summary>
internal sealed class NftDelta
{
    private readonly HashSet<ServiceClass> _classesAdded = [], _classesRemoved = [];
    private readonly HashSet<int> _turnsAdded = [], _turnsRemoved = [];

    /// <summary>False for a first load, which is written from the image itself.</summary>
    internal bool Records { get; init; }

    internal Dictionary<NftKey, NftData> Removed { get; } = [];

    internal Dictionary<NftKey, NftData> Added { get; } = [];

    internal IReadOnlyCollection<ServiceClass> ClassesAdded => _classesAdded;

    internal IReadOnlyCollection<ServiceClass> ClassesRemoved => _classesRemoved;

    internal IReadOnlyCollection<int> TurnsAdded => _turnsAdded;

    internal IReadOnlyCollection<int> TurnsRemoved => _turnsRemoved;

    /// <summary>Base chains of the network's namespace changed: that namespace is compared as a whole.</summary>
    internal bool Structure { get; set; }

    /// <summary>Sets and rules of all tables changed: every namespace is compared as a whole.</summary>
    internal bool Schema { get; set; }

    internal List<IPAddress> LocalAdded { get; } = [];

    internal List<IPAddress> LocalRemoved { get; } = [];

    internal bool IsEmpty => Removed.Count == 0 && Added.Count == 0 && !Structure && LocalAdded.Count == 0 && LocalRemoved.Count == 0
        && _classesAdded.Count == 0 && _classesRemoved.Count == 0;

    internal void Remove(NftKey key, NftData data) => Removed[key] = data;

    internal void Add(NftKey key, NftData data) => Added[key] = data;

    internal void AddClass(ServiceClass service) => Toggle(_classesAdded, _classesRemoved, service);

    internal void RemoveClass(ServiceClass service) => Toggle(_classesRemoved, _classesAdded, service);

    internal void AddTurn(int buckets) => Toggle(_turnsAdded, _turnsRemoved, buckets);

    internal void RemoveTurn(int buckets) => Toggle(_turnsRemoved, _turnsAdded, buckets);

    /// <summary>Drops what is removed and added alike.</summary>
    internal void Settle()
    {
        foreach (var (key, data) in Removed)
        {
            if (Added.TryGetValue(key, out var next) && next == data)
            {
                Removed.Remove(key);
                Added.Remove(key);
            }
        }
    }

    private static void Toggle<T>(HashSet<T> into, HashSet<T> outOf, T item)
    {
        if (!outOf.Remove(item))
            into.Add(item);
    }
}
