using System.Diagnostics;
using OverlayNet.Daemon.Machine;

namespace OverlayNet.UnitTests.Daemon.Machine;

public sealed class NslookupProcessesTests
{
    [Theory]
    [InlineData("nslookup web", true)]
    [InlineData("/bin/busybox nslookup -type a WEB 10.0.0.1", true)]
    [InlineData("nslookup web.corp.example", false)]
    [InlineData("busybox ping web", false)]
    public void Only_nslookup_of_the_short_name_counts(string command, bool counts) =>
        Assert.Equal(counts, NslookupProcesses.Asks(command.Split(' '), "web"));

    [Fact]
    public void Nslookup_is_found_in_its_namespace_although_many_processes_have_started_after_it()
    {
        using var directory = new TempDirectory();
        var name = $"web{Environment.ProcessId}";
        File.CreateSymbolicLink(directory.File("nslookup"), "/bin/sh");
        // The hundred end with their standard input.
        using var nslookup = Process.Start(new ProcessStartInfo(directory.File("nslookup"),
            ["-c", "exec 3<&0; for i in $(seq 100); do cat <&3 & done; echo started; wait", name])
        {
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
        })!;
        using var input = nslookup.StandardInput;
        Assert.Equal("started", nslookup.StandardOutput.ReadLine());

        Assert.True(new NslookupProcesses().IsRunning(["/proc/self/ns/net"], name));
        Assert.False(new NslookupProcesses().IsRunning(["/proc/self/ns/uts"], name));
    }
}
