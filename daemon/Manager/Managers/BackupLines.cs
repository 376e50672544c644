using System.Text;

namespace OverlayNet.Daemon.Managers;

/// <summary>A backup's lines as UTF-8, however an editor or a shell has saved them. Only one line is in memory at a time.</summary>
/// <param name="file">Positioned after any byte-order mark. It stays open.</param>
internal sealed class BackupLines(Stream file, Encoding encoding) : IDisposable
{
    private const int ChunkBytes = 64 << 10, Growth = 8;
    private readonly Stream? _transcoded =
        encoding is UTF8Encoding ? null : Encoding.CreateTranscodingStream(file, encoding, Encoding.UTF8, leaveOpen: true);
    private readonly byte[] _chunk = new byte[ChunkBytes];
    private ReadOnlyMemory<byte> _unread;
    private byte[] _line = new byte[ChunkBytes];
    private int _length;
    private bool _isAfterReturn;

    public long Number { get; private set; }

    /// <summary>Without the white space around it.</summary>
    public ReadOnlySpan<byte> Current => _line.AsSpan(0, _length).Trim(" \t"u8);

    /// <summary>The line is over the limit, and <see cref="Current"/> is only its beginning.</summary>
    public bool IsTooLong { get; private set; }

    /// <returns>False: the file has ended.</returns>
    public bool MoveNext(int maxBytes)
    {
        if (_isAfterReturn && Fill() && _unread.Span[0] == '\n')
            _unread = _unread[1..];
        if (!Fill())
            return false;
        (_length, Number) = (0, Number + 1);
        do
        {
            var end = _unread.Span.IndexOfAny("\r\n"u8);
            var piece = end < 0 ? _unread : _unread[..end];
            IsTooLong = _length + piece.Length > maxBytes;
            if (IsTooLong)
                break;
            if (_length + piece.Length > _line.Length)
                Array.Resize(ref _line, Math.Min(maxBytes, _line.Length * Growth));
            piece.CopyTo(_line.AsMemory(_length));
            _length += piece.Length;
            _isAfterReturn = end >= 0 && _unread.Span[end] == '\r';
            _unread = end < 0 ? default : _unread[(end + 1)..];
            if (end >= 0)
                break;
        }
        while (Fill());
        return true;
    }

    public void Dispose() => _transcoded?.Dispose();

    private bool Fill()
    {
        if (_unread.IsEmpty)
            _unread = _chunk.AsMemory(0, (_transcoded ?? file).Read(_chunk));
        return !_unread.IsEmpty;
    }
}
