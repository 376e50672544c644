using System.IO.Pipelines;
using System.Net;
using System.Text.Json;
using System.Threading.Channels;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Sync;

namespace OverlayNet.UnitTests.Daemon.Sync;

/// <summary>A manager as an agent meets it: its watch streams say what a test has them say, everything else is answered by a function of
/// the test's.</summary>
internal sealed class FakeManager : HttpMessageHandler
{
    private static readonly Uri Address = new("https://192.0.2.1:7373");
    private readonly Channel<WatchStream> _streams = Channel.CreateUnbounded<WatchStream>();

    /// <summary>Answers what is no watch stream; may throw.</summary>
    public Func<HttpRequestMessage, HttpStatusCode> Answer { get; set; } = _ => HttpStatusCode.OK;

    /// <summary>The body of those answers.</summary>
    public string Body { get; set; } = "{}";

    public RegistryClient Client() =>
        new(new HttpClient(this), new ManagerSelector(() => [Address], "n", () => Address, TimeProvider.System), TimeProvider.System);

    /// <summary>The next stream that the agent asks for from a revision; others, asked for by an agent that was left waiting, are
    /// ended.</summary>
    public async Task<WatchStream> StreamFrom(long revision)
    {
        while (true)
        {
            var stream = await _streams.Reader.ReadAsync().AsTask().WaitAsync(TimeSpan.FromSeconds(60));
            if (stream.From == revision)
                return stream;
            stream.End();
        }
    }

    protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
    {
        if (request.RequestUri!.AbsolutePath != "/v1/watch")
            return Task.FromResult(
                new HttpResponseMessage(Answer(request)) { RequestMessage = request, Content = new StringContent(Body) });
        var from = long.Parse(request.RequestUri.Query.Split('=', '&')[1], System.Globalization.CultureInfo.InvariantCulture);
        var pipe = new Pipe();
        _streams.Writer.TryWrite(new WatchStream(from, pipe.Writer));
        return Task.FromResult(
            new HttpResponseMessage(HttpStatusCode.OK) { RequestMessage = request, Content = new StreamContent(pipe.Reader.AsStream()) });
    }

    internal sealed class WatchStream(long from, PipeWriter writer)
    {
        /// <summary>The revision the agent has; -1: none.</summary>
        public long From => from;

        public Task Send(WatchMessage message) => Send(JsonSerializer.Serialize(message, OverlayNetJson.Default.WatchMessage));

        public async Task Send(string line) => await writer.WriteAsync(System.Text.Encoding.UTF8.GetBytes(line + "\n"));

        public void End() => writer.Complete();
    }
}
