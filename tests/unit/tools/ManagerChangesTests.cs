namespace OverlayNet.UnitTests.Tools;

public sealed class ManagerChangesTests
{
    private const string Node = """{"id":"b","name":"node2","dc":"dc1","address":"192.0.2.2"}""";

    [Theory]
    [InlineData("node demote node1", "POST /v1/nodes/node1/demote")]
    [InlineData("node rm node1", "DELETE /v1/nodes/node1")]
    [InlineData("leave", "POST /v1/leave")]
    public async Task A_departure_waits_for_a_joining_manager_and_says_so_once(string command, string request)
    {
        await using var daemon = await FakeDaemon.Start();
        daemon.On(request, """{"code":"managers-not-ready","message":"node2 is joining"}""", 409);

        var running = daemon.Run(command.Split(' '));
        await UntilAskedAsync(daemon, running, times: 3);
        daemon.On(request, "");

        var (code, _, error) = await running;
        Assert.Equal((0, "overlaynet: waiting: node2 is joining\n"), (code, error));
    }

    [Fact]
    public async Task A_promotion_waits_for_the_vote()
    {
        await using var daemon = await FakeDaemon.Start();
        daemon.On("POST /v1/nodes/node2/promote", Node).On("GET /v1/managers", Managers("learner"));

        var running = daemon.Run("node", "promote", "--wait", "node2");
        await UntilAskedAsync(daemon, running, times: 3);
        daemon.On("GET /v1/managers", Managers("voter"));

        Assert.Equal((0, "node2\n", "overlaynet: waiting: node2 is catching up\n"), await running);
    }

    private static string Managers(string member) => $$"""
        {"store":"etcd","node":"node1","managers":[
            {"nodeId":"b","name":"node2","address":"192.0.2.2","reachable":true,"revision":4,"member":"{{member}}"}]}
        """;

    private static async Task UntilAskedAsync(FakeDaemon daemon, Task command, int times)
    {
        while (daemon.Asked.Count < times && !command.IsCompleted)
            await Task.WhenAny(command, Task.Delay(TimeSpan.FromMilliseconds(20)));
        Assert.False(command.IsCompleted);
    }
}
