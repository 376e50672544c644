using OverlayNet.Dns.Table;

namespace OverlayNet.Dns.Answer;

/// <summary>
/// Recognises client sockets that have asked before. nginx sends the same bytes as a C library, but keeps its socket, whereas a C library
/// opens one for each lookup. For one thread; does not allocate.
/// </summary>
internal sealed class ReusedSockets(TimeProvider time)
{
    // A client has one row. A new socket has the port of one of its entries about twice in a thousand times.
    private const int Rows = 256, RowLength = 64;

    // nginx asks for a name at most once a second. A quicker repetition is a busy client that has drawn the same port again.
    private static readonly TimeSpan MinPause = TimeSpan.FromMilliseconds(500);

    private readonly uint[] _sockets = new uint[Rows * RowLength];
    private readonly (long At, uint Name, bool IsReused)[] _lastQueries = new (long, uint, bool)[Rows * RowLength];
    private readonly byte[] _next = new byte[Rows];

    /// <summary>Records a query.</summary>
    /// <returns>Whether its socket has been used for an earlier lookup.</returns>
    public bool Note(in ClientAddress client, ushort port, in ParsedQuery query)
    {
        var hash = (uint)((client.High ^ client.Low) * 0x9E3779B97F4A7C15 >> 40);
        var (row, tag) = ((int)(hash >> 16), (hash + query.Type) << 16 | port);
        var known = _sockets.AsSpan(row * RowLength, RowLength).IndexOf(tag);
        var at = row * RowLength + (known >= 0 ? known : _next[row]++ % RowLength);
        var (now, name, last) = (time.GetTimestamp(), NameHash.Compute(query.Name), _lastQueries[at]);
        var isReused = known >= 0 && (last.IsReused || last.Name != name || time.GetElapsedTime(last.At, now) >= MinPause);
        (_sockets[at], _lastQueries[at]) = (tag, (now, name, isReused));
        return isReused;
    }
}
