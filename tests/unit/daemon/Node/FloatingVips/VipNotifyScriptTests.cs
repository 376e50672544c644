using Microsoft.Extensions.Logging.Abstractions;
using OverlayNet.Contracts;
using OverlayNet.Daemon.FloatingVips;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.FloatingVips;

/// <summary>Which notify scripts run for which events, and how.</summary>
public sealed class VipNotifyScriptTests
{
    /// <param name="events">States of the router or the fence, and results of the tracks.</param>
    [Theory]
    [InlineData("pending good backup active good initialize stop", "BACKUP MASTER STOP")]
    [InlineData("pending fault good backup", "FAULT BACKUP")]
    [InlineData("good active fault", "BACKUP MASTER")]
    [InlineData("good active fault initialize fault", "BACKUP MASTER FAULT")]
    [InlineData("good active initialize fault", "BACKUP MASTER FAULT")]
    [InlineData("good drained good", "BACKUP FAULT BACKUP")]
    [InlineData("good candidate holder fault fenced good candidate fenced", "BACKUP MASTER FAULT BACKUP")]
    [InlineData("good active initialize pending good candidate holder fenced", "BACKUP MASTER BACKUP")]
    [InlineData("good backup initialize pending good fenced", "BACKUP")]
    [InlineData("good router-active unfenced", "BACKUP")]
    [InlineData("good unfenced router-active router-backup fenced", "BACKUP MASTER BACKUP")]
    [InlineData("resuming candidate resuming holder good", "MASTER")]
    [InlineData("resuming resuming good", "BACKUP")]
    [InlineData("resuming resumed active good backup active", "BACKUP MASTER")]
    [InlineData("resumed active resuming stopping initialize stop", "STOP")]
    [InlineData("good active restart good backup end-refused", "BACKUP MASTER BACKUP")]
    [InlineData("good fault restart refused refused good", "BACKUP FAULT BACKUP")]
    [InlineData("good active restart refused end-refused end-refused", "BACKUP MASTER BACKUP FAULT STOP")]
    [InlineData("good holder stopping fenced stop good", "BACKUP MASTER STOP BACKUP")]
    public void Each_of_keepaliveds_states_is_reported_once(string events, string states)
    {
        var calls = Play(events, Vip("front", "/bin/all"));

        Assert.Equal(states.Split(' ').Select(state => $"/bin/all INSTANCE front {state} 120"), calls);
    }

    [Fact]
    public void State_scripts_keep_their_arguments_and_a_group_script_runs_once()
    {
        string[] shared = ["/bin/group,group,name='Pair 1'", "master=/bin/group-up,group", "master=/bin/up 'a b'"];

        var calls = Play("active", Vip("one", [.. shared, "stop=/bin/down"]), Vip("two", [.. shared, "/bin/all -v,name=VI_2"]));

        Assert.Equal(["/bin/group GROUP 'Pair 1' MASTER 0", "/bin/group-up", "/bin/up 'a b'", "/bin/up 'a b'",
            "/bin/all -v INSTANCE VI_2 MASTER 0"], calls);
    }

    [Fact]
    public async Task A_script_that_hangs_delays_no_later_one_and_STOP_is_awaited()
    {
        using var directory = new TempDirectory();
        var (stopped, released) = (directory.File("stopped"), directory.File("released"));
        FloatingVip[] vips =
        [
            Vip("front", $"master=sh -c 'while [ -d {directory.File(".")} -a ! -e {stopped} ]; do sleep 0.1; done; touch {released}'",
                $"stop=touch {stopped}"),
        ];
        using (var notifier = new VipNotifier(NullLogger<VipNotifier>.Instance))
        {
            var reporter = new VipStateReporter(notifier);
            reporter.Entered(vips, "active", 100, "-");
            reporter.Stopped(vips);
        }

        Assert.True(File.Exists(stopped));
        await Eventually.True(() => File.Exists(released));
    }

    private static FloatingVip Vip(string name, params string[] scripts) => VipOptions.Set.Defaults with
    {
        Id = name,
        Name = name,
        SyncGroup = "pair",
        NotifyScripts = [.. scripts.Select(script => VipPrograms.NotifyScript(script, "pair"))],
    };

    private static List<string> Play(string events, params FloatingVip[] vips)
    {
        var recorder = new Recorder();
        var reporter = new VipStateReporter(recorder);
        foreach (var word in events.Split(' '))
        {
            if (word is "pending" or "good" or "fault" or "drained" or "resuming")
                reporter.Observed(vips, new TrackSummary(120, word == "fault", word == "pending"), word == "drained", word == "resuming");
            else if (word is "stopping")
                reporter.Stopping();
            else if (word is "resumed")
                reporter.Resumed(vips);
            else if (word is "restart")
                reporter.Restarted(vips, vips);
            else if (word is "refused")
                reporter.Refused(vips, 120);
            else if (word is "end-refused")
                reporter.StopIfRefused();
            else if (word is "stop")
                reporter.Stopped(vips);
            else if (word.Split('-') is ["router", var state])
                reporter.RouterEntered(vips, state);
            else
                reporter.Entered(vips, word, 0, "-");
        }
        return recorder.Commands;
    }

    private sealed class Recorder : IVipNotifier
    {
        public List<string> Commands { get; } = [];

        public void Tell(FloatingVip vip, string state, int priority, string epoch)
        {
        }

        public void Run(string set, IReadOnlyList<NotifyScriptCall> calls) => Commands.AddRange(calls.Select(call => call.Command));
    }
}
