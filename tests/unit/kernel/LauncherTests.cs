using System.Globalization;
using OverlayNet.Kernel;
using OverlayNet.UnitTests.Daemon;

namespace OverlayNet.UnitTests.Kernel;

public sealed class LauncherTests : IDisposable
{
    private readonly TempDirectory _directory = new();

    public LauncherTests()
    {
        Environment.SetEnvironmentVariable("LAUNCHER_TEST", "inherited");
        Environment.SetEnvironmentVariable("OVERLAYNET_LAUNCHER_TEST", "ours");
    }

    public void Dispose() => _directory.Dispose();

    [Fact]
    public async Task A_tool_gets_a_clean_environment_and_our_own_programs_their_settings()
    {
        string[] print = ["-c", "echo $LAUNCHER_TEST $OVERLAYNET_LAUNCHER_TEST $HOME $EXTRA"];

        Assert.Equal("given\n", (await Launcher.RunAsync(Tool.Shell, print, variables: [("EXTRA", "given")])).Output);
        Assert.Equal("ours\n", (await Launcher.RunAsync(Tool.Own("/bin/sh"), print)).Output);
    }

    [Fact]
    public async Task A_users_program_keeps_the_environment()
    {
        using var process = Launcher.StartUserProgram("/bin/sh", ["-c", "echo $LAUNCHER_TEST"], pipes: true);

        Assert.Equal("inherited\n", await process.StandardOutput.ReadToEndAsync());
    }

    [Fact]
    public async Task A_program_is_not_run_for_a_user_that_does_not_exist()
    {
        using var process = Launcher.StartUserProgram("/bin/echo", ["ran"], "no-such-user", pipes: true);
        await process.WaitForExitAsync();

        Assert.Equal((126, ""), (process.ExitCode, await process.StandardOutput.ReadToEndAsync()));
        Assert.Contains("there is no user no-such-user", await process.StandardError.ReadToEndAsync(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Input_and_both_outputs_may_be_larger_than_a_pipe()
    {
        var input = new string('x', 1 << 20);

        var result = await Launcher.RunAsync(Tool.Shell, ["-c", "head -c 200000 /dev/zero >&2; cat; exit 3"], input: input);

        Assert.Equal((3, input, 200_000), (result.ExitCode, result.Output, result.Error.Length));
    }

    [Fact]
    public async Task A_tool_that_hangs_is_killed_with_its_children()
    {
        var marker = _directory.File("hangs");

        var failure = await Assert.ThrowsAsync<IOException>(() => Launcher.RunAsync(Tool.Shell,
            ["-c", "sh -c 'sleep 600; :' \"$0\"; :", marker], TimeSpan.FromMilliseconds(300)));

        Assert.Equal("/bin/sh timed out after 0.3 s and was killed", failure.Message);
        await Eventually.True(() => !ProcessTable.All("cmdline").Any(process => process.Content.Contains(marker)));
    }

    [Fact]
    public void A_missing_tool_names_its_package() => Assert.EndsWith("is not installed; install the package overlaynet",
        Assert.Throws<IOException>(() => Launcher.Run(Tool.Own(_directory.File("absent")), [])).Message, StringComparison.Ordinal);

    [Theory]
    [InlineData("trap 'echo stopped; exit' TERM", "started\nstopped\n", 60_000)]
    [InlineData("trap '' TERM", "started\n", 100)]
    public async Task A_detached_tool_has_a_session_and_a_private_log_and_is_stopped_gently_first(string trap, string logged, int graceMs)
    {
        var log = _directory.File("log");
        var pid = Launcher.StartDetached(Tool.Shell, ["-c", $"{trap}; echo started; while sleep 0.05; do :; done"], log);
        await Eventually.True(() => File.ReadAllText(log) == "started\n");
        Assert.Equal(pid.ToString(CultureInfo.InvariantCulture), File.ReadAllText($"/proc/{pid}/stat").Split(' ')[5]);

        await ProcessTable.StopAsync(pid, TimeSpan.FromMilliseconds(graceMs));

        Assert.Null(ProcessTable.StartTime(pid));
        Assert.Equal((logged, FileOps.Private), (File.ReadAllText(log), File.GetUnixFileMode(log)));
    }
}
