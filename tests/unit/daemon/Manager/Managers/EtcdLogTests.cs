using OverlayNet.Daemon.Managers;

namespace OverlayNet.UnitTests.Daemon.Managers;

public sealed class EtcdLogTests
{
    [Theory]
    [InlineData("fatal error: fault")]
    [InlineData("panic: invalid page type")]
    public void The_exit_reason_is_the_last_error_and_not_a_stack_frame(string crash)
    {
        using var directory = new TempDirectory();
        var path = directory.File("etcd.log");
        File.WriteAllLines(path,
            ["{\"level\":\"info\"}", crash, .. Enumerable.Repeat("panic({0xf1c2a0, 0x1})\n\truntime/panic.go:884", 900)]);
        Assert.Equal(crash, new EtcdLog(path).ExitReason());

        File.AppendAllLines(path, ["{\"level\":\"fatal\",\"msg\":\"bind: in use\",\"stacktrace\":\"main\"}"]);
        Assert.Equal("\"bind: in use\"", new EtcdLog(path).ExitReason());
    }
}
