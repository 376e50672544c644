using OverlayNet.TestHarness;

namespace OverlayNet.RuntimeTests.Package;

/// <summary>What depends on the unit file, under a real systemd and with only the package's dependencies.</summary>
public sealed class SystemdUnitTests
{
    private const string EtcdLog = "/var/lib/overlaynet/etcd.log";

    [Fact]
    public void Scripts_run_as_their_user_etcd_stops_gracefully_and_the_journal_has_priorities()
    {
        using var packages = new BuiltPackages(false);
        using var cluster = Cluster.Start(1);
        using var machine = SystemdMachine.On(cluster, 2, "bookworm");
        var first = cluster.Nodes[0];
        // The package does not depend on procps.
        machine.Run("rm", "-f", "/bin/kill", "/usr/bin/kill").Succeeded();
        machine.Run("dpkg", "--install", machine.Bring(packages.Older)).Succeeded();
        machine.Run("overlaynet", "join", "--token", first.Cli("token", "show", "--quiet", "manager").Text, first.Address).Succeeded();
        UntilBothVote(machine);

        ScriptRunsAsItsUser(machine);
        var started = StartFromNotifyScript(machine);

        foreach (var action in new[] { "systemctl restart overlaynetd", "systemctl stop overlaynetd && systemctl start overlaynetd",
            "systemctl kill --kill-whom=main --signal=ABRT overlaynetd" })
        {
            var etcd = EtcdPid(machine);
            var stops = Stops(machine);
            machine.Run("sh", "-c", action).Succeeded();
            Wait.Until($"a new etcd runs after '{action}'", () => EtcdPid(machine) is { Length: > 0 } pid && pid != etcd);
            UntilBothVote(machine);
            Assert.True(Stops(machine) > stops, $"{action}: {machine.Run("tail", "-n", "20", EtcdLog)}");
        }
        Assert.Equal(started, machine.Run("pgrep", "-fx", "sleep 4321").Text);
        Assert.DoesNotContain("goroutine ", machine.Run("cat", EtcdLog).Output, StringComparison.Ordinal);
        Assert.DoesNotContain("(etcd) with signal SIGKILL", Journal(machine, "debug"), StringComparison.Ordinal);
        Assert.Equal(2, machine.Run("overlaynetd", "stop-children").Code);

        machine.Run("sh", "-c", "echo 'metrics.listen: 192.0.2.9:7376' >>/etc/overlaynet/overlaynetd.yaml; systemctl restart overlaynetd")
            .Succeeded();
        Wait.Until("the error is in the journal", () => Journal(machine, "err").Contains("cannot listen on 192.0.2.9:7376"));
        Assert.DoesNotContain("ready on", Journal(machine, "warning"), StringComparison.Ordinal);
        Assert.Matches(@"(?m)^20\S+Z info: .*ready on", Journal(machine, "info"));
    }

    private static void ScriptRunsAsItsUser(SystemdMachine machine)
    {
        var script = machine.Root + "/usr/local/bin/check";
        File.WriteAllText(script, "#!/bin/sh\necho $(id -un) $(id -Gn) $USER $HOME $RUNTIME_DIRECTORY $(grep CapEff /proc/self/status) >/tmp/n\n"
            + "mv /tmp/n /tmp/seen\n");
        machine.Run("sh", "-c", "chmod 755 /usr/local/bin/check && useradd --home-dir /srv/checks --groups adm checks").Succeeded();
        machine.Run("overlaynet", "vip", "create", "--address", "192.0.2.100/24", "--vrid", "7", "--interface", "eth0", "--mode", "vrrp",
            "--priority", "node2=100", "--track", "script:/usr/local/bin/check", "--script-user", "checks", "front").Succeeded();
        Wait.Until("the script has run", () => machine.Run("test", "-e", "/tmp/seen").Code == 0, seen: () => Journal(machine, "info"));
        Assert.Equal("checks checks adm checks /srv/checks /run/overlaynet CapEff: 0000000000000000", machine.Run("cat", "/tmp/seen").Text);
        machine.Run("overlaynet", "vip", "rm", "front").Succeeded();
    }

    /// <returns>The pid of a program that a notify script has left running.</returns>
    private static string StartFromNotifyScript(SystemdMachine machine)
    {
        machine.Run("overlaynet", "vip", "create", "--address", "192.0.2.101/24", "--vrid", "8", "--interface", "eth0", "--mode", "vrrp",
            "--priority", "node2=100", "--notify-script", "backup=setsid -f sleep 4321", "starter").Succeeded();
        Wait.Until("the program runs", () => machine.Run("pgrep", "-fx", "sleep 4321").Code == 0, seen: () => Journal(machine, "info"));
        machine.Run("overlaynet", "vip", "rm", "starter").Succeeded();
        return machine.Run("pgrep", "-fx", "sleep 4321").Text;
    }

    private static void UntilBothVote(SystemdMachine machine) => Wait.Until("both managers vote",
        () => machine.Run("overlaynet", "node", "ls", "--managers").Output.Contains("2 of 2"), TimeSpan.FromSeconds(60),
        () => Journal(machine, "info"));

    private static string EtcdPid(SystemdMachine machine) => machine.Run("pgrep", "-x", "etcd").Text;

    // Logged only by an etcd that shuts down in order: it closes its streams to the other members.
    private static int Stops(SystemdMachine machine) =>
        machine.Run("cat", EtcdLog).Lines.Count(line => line.Contains("stopped TCP streaming connection", StringComparison.Ordinal)
            || line.Contains("closed TCP streaming connection", StringComparison.Ordinal));

    private static string Journal(SystemdMachine machine, string priority) =>
        machine.Run("journalctl", "-u", "overlaynetd", "-p", priority, "-o", "cat", "--no-pager").Output;
}
