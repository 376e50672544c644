using System.Net;
using System.Net.Sockets;
using OverlayNet.Daemon.Health;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Health;

public sealed class HostProberTests
{
    /// <param name="steps">Each is an interval in which the host answers (+), does not (-), or is not probed (h).</param>
    [Theory]
    [InlineData("--", false)]
    [InlineData("---", true)]
    [InlineData("--+--", false)]
    [InlineData("--h--", false)]
    [InlineData("---+", false)]
    public void A_host_is_unreachable_after_three_failed_probes_in_a_row(string steps, bool isUnreachable)
    {
        var (time, node, answers) = (new ManualTime(), RegistryFixture.Node(2), new Queue<char>(steps.Where(step => step != 'h')));
        var prober = new HostProber((_, _) => Task.FromResult(answers.Dequeue() == '+'), time);
        HashSet<string> unreachable = [];

        // Rounds are more frequent than probes.
        foreach (var step in steps.SelectMany(step => Enumerable.Repeat(step, 5)))
        {
            unreachable = prober.Update(step == 'h' ? [] : [node], default);
            time.Advance(TimeSpan.FromMilliseconds(250));
        }

        Assert.Equal(isUnreachable, unreachable.Contains(node.Id));
        Assert.Empty(answers);
    }

    [Theory]
    [InlineData("127.0.0.1")]
    [InlineData("::1")]
    public async Task A_host_answers_while_its_daemon_is_stopped_and_however_long_it_is_frozen(string host)
    {
        var address = IPAddress.Parse(host);
        using var daemon = new Socket(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        daemon.Bind(new IPEndPoint(address, 0));
        var port = ((IPEndPoint)daemon.LocalEndPoint!).Port;
        Assert.True(await HostProber.AnswersAsync(address, port, default));

        daemon.Listen(backlog: 4);
        for (var i = 0; i < 20; i++)
            Assert.True(await HostProber.AnswersAsync(address, port, default));
    }
}
