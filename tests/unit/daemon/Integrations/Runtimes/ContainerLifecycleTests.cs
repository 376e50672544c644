using System.Globalization;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Runtimes.Docker;

namespace OverlayNet.UnitTests.Daemon.Runtimes;

public class ContainerLifecycleTests
{
    private static readonly DateTimeOffset Start = DateTimeOffset.UnixEpoch.AddYears(50);
    private static readonly DockerContainerState Running = new() { Status = "running", Running = true, StartedAt = Start };

    [Theory]
    [InlineData(15, null, true)]
    [InlineData(9, null, true)]
    [InlineData(2, null, true)]
    [InlineData(3, "SIGQUIT", true)]
    [InlineData(15, "SIGQUIT", true)]
    [InlineData(28, "SIGWINCH", true)]
    [InlineData(10, "usr1", true)]
    [InlineData(1, "1", true)]
    [InlineData(37, "SIGRTMIN+3", true)]
    [InlineData(62, "RTMAX-2", true)]
    [InlineData(1, null, false)]
    [InlineData(10, "", false)]
    [InlineData(12, "SIGQUIT", false)]
    [InlineData(28, "nonsense", false)]
    [InlineData(0, null, false)]
    public void Stop_signals_stop_and_reload_signals_do_not(int signal, string? stopSignal, bool stops) =>
        Assert.Equal(stops ? RuntimeState.Stopping : RuntimeState.Running, AfterSignal(signal, new() { StopSignal = stopSignal }, 5, 6));

    [Theory]
    [InlineData(null, 39, RuntimeState.Stopping)]
    [InlineData(null, 41, RuntimeState.Running)]
    [InlineData(300, 320, RuntimeState.Stopping)]
    [InlineData(300, 331, RuntimeState.Running)]
    [InlineData(-1, 100_000, RuntimeState.Stopping)]
    public void A_container_that_survives_returns_well_after_its_stop_timeout(int? timeout, int seconds, RuntimeState state) =>
        Assert.Equal(state, AfterSignal(15, new() { StopTimeout = timeout }, 0, seconds));

    [Theory]
    [InlineData(3, null, 1, true, RuntimeState.Stopping)]
    [InlineData(3, null, 2, true, RuntimeState.Running)]
    [InlineData(3, null, 20, false, RuntimeState.Stopping)]
    [InlineData(3, "SIGQUIT", 20, true, RuntimeState.Stopping)]
    [InlineData(15, "SIGQUIT", 20, true, RuntimeState.Stopping)]
    public void After_another_signal_than_its_stop_signal_a_container_returns_if_it_still_listens(int signal, string? stopSignal,
        int seconds, bool listens, RuntimeState state) => Assert.Equal(state, ContainerLifecycle.StateOf(
        new() { State = Running, Config = new() { StopSignal = stopSignal } }, new Dictionary<int, DateTimeOffset> { [signal] = Start },
        RuntimeState.Stopping, Start.AddSeconds(seconds), new(HasPorts: true, () => listens)));

    [Theory]
    [InlineData(true, true, false, 600, RuntimeState.Starting)]
    [InlineData(true, true, true, 0, RuntimeState.Running)]
    [InlineData(true, false, false, 9, RuntimeState.Starting)]
    [InlineData(true, false, false, 10, RuntimeState.Running)]
    [InlineData(false, true, false, 0, RuntimeState.Running)]
    public void A_deployed_container_without_a_check_starts_until_it_listens(bool isDeployed, bool hasPorts, bool listens, int seconds,
        RuntimeState state) => Assert.Equal(state, ContainerLifecycle.StateOf(
        new() { State = Running, Config = new() { Labels = isDeployed ? new() { [ComposeLabels.Deployed] = "h" } : [] } },
        new Dictionary<int, DateTimeOffset>(), null, Start.AddSeconds(seconds), new(hasPorts, () => listens)));

    [Theory]
    [InlineData(2, true, 600, true)]
    [InlineData(2, false, 29, true)]
    [InlineData(9, false, 30, false)]
    [InlineData(1, true, 0, false)]
    public void A_container_keeps_restarting_until_it_has_run_for_a_while(int restarts, bool isWaiting, int seconds, bool expected) =>
        Assert.Equal(expected, ContainerLifecycle.KeepsRestarting(
            new() { RestartCount = restarts, State = Running with { Restarting = isWaiting } }, Start.AddSeconds(seconds)));

    [Theory]
    [InlineData(0, -1, true)]
    [InlineData(0, 1, false)]
    [InlineData(1, -1, false)]
    public void A_job_has_finished_if_it_exits_with_0_by_itself(int code, int signalledAt, bool expected) => Assert.Equal(expected,
        ContainerLifecycle.HasFinished(new() { State = new() { Status = "exited", ExitCode = code, StartedAt = Start } },
            new Dictionary<int, DateTimeOffset> { [15] = Start.AddSeconds(signalledAt) }));

