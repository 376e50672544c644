using System.Text.Json.Nodes;
using OverlayNet.TestHarness;

namespace OverlayNet.RuntimeTests.Package;

/// <summary>The package from a bare Debian to a purge: installed, killed, upgraded and downgraded under traffic.</summary>
public sealed class PackageTests
{
    [Fact]
    public void A_host_lives_through_install_kill_upgrade_downgrade_and_purge() => LiveThrough(buildNewer: false);

    /// <summary>The same, the next version being built as one.</summary>
    [Fact]
    [Trait("Category", "Soak")]
    public void A_host_lives_through_the_upgrade_to_a_version_built_anew() => LiveThrough(buildNewer: true);

    [Fact]
    public void An_upgrade_leaves_a_disabled_or_masked_unit_and_a_removal_names_saved_rulesets()
    {
        using var packages = new BuiltPackages(buildNewer: false);
        using var machine = new SystemdMachine();
        var install = $"dpkg --install {machine.Bring(packages.Older)}";

        AssertRespectsHost(machine, install, upgrade: install, "dpkg --remove overlaynet");
    }

    /// <summary>What the scripts of both packages do with the administrator's units and files. The arguments are shell commands.</summary>
    internal static void AssertRespectsHost(SystemdMachine machine, string install, string upgrade, string remove)
    {
        string Run(string script) => machine.Run(TimeSpan.FromMinutes(3), "sh", "-ec", $"exec 2>&1; {script}").Succeeded().Text;
        string State(string unit = "overlaynetd") => Run($"echo $(systemctl is-enabled {unit}) $(systemctl is-active {unit})");
        Run(install);
        Assert.Equal(["enabled active", "enabled active"], [State(), State("overlaynet-keeper")]);
        Run("overlaynet init; overlaynet network create app; overlaynet run --network app -- true");
        Run("nft list ruleset >/etc/nftables.conf; echo 'table inet filter {}' >/etc/other.nft; mkdir -p /etc/iptables");
        Run("""echo '-A FORWARD -i oe1a2b3c+ -m comment --comment "overlaynet-1a2b3c out" -j ACCEPT' >/etc/iptables/rules.v4""");

        var before = MainPid(machine);
        Run($"systemctl disable overlaynetd; {upgrade}");
        Assert.Equal("disabled active", State());
        Assert.NotEqual(before, MainPid(machine));
        Run($"systemctl disable --now overlaynetd overlaynet-keeper; {upgrade}");
        Assert.Equal(["disabled inactive", "disabled inactive"], [State(), State("overlaynet-keeper")]);
        Assert.DoesNotContain("failed", Run($"systemctl mask overlaynetd; {upgrade}"), StringComparison.OrdinalIgnoreCase);
        Assert.Equal("masked inactive", State());

        var named = Run($"systemctl unmask overlaynetd; {remove}").Split("the saved ruleset ").Skip(1).Select(text => text.Split(' ')[0]);
        Assert.Equal(["/etc/iptables/rules.v4", "/etc/nftables.conf"], named);
        Run(install);
        Assert.Equal("enabled active", State());
    }

    private static void LiveThrough(bool buildNewer)
    {
        using var packages = new BuiltPackages(buildNewer);
        using var machine = new SystemdMachine();
        var before = Everything(machine);

        machine.Run("dpkg", "--install", machine.Bring(packages.Older)).Succeeded();
        Assert.Equal("active", machine.Run("systemctl", "is-active", "overlaynetd").Text);
        Assert.Equal("", machine.Run("sh", "-c", "systemd-analyze verify /lib/systemd/system/overlaynet*.service 2>&1").Text);
        Assert.DoesNotContain("/proc", MountsOfItsOwn(machine), StringComparison.Ordinal);

        var keys = machine.Run("sh", "-c", "overlaynetd --help | sed -n 's/^  --[^ ]*  *\\([a-z]*[.A-Za-z]*\\): .*/\\1/p'").Lines;
        var documented = machine.Run("cat", "/etc/overlaynet/overlaynetd.yaml").Lines;
        Assert.True(keys.Count > 15);
        Assert.All(keys, key => Assert.Contains(documented, line => line.StartsWith($"#{key}:", StringComparison.Ordinal)));

        // The Swarm plugin needs no further package: its programs run in its own root.
        machine.Run("sh", "-c", "chroot $(overlaynet-docker-plugin)/rootfs /bin/sh -c '/bin/ln -s a /run/b && /bin/sleep 0'").Succeeded();

        Lay(machine);
        var links = Links(machine);
        var client = StartClient(machine);

        var pid = MainPid(machine);
        machine.Run("kill", "-KILL", pid).Succeeded();
        Wait.Until("the service is back", () => MainPid(machine) is var now && now != pid && now != "0" && Answers(machine));
        Assert.Equal(links, Links(machine));

        Install(machine, packages.Newer, BuiltPackages.NewerVersion, buildNewer ? BuiltPackages.NewerVersion : packages.OlderVersion);
        Install(machine, packages.Older, packages.OlderVersion, packages.OlderVersion);

        var fared = client.Finish();
        Assert.True(fared is { Failed: 0, HeldError: null, Ok: > 20 }, fared.ToString());
        Assert.Equal(2, fared.Backends.Count);
        Assert.Equal(links, Links(machine));
        var watchdog = machine.Run("systemctl", "show", "overlaynetd", "--property=WatchdogUSec,NRestarts,Result").Text;
        Assert.Contains("Result=success", watchdog, StringComparison.Ordinal);

        foreach (var name in new[] { "web1", "web2", "client" })
            machine.Run("ip", "netns", "del", name);
        machine.Run("dpkg", "--purge", "overlaynet").Succeeded();
        Assert.Equal(before, Everything(machine));
    }

