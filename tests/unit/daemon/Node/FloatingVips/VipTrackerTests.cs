using System.Diagnostics;
using OverlayNet.Contracts;
using OverlayNet.Daemon.FloatingVips;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.UnitTests.Daemon.FloatingVips;

/// <summary>Tracks on this host, with real programs and a clock that only the test advances.</summary>
public sealed class VipTrackerTests : IDisposable
{
    private readonly TempDirectory _directory = new();
    private readonly NetlinkSocket _socket = NetlinkSocket.Open(NetlinkProtocol.Route);
    private readonly ManualTime _time = new(DateTimeOffset.UtcNow);
    private readonly string _name = $"t{Guid.NewGuid():N}"[..12];
    private readonly List<Process> _processes = [];
    private VipTracker? _tracker;

    public void Dispose()
    {
        _tracker?.Dispose();
        _processes.ForEach(process => process.Kill(entireProcessTree: true));
        _processes.ForEach(process => process.Dispose());
        _socket.Dispose();
        _directory.Dispose();
    }

    [Theory]
    [InlineData("script:/bin/true,rise=5", 100)]
    [InlineData("script:/bin/false,fall=5", 0)]
    [InlineData("script:/bin/false,fall=5,weight=-30", 70)]
    [InlineData("command:true,weight=30", 130)]
    [InlineData("command:true,reverse", 0)]
    [InlineData("command:false,reverse", 100)]
    [InlineData("command:true,weight=30,reverse", 70)]
    [InlineData("command:false,weight=-30,reverse", 130)]
    [InlineData("""command:sh -c 'test "$0" = "a, b"' "a, b",weight=1""", 101)]
    public async Task A_script_has_priority_0_until_its_first_result_decides(string track, int priority)
    {
        Track(track);

        Assert.Equal((0, true), (Priority(), _tracker!.IsPending));
        Assert.Equal(new TrackSummary(100, false, !track.Contains("weight", StringComparison.Ordinal)), _tracker.Summary);
        await Eventually.True(() => Priority() == priority && !_tracker.IsPending);
    }

    [Theory]
    [InlineData("process:no-such-process,fall=5", 0)]
    [InlineData("process:no-such-process,quorum-max=0", 100)]
    [InlineData("interface:no-such-link,reverse", 100)]
    [InlineData("command:/no/such/program", 0)]
    [InlineData("command:/no/such/program,optional,weight=20", 100)]
    [InlineData("file:/no/such/file", 100)]
    [InlineData("file:/no/such/file,default=2,weight=5,reverse", 90)]
    [InlineData("file:/no/such/file,default=0,reverse", 0)]
    public void Other_results_are_there_at_the_first_check(string track, int priority)
    {
        Track(track);

        Assert.Equal((priority, false), (Priority(), _tracker!.IsPending));
    }

    [Fact]
    public async Task An_update_keeps_results_and_a_new_track_passes_until_its_first_result()
    {
        Track("script:/bin/false,weight=-10");
        await Eventually.True(() => Priority() == 90);

        Track("script:/bin/false,weight=-20", "command:false,fall=9");

        Assert.Equal((80, false), (Priority(), _tracker!.IsPending));
        await Eventually.True(() => Priority() == 0);
        Assert.Equal(new TrackSummary(80, true, false), _tracker.Summary);
    }

    [Fact]
    public void An_update_does_not_end_the_wait_for_a_first_result()
    {
        Track("command:sleep 600");
        Priority();
        Track("command:sleep 600,rise=2");

        Assert.Equal((0, true), (Priority(), _tracker!.IsPending));
    }

    [Theory]
    [InlineData("script:/bin/sleep 600,timeout=5s", 1)]
    [InlineData("command:/bin/sleep 600,timeout=5s", 5)]
    [InlineData("command:/bin/sleep 600", 1)]
    public void Only_a_command_may_run_longer_than_its_interval(string track, int seconds)
    {
        Track(track);
        for (var second = 0; second <= seconds; second++)
        {
            Assert.Equal((0, second < seconds), (Priority(), _tracker!.IsPending));
            _time.Advance(TimeSpan.FromSeconds(1));
        }
    }

