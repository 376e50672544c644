using System.IO.Pipelines;
using System.Net;

namespace OverlayNet.Simulation.Machines;

/// <summary>The bodies of one request and its response. Once a write finds the path closed, nothing arrives any more.</summary>
internal sealed class Connection
{
    private static readonly PipeOptions Options = new(pauseWriterThreshold: 0, resumeWriterThreshold: 0, useSynchronizationContext: false);
    private readonly TaskCompletionSource _started = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly CancellationTokenSource _aborted = new();
    private readonly Pipe _up = new(Options), _down = new(Options);
    private readonly Func<bool> _isOpen, _isServerAlive;
    private bool _isBroken;

    public Connection(Func<bool> isOpen, Func<bool> isServerAlive)
    {
        (_isOpen, _isServerAlive) = (isOpen, isServerAlive);
        (Client, Server) = (new End(this, _down, _up), new End(this, _up, _down));
    }

    public Stream Client { get; }

    public Stream Server { get; }

    /// <summary>The server has begun its response, or has ended.</summary>
    public Task Started => _started.Task;

    /// <summary>For the server: the client is gone.</summary>
    public CancellationToken Aborted => _aborted.Token;

    /// <summary>Whether what the server has sent so far has arrived.</summary>
    public bool IsIntact => !(_isBroken |= !_isOpen());

    public HttpContent Content => new StreamedContent(Client);

    public void Start() => _started.TrySetResult();

    /// <param name="error">Null: the response is complete.</param>
    public void Finish(Exception? error = null)
    {
        if (IsIntact)
            _down.Writer.Complete(error);
        _isBroken |= error is not null;
        Start();
    }

    public void Abort()
    {
        if (_isServerAlive())
            _ = _aborted.CancelAsync();
    }

    private sealed class End(Connection connection, Pipe input, Pipe output) : Stream
    {
        private readonly Stream _reader = input.Reader.AsStream(leaveOpen: true);

        public override bool CanRead => true;
        public override bool CanWrite => true;
        public override bool CanSeek => false;
        public override long Length => throw new NotSupportedException();
        public override long Position { get => throw new NotSupportedException(); set => throw new NotSupportedException(); }

        public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default) =>
            _reader.ReadAsync(buffer, cancellationToken);

        public override async ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
        {
            if (connection.IsIntact && connection._isServerAlive())
                await output.Writer.WriteAsync(buffer, CancellationToken.None);
            else
                connection.Abort();
            connection.Start();
        }

        public override Task FlushAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public override void Flush()
        {
            // Every write is delivered at once.
        }

        public override int Read(byte[] buffer, int offset, int count) => throw new NotSupportedException();
        public override void Write(byte[] buffer, int offset, int count) => throw new NotSupportedException();
        public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();
        public override void SetLength(long value) => throw new NotSupportedException();

        protected override void Dispose(bool disposing)
        {
            if (this == connection.Client)
                connection.Abort();
            base.Dispose(disposing);
        }
    }

    /// <summary>Unlike <see cref="StreamContent"/>, it lets the client write too, as an upgraded connection does.</summary>
    private sealed class StreamedContent(Stream body) : HttpContent
    {
        protected override Task<Stream> CreateContentReadStreamAsync() => Task.FromResult(body);

        protected override Task SerializeToStreamAsync(Stream stream, TransportContext? context) => body.CopyToAsync(stream);

        protected override Task SerializeToStreamAsync(Stream stream, TransportContext? context, CancellationToken cancellationToken) =>
            body.CopyToAsync(stream, 4096, cancellationToken);

        protected override bool TryComputeLength(out long length)
        {
            length = 0;
            return false;
        }

        protected override void Dispose(bool disposing)
        {
            body.Dispose();
            base.Dispose(disposing);
        }
    }
}
