using OverlayNet.RuntimeTests.Package;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Automation;

/// <summary>docs/examples/ansible with ansible-core, on two bare hosts under systemd, as a user with sudo.</summary>
public sealed class AnsibleTests
{
    private const string Settings = "/etc/overlaynet/overlaynetd.yaml";

    [Fact]
    public void The_example_forms_a_cluster_and_changes_nothing_the_second_time()
    {
        Programs.Require("ansible-playbook", "ansible-core");
        using var packages = new BuiltPackages(false);
        using var cluster = Cluster.Lay(0);
        using var manager = SystemdMachine.On(cluster, 1, "bookworm");
        using var worker = SystemdMachine.On(cluster, 2, "bookworm");
        // The hosts have no sshd. One beside them logs in to the host that the port stands for.
        using var sshd = new SshServer(cluster.Lan, ["Port 2201", "Port 2202", .. Login(manager, 2201), .. Login(worker, 2202)]);
        File.AppendAllLines($"{sshd.Folder}/ssh_config",
            ["HostName 127.0.0.1", "Host 192.0.2.1", "Port 2201", "Host 192.0.2.2", "Port 2202"]);
        Commands.AsRootIn(cluster.Lan, "ip", "link", "set", "lo", "up").Succeeded();
        CommandResult Client(params string[] command) => Commands.Run(TimeSpan.FromMinutes(10), "ip",
            ["netns", "exec", cluster.Lan, "env", "-C", $"{Tree.Root}/docs/examples/ansible", sshd.ClientPath, .. command]);
        string Play() => Client("LC_ALL=C.UTF-8", $"ANSIBLE_HOME={sshd.Folder}", "ANSIBLE_SSH_ARGS=-C", "ANSIBLE_PIPELINING=1",
            "ANSIBLE_SSH_TRANSFER_METHOD=piped", "ANSIBLE_TIMEOUT=60", "ansible-playbook", "-vvv", "-i", "inventory.yaml", "site.yaml",
            "-e", $"overlaynet_package={packages.Older}").Succeeded().Output;

        var first = Play();
        Assert.Contains("web", worker.Run("overlaynet", "service", "ls").Succeeded().Output, StringComparison.Ordinal);
        Assert.DoesNotContain("ONTKN-", first + Journal(manager) + Journal(worker), StringComparison.Ordinal);
        var before = (Identity(manager), Identity(worker));

        Assert.Matches(@"node1 +: ok=\d+ +changed=0 .*\nnode2 +: ok=\d+ +changed=0 ", Play().Split("PLAY RECAP")[1]);
        SystemctlReloadReportsAnInvalidFile(worker);
        Assert.Equal(before, (Identity(manager), Identity(worker)));

        string[] apply = [$"{Tree.Out}/overlaynet", "--host", "ssh://192.0.2.1", "apply", "--dry-run", "-f", "cluster.yaml"];
        Allow(manager, "/usr/bin/overlaynet dial-stdio");
        Client(apply).Succeeded();
        Allow(manager, "/usr/bin/true");
        Assert.Contains("log in as root, or let the user run", Client(apply).Error, StringComparison.Ordinal);
    }

    private static void SystemctlReloadReportsAnInvalidFile(SystemdMachine host)
    {
        host.Run("sed", "-i", "s/:7376/:wrong/", Settings).Succeeded();
        Assert.NotEqual(0, host.Run("systemctl", "reload", "overlaynetd").Code);
        Wait.Until("the journal has the reason", () => Journal(host).Contains("'127.0.0.1:wrong' is not valid", StringComparison.Ordinal));
        host.Run("curl", "-sf", "127.0.0.1:7376/metrics").Succeeded();

        host.Run("sed", "-i", "s/:wrong/:7377/; $a socket: /run/other.sock", Settings).Succeeded();
        host.Run("systemctl", "reload", "overlaynetd").Succeeded();
        host.Run("curl", "-sf", "127.0.0.1:7377/metrics").Succeeded();
        Wait.Until("the journal names the setting", () => Journal(host).Contains("needs a restart: socket", StringComparison.Ordinal));
    }

    private static string[] Login(SystemdMachine host, int port)
    {
        host.Run("useradd", "--create-home", "deploy").Succeeded();
        Allow(host, "ALL");
        return
        [
            $"Match LocalPort {port}",
            $"ForceCommand nsenter --target {host.Leader} --mount --uts --ipc --net --cgroup --pid --root --wd " +
                "setpriv --reuid deploy --regid deploy --init-groups --reset-env sh -c \"$SSH_ORIGINAL_COMMAND\"",
        ];
    }

    private static void Allow(SystemdMachine host, string command) =>
        File.WriteAllText($"{host.Root}/etc/sudoers.d/deploy", $"deploy ALL=(root) NOPASSWD: {command}\n");

    private static string Journal(SystemdMachine host) => host.Run("journalctl", "--no-pager").Succeeded().Output;

    /// <summary>Changes if the daemon restarts or the node joins again.</summary>
    private static string Identity(SystemdMachine host) =>
        host.Run("sh", "-c", "systemctl show -p MainPID overlaynetd; sha256sum /var/lib/overlaynet/identity/node.pem").Succeeded().Text;
}