    [Fact]
    public async Task A_zombie_is_not_a_running_process()
    {
        // The shell becomes a parent that never reaps.
        File.CreateSymbolicLink(_directory.File(_name), "/bin/sleep");
        _processes.Add(Process.Start("/bin/sh", ["-c", $"{_directory.File(_name)} 600 & exec sleep 600"]));
        Track($"process:{_name}");
        await Eventually.True(() => Priority() == 100);
        var pid = ProcessTable.All("comm").Single(process => process.Content == $"{_name}\n").Pid;

        await ProcessTable.StopAsync(pid, TimeSpan.FromSeconds(30));

        Assert.Equal(($"{_name}\n", 0), (ProcessTable.Read(pid, "comm"), Priority()));
    }

    [Theory]
    [InlineData(" 600 1", 100)]
    [InlineData(" 600", 0)]
    [InlineData(",match=partial", 100)]
    [InlineData(" 600,match=partial", 100)]
    [InlineData(" 60,match=partial", 0)]
    [InlineData(" 60,match=initial", 100)]
    [InlineData(" 600 1,quorum=2", 0)]
    [InlineData(" 600 1,quorum-max=0", 0)]
    public async Task Command_lines_match_as_in_keepalived(string rest, int priority)
    {
        await StartServerAsync();
        Track($"cmdline:{_directory.File(_name)}{rest}");

        Assert.Equal(priority, Priority());
    }

    [Fact]
    public async Task A_change_in_the_number_of_processes_counts_after_its_delay()
    {
        Track($"process:{_name},fork-delay=2s,terminate-delay=5s");
        Assert.Equal(0, Priority());

        await StartServerAsync();
        Assert.Equal([0, 0, 100], [After(0), After(1), After(1)]);
        await ProcessTable.StopAsync(_processes[0].Id, TimeSpan.FromSeconds(30));
        Assert.Equal([100, 100, 0], [After(0), After(4), After(1)]);
    }

    [Theory]
    [InlineData("", "0x10 left\n", 103)]
    [InlineData("", null, 103)]
    [InlineData(",default=0", "0x10 left\n", 116)]
    [InlineData(",default=0", "-010", 92)]
    [InlineData(",default=0", "up", 100)]
    [InlineData(",default=0", "99999999999", 103)]
    [InlineData(",default=7", "", 107)]
    [InlineData(",default=7", null, 107)]
    public void A_file_with_a_default_is_read_as_keepalived_reads_it(string setting, string? text, int priority)
    {
        var path = _directory.File("level");
        File.WriteAllText(path, "3\n");
        Track($"file:{path},weight=1{setting}");
        Assert.Equal(103, Priority());

        if (text is null)
            File.Delete(path);
        else
            File.WriteAllText(path, text);

        Assert.Equal(priority, After(3600));
    }

    [Fact]
    public async Task A_command_needs_no_interpreter_line_and_a_secure_one_must_belong_to_root_alone()
    {
        var path = _directory.File("check");
        File.WriteAllText(path, "exit 0\n");
        File.SetUnixFileMode(path, (UnixFileMode)0b111_111_111);

        Track($"command:{path},secure");
        Assert.Contains($"{path} is writable by a user other than root", _tracker!.Evaluate(HostView.Read(_socket), 100).Reason,
            StringComparison.Ordinal);
        Track($"command:{path}");
        await Eventually.True(() => Priority() == 100);
        Assert.Null(ProgramFile.Problem("sh", rootOnly: true));
    }

    private async Task StartServerAsync()
    {
        File.CreateSymbolicLink(_directory.File(_name), "/bin/sleep");
        _processes.Add(Process.Start(_directory.File(_name), ["600", "1"]));
        await Eventually.True(() => ProcessTable.Read(_processes[0].Id, "cmdline")!.Contains(_name, StringComparison.Ordinal));
    }

    private void Track(params string[] tracks)
    {
        using var before = _tracker;
        _tracker = new VipTracker(
            [VipOptions.Set.Defaults with { Interface = "lo", Tracks = [.. tracks.Select(VipTrackSpecs.Parse)] }], _time, before,
            isHolder: before is not null);
    }

    private int Priority() => _tracker!.Evaluate(HostView.Read(_socket), 100).Priority;

    private int After(int seconds)
    {
        _time.Advance(TimeSpan.FromSeconds(seconds));
        return Priority();
    }
}
