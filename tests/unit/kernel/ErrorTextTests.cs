using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Kernel;

namespace OverlayNet.UnitTests.Kernel;

/// <summary>The exceptions come from the framework itself, so that a runtime that words them differently is noticed.</summary>
public sealed class ErrorTextTests
{
    [Fact]
    public async Task An_expired_deadline_is_a_timeout()
    {
        using var server = Listen();
        using var client = new HttpClient(new SocketsHttpHandler { UseProxy = false }) { Timeout = TimeSpan.FromMilliseconds(50) };

        Assert.Equal("timed out", await ReasonAsync(() => client.GetAsync(new Uri($"http://{server.LocalEndpoint}/"))));
        Assert.Equal("timed out", await ReasonAsync(() => Task.Delay(-1, new CancellationToken(canceled: true))));
        Assert.Equal("timed out", await ReasonAsync(() => new TaskCompletionSource().Task.WaitAsync(TimeSpan.Zero)));
    }

    [Theory]
    [InlineData("http", "the connection closed before the response was complete")]
    [InlineData("https", "TLS handshake failed: ")]
    public async Task A_server_that_closes_the_connection_is_described(string scheme, string reason)
    {
        using var server = Listen();
        using var client = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        using var content = new StringContent("");
        var failed = ReasonAsync(() => client.PostAsync(new Uri($"{scheme}://{server.LocalEndpoint}/"), content));
        using var accepted = await server.AcceptSocketAsync();
        accepted.Shutdown(SocketShutdown.Send);

        Assert.StartsWith(reason, await failed, StringComparison.Ordinal);
        Assert.DoesNotContain("exception", await failed, StringComparison.OrdinalIgnoreCase);
    }

    [Theory]
    [InlineData("", "the input is empty (line 1, column 1)")]
    [InlineData("{\"code\": 1}", "the JSON value at $.code has the wrong type or format (line 1, column 11)")]
    [InlineData("[]", "the JSON value at $ has the wrong type or format (line 1, column 2)")]
    [InlineData("{\n\"code\": x}", "'x' is an invalid start of a value (line 2, column 9)")]
    [InlineData("{\"code\": \"a\"", "the JSON ends inside an object or array (line 1, column 13)")]
    [InlineData("{\"code\": \"a\"}", "the JSON object at $ lacks 'message' (line 1, column 14)")]
    public void Bad_JSON_is_described_without_type_names(string json, string reason) =>
        Assert.Equal(reason, Assert.ThrowsAny<JsonException>(() => JsonSerializer.Deserialize(json, OverlayNetJson.Default.ErrorBody))
            .Reason());

    [Fact]
    public void Wrappers_and_parameter_names_are_removed() => Assert.Equal("timed out; disk full; too long",
        new AggregateException(new TaskCanceledException(), new IOException("disk full"), new ArgumentException("too long", "name"))
            .Reason());

    [Fact]
    public void Our_own_context_is_kept() => Assert.Equal("cannot bind port 53",
        new IOException("cannot bind port 53", new SocketException((int)SocketError.AddressAlreadyInUse)).Reason());

    private static TcpListener Listen()
    {
        var server = new TcpListener(IPAddress.Loopback, 0);
        server.Start();
        return server;
    }

    private static async Task<string> ReasonAsync(Func<Task> action) => (await Assert.ThrowsAnyAsync<Exception>(action)).Reason();
}