    /// <summary>Installs over what is there, and waits for the daemon that came with it.</summary>
    private static void Install(SystemdMachine machine, string package, string version, string says)
    {
        var before = MainPid(machine);
        machine.Run("dpkg", "--install", machine.Bring(package)).Succeeded();
        Assert.Equal(version, machine.Run("dpkg-query", "--show", "--showformat=${Version}", "overlaynet").Text);
        Wait.Until($"version {version} runs",
            () => MainPid(machine) != before && Answers(machine) && (string)Status(machine)["version"]! == says);
    }

    /// <summary>A cluster of this host alone, a service with two backends, a client.</summary>
    internal static void Lay(SystemdMachine machine)
    {
        machine.Run("overlaynet", "init", "--address", SystemdMachine.Address).Succeeded();
        machine.Run("overlaynet", "network", "create", "--subnet", "10.10.0.0/24", "--subnet6", "fd00:10::/64", "app").Succeeded();
        machine.Run("overlaynet", "service", "create", "--network", "app", "--port", "80", "web").Succeeded();
        var server = machine.Bring(Tree.Library("echo_server.py"));
        foreach (var name in new[] { "web1", "web2", "client" })
        {
            machine.Run("sh", "-c", $"ip netns add {name} && ip -n {name} link set lo up").Succeeded();
            string[] service = name == "client" ? [] : ["--service", "web"];
            var attached = JsonNode.Parse(
                machine.Run("overlaynet", ["attach", "--json", "--network", "app", "--netns", name, "--resolv-conf", .. service])
                    .Succeeded().Output)!;
            if (name != "client")
            {
                var address = (string)attached["endpoint"]!["address4"]!;
                machine.Start("ip", "netns", "exec", name, "python3", server, name, "80", address,
                    (string)attached["endpoint"]!["address6"]!);
                Wait.Until($"{name} answers",
                    () => machine.Run("ip", "netns", "exec", name, "curl", "-s", "-m", "2", $"http://{address}/").Code == 0);
            }
        }
    }

    internal static SteadyClient StartClient(SystemdMachine machine) => new(
        machine.Start("ip", "netns", "exec", "client", "python3", machine.Bring(Tree.Library("steady_client.py")), "http://web/")
            .Says("running"));

    private static string Links(SystemdMachine machine) =>
        string.Join('\n', new[] { "web1", "web2", "client" }.Select(
            name => machine.Run("ip", "-n", name, "-o", "link", "show", "eth0").Succeeded().Text));

    private static string MainPid(SystemdMachine machine) =>
        machine.Run("systemctl", "show", "--value", "--property=MainPID", "overlaynetd").Text;

    private static bool Answers(SystemdMachine machine) =>
        machine.Run("overlaynet", "status", "--probe", "healthz").Code == 0
        && machine.Run("systemctl", "is-active", "overlaynetd").Text == "active";

    private static JsonNode Status(SystemdMachine machine) => JsonNode.Parse(machine.Run("overlaynet", "status", "--json").Output)!;

    /// <summary>Whether the daemon's mount namespace is another than pid 1's: empty when it is the same.</summary>
    private static string MountsOfItsOwn(SystemdMachine machine) =>
        machine.Run("sh", "-c", "pid=$(systemctl show --value --property=MainPID overlaynetd); [ \"$(readlink /proc/1/ns/mnt)\" = " +
            "\"$(readlink /proc/$pid/ns/mnt)\" ] || echo /proc/$pid/ns/mnt").Text;

    private static string Everything(SystemdMachine machine) => machine.Run("sh", "-c", HostFootprint.Script).Succeeded().Output;
}
