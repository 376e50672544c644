using System.Security.Cryptography;

namespace OverlayNet.Daemon.Consul;

/// <summary>
/// Remembers which answer each recent query got at which index. Our index rises with every change in the cluster, so without this a
/// client of a busy cluster would always be behind, and its blocking queries would never block. Thread-safe.
/// </summary>
internal sealed class ServedAnswers
{
    internal const int MaxEntries = 16_384;

    private readonly Lock _lock = new();
    private HashSet<Entry> _recent = [], _older = [];

    public void Add(HttpRequest request, long index, byte[] body)
    {
        var entry = EntryOf(request, index, body);
        lock (_lock)
        {
            if (_recent.Count >= MaxEntries / 2)
                (_older, _recent) = (_recent, []);
            _recent.Add(entry);
        }
    }

    /// <summary>Whether a client that repeats this query with this index already has the body.</summary>
    public bool Contains(HttpRequest request, long index, byte[] body)
    {
        var entry = EntryOf(request, index, body);
        lock (_lock)
            return _recent.Contains(entry) || _older.Contains(entry);
    }

    private static Entry EntryOf(HttpRequest request, long index, byte[] body)
    {
        var parameters = QueryString.Create(request.Query.Where(parameter => parameter.Key is not ("index" or "wait")));
        return new Entry(Digest(System.Text.Encoding.UTF8.GetBytes(request.Path + parameters)), index, Digest(body));
    }

    private static ulong Digest(byte[] bytes) => BitConverter.ToUInt64(SHA256.HashData(bytes));

    private readonly record struct Entry(ulong Query, long Index, ulong Body);
}
