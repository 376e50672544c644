namespace OverlayNet.Tools.Api;

/// <summary>An answer that is read as it comes, by a thread of its own; a token ends a read that waits.</summary>
internal sealed class ApiStream(HttpResponseMessage response, Stream content, CancellationToken cancellation) : SequentialStream
{
    /// <exception cref="OperationCanceledException">The token was cancelled.</exception>
    /// <exception cref="IOException">The stream broke off.</exception>
    public override int Read(byte[] buffer, int offset, int count) =>
        content.ReadAsync(buffer.AsMemory(offset, count), cancellation).AsTask().GetAwaiter().GetResult();

    protected override void Dispose(bool disposing)
    {
        if (disposing)
            response.Dispose();
        base.Dispose(disposing);
    }
}
