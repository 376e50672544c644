using OverlayNet.TestHarness;
using static OverlayNet.TestHarness.CaptureBed;

namespace OverlayNet.ClusterTests.Captures;

/// <summary>However a capture ends, its file is whole and its findings are printed.</summary>
public sealed class EndingTests : IDisposable
{
    private readonly CaptureBed _bed = new();

    public void Dispose() => _bed.Dispose();

    [Fact]
    public void Every_signal_leaves_the_packets_in_the_file()
    {
        foreach (var signal in new[] { "INT", "TERM", "HUP", "KILL" })
        {
            var file = _bed.PathOf(signal);
            using var capture = new RunningCapture(_bed.Manager, "--network", "app", "--write", file);
            _bed.Client.Exec("curl", "-s", $"http://{_bed.Web1.Address}:81/");
            Commands.Run("sh", "-ec", $"kill -USR1 {capture.Pid}; kill -USR2 {capture.Pid}").Succeeded();
            Get(_bed.Client.Netns, "http://web/marker");
            if (signal == "KILL")
                Wait.Until("the file has been flushed", () => File.ReadAllText(file).Split("GET /marker").Length == 4);

            var code = capture.End(signal);

            Assert.Equal(3, Tshark(file, "frame contains \"GET /marker\"", "frame.number").Count);
            Assert.True(signal == "KILL" || (code == 0 && capture.Messages.Contains("warning: tcp.refused", StringComparison.Ordinal)),
                capture.Messages);
        }
    }

    [Theory]
    [InlineData("INT", "-$pipeline")]
    [InlineData("HUP", "-$pipeline")]
    [InlineData("TERM", "$!")]
    public void A_signal_finishes_a_reader_in_a_pipeline(string signal, string target)
    {
        var command = $"{RunningCapture.Program} --socket {_bed.Manager.Socket} capture";
        var result = RunningCapture.Shell(_bed.Manager, $"""
            set -m
            {command} --network app -w - 2>writer | {command} -r - -w copy >reader 2>&1 &
            pipeline=$(jobs -p)
            until grep -q capturing writer; do sleep 0.1; done
            ip netns exec {_bed.Client.Netns} curl -s http://{_bed.Web1.Address}:81/
            until grep -q TCP reader; do sleep 0.1; done
            kill -{signal} -- {target}
            wait
            cat reader
            """);

        Assert.Matches(@"(?s)warning: tcp.refused.*\n\d+ packets, 0 errors, 1 warning\n", result.Output);
        Assert.Equal(3, Tshark(_bed.PathOf("copy"), "tcp.flags.reset == 1 && tcp.srcport == 81", "frame.number").Count);
    }

    [Fact]
    public void A_closed_pipe_ends_it_also_without_traffic()
    {
        var result = RunningCapture.Shell(_bed.Manager,
            "capture --endpoint client --filter 'port 9' -w kept | true; exit ${PIPESTATUS[0]}");

        Assert.Equal(0, result.Code);
        Assert.Contains("stopped: standard output was closed", result.Error, StringComparison.Ordinal);
        Assert.Empty(Tshark(_bed.PathOf("kept"), "frame", "frame.number"));
        Assert.Equal(0, RunningCapture.Shell(_bed.Manager, "capture --endpoint client -w - | head -c 1; exit ${PIPESTATUS[0]}").Code);
    }

    [Fact]
    public void A_screen_that_nobody_reads_does_not_hold_up_the_file()
    {
        var result = RunningCapture.Shell(_bed.Manager, $"""
            mkfifo screen; exec 3<>screen
            {RunningCapture.Program} --socket {_bed.Manager.Socket} capture --endpoint client --filter icmp -w file >screen 2>said &
            until grep -q capturing said; do sleep 0.1; done
            ip netns exec {_bed.Client.Netns} ping -qfc 20000 {_bed.Web1.Address}
            kill -TERM $!; wait $!
            """);

        Assert.Equal(0, result.Code);
        Assert.Equal(20000, Tshark(_bed.PathOf("file"), "icmp.type == 8", "frame.number").Count);
    }

    [Fact]
    public void A_file_in_use_is_not_overwritten()
    {
        using (var first = new RunningCapture(_bed.Manager, "--network", "app", "--write", _bed.PathOf("file")))
        {
            Assert.Equal(2, RunningCapture.Shell(_bed.Manager, "capture --network app --duration 1 -w file").Code);
            Get(_bed.Client.Netns, "http://web/marker");
            first.EndHealthy();
        }
        var before = File.ReadAllBytes(_bed.PathOf("file"));

        foreach (var script in new[] { "capture -r - -w file <file", "ln file link; capture -r file -w link",
            "capture -r file -w - >>file", "exec 3<file; cat <&3 | capture -r - -w file" })
            Assert.Equal(2, RunningCapture.Shell(_bed.Manager, script).Code);

        Assert.Equal(before, File.ReadAllBytes(_bed.PathOf("file")));
    }

    [Fact]
    public void Standard_output_is_the_file_under_its_other_name_too()
    {
        RunningCapture.Shell(_bed.Manager, $"ip netns exec {_bed.Client.Netns} ping -qc 100 -i 0.05 {_bed.Web1.Address} >/dev/null & " +
            "capture --endpoint client --filter icmp --count 2 -w /dev/stdout >file; wait").Succeeded();

        Assert.Equal(2, Tshark(_bed.PathOf("file"), "icmp", "frame.number").Count);
    }

    [Fact]
    public void A_running_ring_is_not_overwritten_whichever_file_it_has_reached()
    {
        using var first = new RunningCapture(_bed.Manager, "--endpoint", "client", "-q", "--file-size", "1", "-w", _bed.PathOf("ring"));
        _bed.Client.Exec("ping", "-qc", "500", "-i", "0.002", "-s", "1300", _bed.Web1.Address!).Succeeded();
        Wait.Until("it has started its second file", () => new FileInfo(_bed.PathOf("ring-1")) is { Exists: true, Length: > 0 });
        var before = File.ReadAllBytes(_bed.PathOf("ring-0"));

        Assert.Equal(2, RunningCapture.Shell(_bed.Manager, "capture --network app --duration 1 --file-size 1 -w ring").Code);
        Assert.Equal(before, File.ReadAllBytes(_bed.PathOf("ring-0")));
    }

    [Fact]
    public void A_capture_that_was_suspended_says_so()
    {
        using var capture = new RunningCapture(_bed.Manager, "--service", "web");
        Commands.Run("sh", "-ec", $"kill -STOP {capture.Pid}; sleep 6; kill -CONT {capture.Pid}").Succeeded();
        Get(_bed.Client.Netns, "http://web/resumed");

        capture.Says("/resumed").EndHealthy();
        Assert.Contains("the capture was suspended", capture.Messages, StringComparison.Ordinal);
    }

    [Fact]
    public void Each_limit_is_named()
    {
        using var flood = _bed.Client.Start("ping", "-q", "-i", "0.002", "-s", "1300", _bed.Web1.Address!);
        foreach (var (options, said) in new[]
        {
            ("--duration 1", "stopped: reached --duration"), ("--count 3", "stopped: reached --count 3"),
            ("--on node2 --node-limit 1", "warning: capture.limit node2: it reached the --node-limit of 1 MB"),
            ("-w /dev/full", "cannot write the capture to '/dev/full'"),
        })
            Assert.Contains(said, RunningCapture.Shell(_bed.Manager, $"capture --network app -q {options} 2>&1").Output,
                StringComparison.Ordinal);
    }
}
