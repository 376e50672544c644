using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Sync;

namespace OverlayNet.UnitTests.Daemon.Sync;

/// <summary>Which manager's answer counts when the managers that a node knows have different registries.</summary>
public sealed class ManagerChoiceTests
{
    private static readonly Uri First = new("https://192.0.2.1:7373"), Second = new("https://192.0.2.2:7373");
    private static readonly HeartbeatRequest Heartbeat = new() { NodeId = "n" };

    [Fact]
    public async Task A_node_without_a_snapshot_asks_on_after_a_manager_that_does_not_know_it()
    {
        using var http = new HttpClient(new Managers(First));

        Assert.Equal(5, (await Client(http).HeartbeatAsync(Heartbeat, default)).Revision);
    }

    [Fact]
    public async Task A_node_without_a_snapshot_that_no_manager_knows_is_told_so()
    {
        using var http = new HttpClient(new Managers(First, Second));

        Assert.Equal(410, (await Assert.ThrowsAsync<RegistryException>(() => Client(http).HeartbeatAsync(Heartbeat, default))).Status);
    }

    [Fact]
    public void An_outdated_manager_gets_one_watch_before_the_others()
    {
        var selector = Selector();
        selector.Failed(First, isOutdated: true);

        Assert.Equal([Second, First], selector.Order());
        Assert.Equal([First, Second], selector.OrderForWatch());
        Assert.Equal([Second, First], selector.OrderForWatch());
    }

    private static ManagerSelector Selector() => new(() => [First, Second], "n", () => First, new ManualTime());

    private static RegistryClient Client(HttpClient http) => new(http, Selector(), TimeProvider.System);

    private sealed class Managers(params Uri[] refusing) : HttpMessageHandler
    {
        protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            var refuses = refusing.Any(manager => manager.Authority == request.RequestUri!.Authority);
            return Task.FromResult(new HttpResponseMessage(refuses ? HttpStatusCode.Gone : HttpStatusCode.OK)
            {
                RequestMessage = request,
                Content = new StringContent("""{"revision":5}"""),
            });
        }
    }
}