    [Theory]
    [InlineData("stopping", "Stopping", true)]
    [InlineData("running", "Stopping", true)]
    [InlineData("running", "Up 1 minute", false)]
    public void A_stopping_container_is_recognised_in_the_lists_of_podman_5_and_6(string state, string status, bool isStopping) =>
        Assert.Equal(isStopping, new DockerContainerEntry { Id = "a", State = state, Status = status }.IsStopping());

    [Fact]
    public void A_signal_to_the_previous_run_does_not_count() => Assert.Equal(RuntimeState.Running, AfterSignal(15, new(), -1, 1));

    [Theory]
    [InlineData("", 0, null, null, RuntimeState.Running)]
    [InlineData("healthy", 1, 1, null, RuntimeState.Running)]
    [InlineData("starting", 0, null, null, RuntimeState.Starting)]
    [InlineData("starting", 0, -1, RuntimeState.Running, RuntimeState.Starting)]
    [InlineData("unhealthy", 3, 1, null, RuntimeState.Unhealthy)]
    [InlineData("unhealthy", 9, null, RuntimeState.Running, RuntimeState.Unhealthy)]
    [InlineData("unhealthy", 9, null, RuntimeState.Unhealthy, RuntimeState.Unhealthy)]
    // It has never passed since it started.
    [InlineData("unhealthy", 3, -1, RuntimeState.Starting, RuntimeState.Starting)]
    [InlineData("unhealthy", 0, null, RuntimeState.Paused, RuntimeState.Starting)]
    // After an unpause, and after a restart of dockerd with live-restore.
    [InlineData("unhealthy", 0, 1, RuntimeState.Paused, RuntimeState.Running)]
    [InlineData("starting", 0, 1, RuntimeState.Running, RuntimeState.Running)]
    [InlineData("starting", 0, null, RuntimeState.Running, RuntimeState.Running)]
    [InlineData("starting", 1, null, RuntimeState.Running, RuntimeState.Running)]
    [InlineData("starting", 1, null, RuntimeState.Unhealthy, RuntimeState.Unhealthy)]
    public void Health_counts_once_the_container_has_passed(string status, int failures, int? passedAt, RuntimeState? previous,
        RuntimeState state)
    {
        var health = new DockerHealth
        {
            Status = status,
            FailingStreak = failures,
            Log = passedAt is { } at ? [new() { End = Start.AddSeconds(at).ToString("O", CultureInfo.InvariantCulture) }] : null,
        };
        Assert.Equal(state, StateOf(Running with { Health = health }, previous));
    }

    [Fact]
    public void A_new_container_of_a_running_pod_must_pass_its_check() => Assert.Equal(RuntimeState.Starting, ContainerLifecycle.StateOf(
        new() { State = Running, PodMembers = [new() { State = Running with { Health = new() { Status = "starting" } } }] },
        new Dictionary<int, DateTimeOffset>(), RuntimeState.Running, Start));

    [Fact]
    public void Paused_and_podmans_stopping_go_before_health()
    {
        var ill = Running with { Health = new() { Status = "unhealthy", FailingStreak = 3 } };
        Assert.Equal(RuntimeState.Paused, StateOf(ill with { Paused = true }, RuntimeState.Unhealthy));
        Assert.Equal(RuntimeState.Stopping, StateOf(ill with { Status = "stopping", Running = false }, RuntimeState.Unhealthy));
        Assert.Equal(RuntimeState.Starting, StateOf(new() { Status = "created" }, null));
    }

    [Theory]
    [InlineData(false, 0, null, true)]
    [InlineData(true, 60, null, false)]
    [InlineData(true, 120, null, true)]
    [InlineData(true, 6, 0, true)]
    // The failure was before dockerd started again and began to restart its containers.
    [InlineData(true, 60, 61, false)]
    public void A_new_container_does_not_wait_for_an_unreachable_API_for_ever(bool socket, int waited, int? sinceFailure, bool released) =>
        Assert.Equal(released, ApiOutagePolicy.StopsWaiting(socket, TimeSpan.FromSeconds(waited),
            sinceFailure is { } seconds ? TimeSpan.FromSeconds(seconds) : null));

    private static RuntimeState StateOf(DockerContainerState state, RuntimeState? previous) =>
        ContainerLifecycle.StateOf(new() { State = state }, new Dictionary<int, DateTimeOffset>(), previous, Start.AddHours(1));

    private static RuntimeState AfterSignal(int signal, DockerContainerConfig config, int sentAt, int now) => ContainerLifecycle.StateOf(
        new() { State = Running, Config = config }, new Dictionary<int, DateTimeOffset> { [signal] = Start.AddSeconds(sentAt) },
        RuntimeState.Running, Start.AddSeconds(now));
}
