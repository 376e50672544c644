using System.Net;
using System.Text.Json;
using Microsoft.Extensions.Logging.Abstractions;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Sync;

namespace OverlayNet.UnitTests.Daemon.Sync;

/// <summary>What a daemon may do before, and after, managers have said whether it is its node.</summary>
public sealed class OwnSessionTests : IDisposable
{
    private readonly TempDirectory _directory = new();
    private readonly Manager _manager = new();

    public OwnSessionTests() => Directory.CreateDirectory(_directory.File("state/identity"));

    public void Dispose()
    {
        _manager.Dispose();
        _directory.Dispose();
    }

    [Fact]
    public async Task The_next_run_in_the_same_directory_is_known_without_a_manager_and_one_in_a_copy_is_not()
    {
        var first = Session("state");
        Assert.False(first.IsOurs);
        await Beat(first);
        Assert.True(first.IsOurs);

        Assert.True(Session("state") is { IsOurs: true, IsConfirmed: false, Claim.Number: 4 });
        Copy("state", "copy");
        Assert.True(Session("copy") is { IsOurs: false, IsConfirmed: false, Claim.Number: 4 });
    }

    [Fact]
    public async Task Nothing_is_written_before_a_manager_has_said_so_nor_after_it_has_refused()
    {
        var session = Session("state");
        var client = _manager.Client(session);
        var removal = client.DeleteEndpointAsync("e1", CancellationToken.None);
        Assert.False(removal.IsCompleted);
        Assert.Empty(_manager.Asked);
        await Beat(session);
        await removal;
        Assert.Equal(["POST /v1/nodes/n/heartbeat", "DELETE /v1/endpoints/e1"], _manager.Asked);

        session.Place = new NodePlace("node2", IPAddress.Parse("192.0.2.22"));
        await Beat(session);
        Assert.Equal(("node2", IPAddress.Parse("192.0.2.22")), (_manager.LastBeat!.Name, _manager.LastBeat.Address));

        _manager.Refusal = Refuse.IdentityCopied;
        await Assert.ThrowsAsync<RegistryException>(() => Beat(session));
        var refused = await Assert.ThrowsAsync<RegistryException>(() => client.DeleteEndpointAsync("e2", CancellationToken.None));
        Assert.Equal(Refuse.IdentityCopied, refused.Error.Code);
        Assert.True(session is { IsOurs: false, IsCopy: true, Refusal: not null });
        Assert.DoesNotContain("DELETE /v1/endpoints/e2", _manager.Asked);
        // A restart does not make it the node.
        Assert.True(Session("state") is { IsOurs: false, Claim.Copy: true });
    }

    [Fact]
    public async Task A_manager_of_a_release_without_sessions_confirms_whom_no_other_has_refused()
    {
        _manager.Number = null;
        var session = Session("state");
        await Beat(session);
        Assert.True(session.IsConfirmed);

        var copy = Session("state");
        _manager.Refusal = Refuse.IdentityInUse;
        await Assert.ThrowsAsync<RegistryException>(() => Beat(copy));
        _manager.Refusal = null;
        await Beat(copy);
        Assert.False(copy.IsConfirmed);
    }

    private Task<HeartbeatResponse> Beat(OwnSession session) =>
        _manager.Client(session).HeartbeatAsync(new HeartbeatRequest { NodeId = "n" }, CancellationToken.None);

    private OwnSession Session(string state) => new(_directory.File(state), TimeProvider.System, NullLogger.Instance);

    private void Copy(string from, string to)
    {
        Directory.CreateDirectory(_directory.File($"{to}/identity"));
        foreach (var file in Directory.GetFiles(_directory.File($"{from}/identity")))
            File.Copy(file, _directory.File($"{to}/identity/{Path.GetFileName(file)}"));
    }

    private sealed class Manager : HttpMessageHandler
    {
        private static readonly Uri Address = new("https://192.0.2.1:7373");

        public List<string> Asked { get; } = [];
        public long? Number { get; set; } = 4;
        public string? Refusal { get; set; }

        public RegistryClient Client(OwnSession session) =>
            new(new HttpClient(this), new ManagerSelector(() => [Address], "n", () => Address, TimeProvider.System), TimeProvider.System,
                session);

        public HeartbeatRequest? LastBeat { get; private set; }

        protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            Asked.Add($"{request.Method} {request.RequestUri!.AbsolutePath}");
            if (request.Content is not null)
                LastBeat = JsonSerializer.Deserialize(await request.Content.ReadAsStringAsync(cancellationToken),
                    OverlayNetJson.Default.HeartbeatRequest);
            var body = Refusal is { } code
                ? JsonSerializer.Serialize(new ErrorBody { Code = code, Message = "another machine" }, OverlayNetJson.Default.ErrorBody)
                : JsonSerializer.Serialize(new HeartbeatResponse { Session = Number }, OverlayNetJson.Default.HeartbeatResponse);
            return new HttpResponseMessage(Refusal is null ? HttpStatusCode.OK : HttpStatusCode.Conflict)
            {
                RequestMessage = request,
                Content = new StringContent(body),
            };
        }
    }
}
