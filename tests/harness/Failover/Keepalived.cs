using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;

namespace OverlayNet.TestHarness.Failover;

/// <summary>keepalived in the foreground of a network namespace, with files of its own.</summary>
public sealed class Keepalived : IDisposable
{
    /// <summary>Words in its log that would mean it objects to what it hears.</summary>
    private static readonly string[] Complaints =
        ["invalid", "mismatch", "checksum", "bogus", "not match", "dropp", "expect", "malformed", "unknown", "error", "different", "fail"];

    private readonly string _files = Directory.CreateTempSubdirectory("onvt-").FullName;
    private readonly ConcurrentQueue<string> _log = new();
    private readonly Process _process;

    /// <param name="netns">The namespace's path.</param>
    /// <param name="instances">Its configuration but for the global part.</param>
    /// <param name="root">Of another Debian whose keepalived it is to be; null: this machine's.</param>
    /// <param name="part">Which of its two halves runs: <c>--vrrp</c>, or <c>--check</c> for virtual servers.</param>
    public Keepalived(string netns, string instances, string? root = null, string part = "--vrrp")
    {
        if (!File.Exists($"{root}/usr/sbin/keepalived"))
            throw new InvalidOperationException("keepalived is not installed: apt-get install keepalived");
        File.WriteAllText(Path.Combine(_files, "keepalived.conf"),
            "global_defs {\n  vrrp_garp_master_delay 1\n  max_auto_priority 0\n}\n" + instances);
        var files = root is null ? _files : OtherRoot.Files;
        string[] command = ["stdbuf", "-oL", "/usr/sbin/keepalived", "--dont-fork", "--log-console", "--log-detail", "--dont-respawn",
            part, "--use-file", $"{files}/keepalived.conf", "--pid", $"{files}/ka.pid", "--vrrp_pid", $"{files}/vrrp.pid",
            "--checkers_pid", $"{files}/checkers.pid"];
        // The kernel sends process events only to the first network namespace, so keepalived has to start there.
        command = instances.Contains("vrrp_track_process", StringComparison.Ordinal) ? [.. command, "--namespace", Path.GetFileName(netns)]
            : ["nsenter", $"--net={netns}", "--", .. root is null ? command : OtherRoot.Chroot(root, _files, command)];
        _process = Process.Start(
            new ProcessStartInfo(command[0], command[1..])
            {
                RedirectStandardOutput = true,
                RedirectStandardError = true,
            })!;
        _process.OutputDataReceived += (_, line) => Keep(line.Data);
        _process.ErrorDataReceived += (_, line) => Keep(line.Data);
        _process.BeginOutputReadLine();
        _process.BeginErrorReadLine();
    }

    public IReadOnlyList<string> Log => [.. _log];

    /// <summary>The child that speaks VRRP, for signals.</summary>
    public int VrrpPid => int.Parse(File.ReadAllText(VrrpPidFile).Trim(), CultureInfo.InvariantCulture);

    private string VrrpPidFile => Path.Combine(_files, "vrrp.pid");

    /// <summary>Whether a line of its log objects to what it hears.</summary>
    public static bool Objects(string line) => Complaints.Any(complaint => line.Contains(complaint, StringComparison.OrdinalIgnoreCase));

    /// <summary>SIGTERM and wait: it sends priority 0 and removes its addresses.</summary>
    public void Dispose() => End("-TERM");

    /// <summary>SIGKILL.</summary>
    public void Kill() => End("-KILL");

    private void End(string signal)
    {
        if (!Directory.Exists(_files))
            return;
        var vrrp = File.Exists(VrrpPidFile) ? VrrpPid : 0;
        TestNamespace.Execute("kill", [signal, $"{_process.Id}"]);
        if (signal == "-KILL" && vrrp != 0)
            TestNamespace.Execute("kill", [signal, $"{vrrp}"]);
        if (!_process.WaitForExit(10_000))
            _process.Kill(entireProcessTree: true);
        _process.Dispose();
        Scratch.Remove(_files);
    }

    private void Keep(string? line)
    {
        if (line is not null)
            _log.Enqueue(line);
    }
}
