namespace OverlayNet.Dns.Forward;

/// <summary>
/// The record sets that cached answers contain. One set can be in many answers: through aliases, or because clients set different flags.
/// A newer answer that contradicts a set marks it, and with it all those answers, as replaced. Not thread-safe, except for
/// <see cref="Shared.IsReplaced"/>.
/// </summary>
internal sealed class CachedRecords
{
    private readonly Dictionary<uint, List<Shared>> _byOwner = [];

    /// <summary>Marks what contradicts a newer answer.</summary>
    public void Supersede(RecordSummary[] newer)
    {
        foreach (var summary in newer)
        {
            foreach (var old in _byOwner.GetValueOrDefault(summary.Owner)?.FindAll(known => known.Summary.Contradicts(summary)) ?? [])
            {
                old.IsReplaced = true;
                Unlist(old);
            }
        }
    }

    public Shared Acquire(RecordSummary summary)
    {
        if (!_byOwner.TryGetValue(summary.Owner, out var sets))
            _byOwner[summary.Owner] = sets = new List<Shared>(1);
        var shared = sets.Find(known => known.Summary == summary);
        if (shared is null)
            sets.Add(shared = new Shared(summary));
        shared.Users++;
        return shared;
    }

    public void Release(Shared shared)
    {
        if (--shared.Users == 0 && !shared.IsReplaced)
            Unlist(shared);
    }

    private void Unlist(Shared shared)
    {
        var sets = _byOwner[shared.Summary.Owner];
        sets.Remove(shared);
        if (sets.Count == 0)
            _byOwner.Remove(shared.Summary.Owner);
    }

    internal sealed class Shared(RecordSummary summary)
    {
        private volatile bool _isReplaced;

        public RecordSummary Summary => summary;

        public int Users { get; set; }

        public bool IsReplaced { get => _isReplaced; set => _isReplaced = value; }
    }
}
