using System.Text;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture;

/// <summary>
/// Standard output and standard error, written in order by a thread of their own. A pager, a stopped terminal or a hung SSH connection
/// therefore cannot keep the capture from writing and finishing its file. Thread-safe.
/// </summary>
internal sealed class CaptureScreen : IDisposable
{
    private const int MaxQueuedChars = 2 << 20, ChunkChars = 1 << 15;
    private static readonly TimeSpan Poll = TimeSpan.FromMilliseconds(200);
    private readonly object _gate = new();
    private readonly Queue<(bool IsError, string Text)> _queue = [];
    private readonly TextWriter _output, _error;
    private readonly Thread _thread;
    private int _queuedChars;
    private bool _isClosing;
    private volatile bool _isBroken;

    public CaptureScreen(TextWriter output, TextWriter error)
    {
        (_output, _error, Progress) = (output, error, new ProgressLine(error));
        _thread = new Thread(Run) { IsBackground = true, Name = "capture screen" };
        _thread.Start();
    }

    /// <summary>For a terminal. It is erased before the next message.</summary>
    public ProgressLine Progress { get; }

    /// <summary>Nobody reads standard output any more.</summary>
    public bool IsBroken => _isBroken;

    /// <summary>Queues a line for standard output.</summary>
    /// <returns>False: too much is waiting, still after the timeout.</returns>
    public bool TryLine(string line, TimeSpan timeout)
    {
        lock (_gate)
        {
            if (_queuedChars > MaxQueuedChars
                && (timeout == TimeSpan.Zero || !Monitor.Wait(_gate, timeout) || _queuedChars > MaxQueuedChars))
                return false;
            Enqueue(isError: false, line + '\n');
            return true;
        }
    }

    /// <summary>Queues text, however much is waiting.</summary>
    public void Write(string text, bool isError)
    {
        lock (_gate)
        {
            Progress.Dispose();
            Enqueue(isError, text);
        }
    }

    public void Say(string line) => Write(line + '\n', isError: true);

    /// <summary>Waits until everything is written.</summary>
    /// <returns>False: not within the timeout.</returns>
    public bool TryFinish(TimeSpan timeout)
    {
        Dispose();
        return _thread.Join(timeout);
    }

    public void Dispose()
    {
        lock (_gate)
        {
            _isClosing = true;
            Monitor.PulseAll(_gate);
        }
    }

    private void Enqueue(bool isError, string text)
    {
        if (_queue.Count == 0)
            Monitor.PulseAll(_gate);
        _queue.Enqueue((isError, text));
        _queuedChars += text.Length;
    }

    private void Run()
    {
        // The console's writer ignores a closed pipe.
        var isConsole = ReferenceEquals(_output, Console.Out);
        for (var chunk = new StringBuilder(); TakeChunk(chunk) is { } isError; chunk.Clear())
        {
            if (isError)
                WriteError(chunk);
            else if (!isConsole)
                _output.Write(chunk);
            else if (!_isBroken)
                _isBroken = Descriptor.IsBroken(Descriptor.StandardOutput)
                    || !Descriptor.TryWrite(Descriptor.StandardOutput, Encoding.UTF8.GetBytes(Printable.Text(chunk.ToString())));
        }
    }

    private void WriteError(StringBuilder text)
    {
        try
        {
            _error.Write(text.ToString());
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The terminal has gone.
        }
    }

    /// <returns>Whether the chunk is for standard error; null at the end. An empty chunk lets the caller notice a closed pipe.</returns>
    private bool? TakeChunk(StringBuilder chunk)
    {
        lock (_gate)
        {
            if (_queue.Count == 0 && !_isClosing)
                Monitor.Wait(_gate, Poll);
            if (!_queue.TryPeek(out var first))
                return _isClosing ? null : false;
            while (chunk.Length < ChunkChars && _queue.TryPeek(out var next) && next.IsError == first.IsError)
                chunk.Append(_queue.Dequeue().Text);
            _queuedChars -= chunk.Length;
            Monitor.PulseAll(_gate);
            return first.IsError;
        }
    }
}
