using System.Text;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Sync;

namespace OverlayNet.UnitTests.Daemon.Sync;

public sealed class HeartbeatChannelTests
{
    private static readonly HeartbeatRequest Beat = new() { NodeId = "node" };

    [Fact]
    public async Task One_heartbeat_is_on_the_stream_at_a_time_and_its_end_leaves_none_waiting()
    {
        using var stream = new MemoryStream();
        using var channel = new HeartbeatChannel(new Uri("https://192.0.2.1:7373"), stream);

        var first = channel.SendAsync(Beat, CancellationToken.None);
        Assert.Null(await channel.SendAsync(Beat, CancellationToken.None));
        Assert.Matches("^{.*\"nodeId\":\"node\".*}\n$", Encoding.UTF8.GetString(stream.ToArray()));
        channel.Answered("""{"stale":true}""");
        Assert.True((await first)!.Stale);

        var unanswered = channel.SendAsync(Beat, CancellationToken.None);
        channel.Dispose();
        Assert.Null(await unanswered);
        Assert.Null(await channel.SendAsync(Beat, CancellationToken.None));
    }
}
