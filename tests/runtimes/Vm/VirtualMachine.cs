using OverlayNet.TestHarness;

namespace OverlayNet.RuntimeTests.Vm;

/// <summary>Debian 12 with its stock kernel and systemd (tools/lib/vm-image), emulated by QEMU on the underlay of a cluster.</summary>
internal sealed class VirtualMachine : IDisposable
{
    public const string Address = "192.0.2.10";

    // Everything after "quiet" only saves time under emulation. Without norandmaps, each process is translated again.
    private const string KernelArguments = "net.ifnames=0 panic=-1 quiet mitigations=off norandmaps cryptomgr.notests audit=0";
    private static readonly TimeSpan BootTimeout = TimeSpan.FromMinutes(15), ConvergenceTimeout = TimeSpan.FromMinutes(3);
    private readonly string _lan, _architecture, _image, _directory;
    private readonly GuestAgent _agent;
    private BackgroundProcess? _qemu;

    /// <param name="architecture">amd64 or arm64.</param>
    public VirtualMachine(Cluster cluster, string architecture)
    {
        (_lan, _architecture) = (cluster.Lan, architecture);
        _image = Commands.Run(TimeSpan.FromMinutes(30), Tree.Library("vm-image"), architecture).Succeeded().Text;
        _directory = Directory.CreateTempSubdirectory("overlaynet-test-vm-").FullName;
        _agent = new GuestAgent($"{_directory}/agent.sock");
        Directory.CreateDirectory($"{_directory}/share");
        Commands.Run(BootTimeout, "cp", "--sparse=always", $"{_image}/disk.raw", _directory).Succeeded();
        Commands.Run("ip", "-n", _lan, "tuntap", "add", "vm", "mode", "tap").Succeeded();
        Commands.Run("ip", "-n", _lan, "link", "set", "vm", "master", "br0", "up").Succeeded();
    }

    public void Boot(string kernelArguments = "")
    {
        var (program, machine, processor, platformArguments) = _architecture == "arm64"
            ? ("qemu-system-aarch64", "virt", "cortex-a72", "console=ttyAMA0")
            : ("qemu-system-x86_64", "pc", "Westmere", "console=ttyS0 tsc=reliable no_timer_check");
        _qemu = BackgroundProcess.In(_lan, program, "-accel", "tcg", "-machine", machine, "-cpu", processor, "-m", "1536",
            "-nodefaults", "-no-reboot", "-display", "none", "-serial", $"file:{_directory}/console.log",
            "-kernel", $"{_image}/vmlinuz", "-initrd", $"{_image}/initrd.img",
            "-append", $"{platformArguments} {KernelArguments} {kernelArguments}",
            "-drive", $"file={_directory}/disk.raw,format=raw,if=virtio,cache=unsafe", "-device", "virtio-rng-pci",
            "-netdev", "tap,id=lan,ifname=vm,script=no,downscript=no", "-device", "virtio-net-pci,netdev=lan,romfile=",
            "-virtfs", $"local,path={_directory}/share,mount_tag=share,security_model=none",
            "-chardev", $"socket,id=agent,path={_directory}/agent.sock,server=on,wait=off", "-device", "virtio-serial-pci",
            "-device", "virtserialport,chardev=agent,name=org.qemu.guest_agent.0");
        Wait.Until("the virtual machine has booted", () => _qemu.Ended || _agent.Answers(), BootTimeout, ConsoleOutput);
        Assert.False(_qemu.Ended, ConsoleOutput());
        Run("systemctl is-system-running --wait || { systemctl --failed; false; }");
        _agent.SetClock();
    }

    public void Reboot(string kernelArguments = "")
    {
        _agent.Start("systemctl start --no-block reboot.target");
        Wait.Until("the virtual machine has shut down", () => _qemu!.Ended, BootTimeout, ConsoleOutput);
        CutPower();
        Boot(kernelArguments);
    }

    /// <summary>Loses the guest's page cache, but no write that has reached its disk.</summary>
    public void CutPower()
    {
        if (_qemu is not { } qemu)
            return;
        qemu.Kill();
        Wait.Until("QEMU has ended", () => qemu.Ended);
        qemu.Dispose();
        _qemu = null;
    }

    public void Install(string package)
    {
        File.Copy(package, $"{_directory}/share/package.deb", overwrite: true);
        Run("dpkg --install /share/package.deb");
    }

    /// <summary>Runs a script that must succeed, and returns its output.</summary>
    public string Run(string script)
    {
        Console.WriteLine($"{DateTime.Now:T} vm# {script}");
        var result = _agent.Run(script);
        return result.Code == 0 ? result.Text : throw new InvalidOperationException($"{result}\n{Diagnostics()}");
    }

    /// <summary>Repeats a script until it succeeds.</summary>
    public void Until(string script) => Until(script, () => _agent.Run(script));

    /// <summary>Repeats a command, which may run outside the machine, until it succeeds.</summary>
    public void Until(string what, Func<CommandResult> command)
    {
        Console.WriteLine($"{DateTime.Now:T} until {what}");
        CommandResult? last = null;
        Wait.Until(what, () =>
        {
            last = command();
            if (last.Code != 0)
                Console.WriteLine($"not yet: {last}");
            return last.Code == 0;
        }, ConvergenceTimeout, () => $"{last}\n{Diagnostics()}");
    }

    public void Dispose()
    {
        CutPower();
        Scratch.Remove(_directory);
    }

    private string Diagnostics() => _agent.Run("overlaynet status || true; journalctl --boot --unit overlaynetd --lines 60").Output;

    private string ConsoleOutput() => _qemu?.Output + Commands.Run("tail", "-n", "40", $"{_directory}/console.log").Output;
}
