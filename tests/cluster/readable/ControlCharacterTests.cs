using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Readable;

public sealed class ControlCharacterTests
{
    private const string Note = "\e[35m\u009b2J\a\rqueue-full", Control = @"[\p{Cc}-[\n\t]]";

    [Theory]
    [InlineData("false")]
    [InlineData("true")]
    public void User_text_reaches_no_output_and_no_log_as_control_characters(string jsonLog)
    {
        using var cluster = Cluster.Start(1, 4, $"log.json: {jsonLog}");
        var node = cluster.Nodes[0];
        node.Cli("network", "create", "app");
        node.Cli("service", "create", "--network", "app", "--health", "ttl:10m", "jobs");
        cluster.Attach("job1", node, "app", "jobs");
        Wait.Until("the check exists", () => node.TryCli("endpoint", "check", "pass", "job1").Code == 0);
        cluster.Nodes.UntilHealth("service jobs", "ok");

        node.Cli("endpoint", "check", "fail", "job1", "--note", Note);

        cluster.Nodes.UntilHealth("service jobs", "down");
        CommandResult[] results =
        [
            node.Cli("service", "backends", "jobs"), node.Cli("service", "backends", "jobs", "--json"), node.Cli("events"),
            node.TryCli("service", "inspect", Note), node.TryCli(Note), Commands.Run($"{Tree.Out}/overlaynetd", "check", Note),
        ];
        Assert.All(results.Select(result => result.Output + result.Error), text =>
        {
            Assert.Contains("queue-full", text, StringComparison.Ordinal);
            Assert.DoesNotMatch(Control, text);
        });
        Assert.DoesNotMatch(Control, node.Log);
        var terminal = Commands.Run("script", "-qc",
            $"stty cols 300; TERM=xterm NO_COLOR= {Tree.Out}/overlaynet --socket {node.Socket} service backends jobs", "/dev/null").Output;
        Assert.Contains("\e[31munhealthy", terminal, StringComparison.Ordinal);
        Assert.DoesNotContain("\e[35m", terminal, StringComparison.Ordinal);
    }
}
