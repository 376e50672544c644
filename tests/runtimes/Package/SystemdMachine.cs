using System.Globalization;
using System.Runtime.InteropServices;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Package;

/// <summary>
/// A bare Debian under a real systemd, booted by systemd-nspawn on an overlay of the cached root, with network and mount
/// namespaces of its own: what a host is to the package.
/// </summary>
public sealed class SystemdMachine : IDisposable
{
    public const string Address = "192.0.2.1";
    private readonly string _directory;

    /// <summary>Control groups of its own: if machines shared one, the systemd of each would count the others' processes as its
    /// services'.</summary>
    private readonly string[] _groups;
    private readonly List<BackgroundProcess> _started = [];
    private readonly BackgroundProcess _nspawn;
    private readonly PosixSignalRegistration _onTerm;
    private readonly Lock _disposing = new();
    private bool _disposed;

    /// <param name="isHost">With an underlay, as a host has one; else a container that has a loopback and nothing more.</param>
    /// <param name="suite">Its Debian.</param>
    /// <param name="name">The host's name.</param>
    public SystemdMachine(bool isHost = true, string suite = "bookworm", string name = "machine")
    {
        Programs.Require("systemd-nspawn", "systemd-container");
        var root = Commands.Run(TimeSpan.FromMinutes(10), "bash", Path.Combine(Tree.Root, "tools", "lib", "debian-root"), suite)
            .Succeeded().Text;
        _directory = Directory.CreateTempSubdirectory("overlaynet-test-machine-").FullName;
        foreach (var part in new[] { "upper", "work", "root" })
            Directory.CreateDirectory(Path.Combine(_directory, part));
        Commands.Run("mount", "-t", "overlay", "overlay", "-o", $"lowerdir={root},upperdir={_directory}/upper,workdir={_directory}/work",
            Root).Succeeded();
        File.WriteAllText(Path.Combine(Root, "etc", "hostname"), name + "\n");
        File.WriteAllText(Path.Combine(Root, "etc", "hosts"), $"127.0.0.1 localhost\n::1 localhost\n127.0.1.1 {name}\n");
        _groups = [.. File.ReadLines("/proc/mounts").Select(line => line.Split(' ')).Where(
            mount => mount[2] == "cgroup2" || mount[3].Contains("name=systemd", StringComparison.Ordinal))
            .Select(mount => Path.Combine(mount[1], Path.GetFileName(_directory)))];
        foreach (var group in _groups)
            Directory.CreateDirectory(group);
        // Inside it is cgroup 2, whatever this machine has: container runtimes may make groups only there.
        _nspawn = BackgroundProcess.InHost(
            "sh", "-c", $"for group in {string.Join(' ', _groups)}; do echo $$ >$group/cgroup.procs; done; " +
                $"SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1 exec \"$@\"", "sh", "systemd-nspawn", "--quiet", "--directory", Root, "--machine",
                Path.GetFileName(_directory), "--register=no", "--keep-unit", "--private-network",
            "--capability=all", "--system-call-filter=bpf perf_event_open @keyring", "--console=pipe", "--boot", "--",
            "--log-target=console");
        // The runner stops a test process with SIGTERM, which would leave the machine running and mounted.
        _onTerm = PosixSignalRegistration.Create(PosixSignal.SIGTERM, _ => Dispose());
        Wait.Until("systemd is up", () => Leader is not null && Run("systemctl", "is-system-running").Text is "running" or "degraded",
            TimeSpan.FromSeconds(120), () => _nspawn.Output);
        // The underlay, and a way out of it.
        if (isHost)
            Run("sh", "-c", $"ip link add underlay type veth peer name wire && ip link set wire up && ip addr add {Address}/24 dev " +
                $"underlay && ip link set underlay up && ip route add default via 192.0.2.254").Succeeded();
    }

    public string Root => Path.Combine(_directory, "root");

    /// <summary>Its first process, as pid of this machine; null: none yet, or no more.</summary>
    public int? Leader => File.Exists($"/proc/{_nspawn.Pid}/task/{_nspawn.Pid}/children")
        && File.ReadAllText($"/proc/{_nspawn.Pid}/task/{_nspawn.Pid}/children")
            .Split(' ', StringSplitOptions.RemoveEmptyEntries) is [var first, ..]
            ? int.Parse(first, CultureInfo.InvariantCulture)
            : null;

    /// <summary>A machine on the underlay of a cluster, as its host of that number.</summary>
    public static SystemdMachine On(Cluster cluster, int number, string suite)
    {
        var machine = new SystemdMachine(isHost: false, suite, $"node{number}");
        Commands.Run("ip", "-n", cluster.Lan, "link", "add", $"m{number}", "master", "br0", "up", "type", "veth", "peer", "name", "eth0",
            "netns", Cluster.Number(machine.Leader!.Value)).Succeeded();
        machine.Run("sh", "-c", $"ip addr add 192.0.2.{number}/24 dev eth0 && ip addr add 2001:db8:2::{number}/64 dev eth0 nodad && ip " +
            $"link set eth0 up && ip route add default via 192.0.2.254 && ip route add default via 2001:db8:2::fe").Succeeded();
        return machine;
    }

    /// <summary>A program inside.</summary>
    public CommandResult Run(string program, params IEnumerable<string> arguments) =>
        Commands.Run("nsenter", [.. Enter, "--pid", program, .. arguments]);

    /// <summary>A program inside that may take longer than a minute.</summary>
    public CommandResult Run(TimeSpan timeout, string program, params IEnumerable<string> arguments) =>
        Commands.Run(timeout, "nsenter", [.. Enter, "--pid", program, .. arguments]);

    /// <summary>
    /// A program inside that goes on until the machine is gone. Not in the machine's pid namespace: nsenter would stay in front of it and
    /// keep its signals.
    /// </summary>
    public BackgroundProcess Start(string program, params IEnumerable<string> arguments)
    {
        var started = BackgroundProcess.InHost("nsenter", [.. Enter, program, .. arguments]);
        _started.Add(started);
        return started;
    }

    /// <summary>A file of the tests or a package, where programs inside find it.</summary>
    public string Bring(string file)
    {
        var name = $"/root/{Path.GetFileName(file)}";
        File.Copy(file, Root + name, overwrite: true);
        return name;
    }

    public void Dispose()
    {
        // The process exits when the signal handler returns, so the handler must wait for a test that is already disposing.
        lock (_disposing)
        {
            if (_disposed)
                return;
            _disposed = true;
            Remove();
            _onTerm.Dispose();
        }
    }

    private void Remove()
    {
        foreach (var program in _started.ToArray())
            program.Dispose();
        if (Leader is { } leader)
        {
            // Power off at once: systemd as pid 1 does so on this signal (SIGRTMIN+14).
            Commands.Run("kill", "-s", "48", leader.ToString(CultureInfo.InvariantCulture));
            try
            {
                Wait.Until("the machine is off", () => _nspawn.Ended);
            }
            catch (TimeoutException)
            {
                // Killed below, with everything inside.
            }
        }
        _nspawn.Dispose();
        Commands.Run("umount", "--lazy", Root);
        Commands.Run("find", [.. _groups, "-depth", "-type", "d", "-exec", "rmdir", "{}", "+"]);
        Scratch.Remove(_directory);
    }

    private string[] Enter => ["--target", Leader!.Value.ToString(CultureInfo.InvariantCulture), "--mount", "--uts", "--ipc", "--net",
        "--cgroup", "--root", "--wd"];
}
