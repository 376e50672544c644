using System.Net;
using System.Net.Sockets;
using OverlayNet.Dns;

namespace OverlayNet.UnitTests.Dns;

/// <summary>A client whose own name servers are not known yet.</summary>
public sealed class PendingClientTests
{
    [Theory]
    [InlineData("db.example", true, "192.0.2.2")]
    [InlineData("db.example", false, "192.0.2.1")]
    [InlineData("intranet", true, "192.0.2.2")]
    [InlineData("intranet", false, null)]
    public async Task Its_external_names_wait_even_if_they_are_cached_and_cluster_names_do_not(string name, bool hasOwnServer,
        string? wanted)
    {
        using var upstream = new FakeUpstream { Script = query => [FakeUpstream.Answer(query, "192.0.2.1")] };
        using var own = new FakeUpstream { Script = query => [FakeUpstream.Answer(query, "192.0.2.2")] };
        using var server = new DnsTestServer(SampleConfig.Config with { Forward = new() { Upstreams = [upstream.Endpoint] } });
        Assert.Equal(["192.0.2.1"], server.Ask("db.example", RrType.A).Data);
        var (held, known) = (new TaskCompletionSource(), new TaskCompletionSource<ClientResolver?>());
        server.Server.SetPendingClients([new PendingClient(IPAddress.Loopback, _ =>
        {
            held.SetResult();
            return known.Task;
        })]);

        var asking = Task.Run(() => server.Ask(name, RrType.A));
        await held.Task.WaitAsync(TimeSpan.FromMinutes(1));
        Assert.Equal(["10.1.0.2"], server.Ask("web", RrType.A).Data);
        using var socket = new Socket(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp);
        known.SetResult(hasOwnServer ? new ClientResolver(socket, [own.Endpoint], ClientUpstreams.Own, HasOtherNetworks: false) : null);

        Assert.Equal(wanted, (await asking).Data.SingleOrDefault());
    }
}
