using System.Net;
using OverlayNet.Daemon.Federation;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Federation;

public sealed class PeerClientTests
{
    [Fact]
    public async Task A_command_without_an_answer_is_not_repeated_and_the_next_one_goes_to_another_manager()
    {
        var managers = new FirstManagerHangsUp();
        using var client = new PeerClient("dc2", managers, ["192.0.2.1:7373", "192.0.2.2:7373"], null);
        Task<(HttpStatusCode Status, byte[] Body)> SendAsync() => client.SendAsync(HttpMethod.Post, "/v1/services", [], true, default);

        var failure = await Assert.ThrowsAsync<RegistryException>(SendAsync);

        Assert.Equal("peer dc2 did not answer at 192.0.2.1:7373", failure.Error.Message.Split(": ")[0]);
        Assert.Contains("may have taken effect", failure.Error.Remedy, StringComparison.Ordinal);
        Assert.Equal(HttpStatusCode.OK, (await SendAsync()).Status);
        Assert.Equal(["192.0.2.1", "192.0.2.2"], managers.Asked);
    }

    private sealed class FirstManagerHangsUp : HttpMessageHandler
    {
        public List<string> Asked { get; } = [];

        protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            Asked.Add(request.RequestUri!.Host);
            return Asked[^1] == "192.0.2.1"
                ? throw new HttpRequestException(HttpRequestError.ResponseEnded, "the response ended")
                : Task.FromResult(new HttpResponseMessage(HttpStatusCode.OK));
        }
    }
}
