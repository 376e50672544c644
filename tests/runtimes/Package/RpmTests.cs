namespace OverlayNet.RuntimeTests.Package;

/// <summary>The rpm's scripts, run by rpm under systemd. The host is Debian, so rpm's database knows none of the dependencies.</summary>
public sealed class RpmTests
{
    private const string Settings = "/etc/overlaynet/overlaynetd.yaml";

    [Fact]
    public void An_upgrade_leaves_a_disabled_or_masked_unit_and_a_removal_names_saved_rulesets()
    {
        using var packages = new PackageBuilder();
        using var machine = new SystemdMachine(suite: "rpm");
        var package = machine.Bring(packages.Rpm(PackageBuilder.HostArchitecture));

        PackageTests.AssertRespectsHost(machine, $"rpm --nodeps --install {package}", $"rpm --nodeps --upgrade --replacepkgs {package}",
            "rpm --erase overlaynet");
    }

    [Fact]
    public void Rpm_installs_upgrades_under_traffic_erases_and_reinstalls()
    {
        using var packages = new PackageBuilder();
        using var machine = new SystemdMachine(suite: "rpm");
        string Run(string script) => machine.Run("sh", "-ec", script).Succeeded().Text;
        string Pid(string unit) => Run($"systemctl show --value --property MainPID {unit}");
        // rpm exits with 0 even if %post or %postun fails.
        void Rpm(string arguments) => Assert.DoesNotContain("failed", Run($"rpm --nodeps {arguments} 2>&1"));
        var first = machine.Bring(packages.Rpm(PackageBuilder.HostArchitecture));
        var second = machine.Bring(packages.Rpm(PackageBuilder.HostArchitecture, release: 2));
        var clean = Run(HostFootprint.Script);

        Assert.Contains("libc.so.6()(64bit) is needed", machine.Run("rpm", "--install", first).Error);
        Rpm($"--install {first}");
        Assert.Equal("", Run("rpm --verify --nodeps overlaynet"));
        Assert.Contains("supportedVersions", Run("echo '{}' | CNI_COMMAND=VERSION /usr/lib/cni/overlaynet"));
        PackageTests.Lay(machine);
        Run($"echo 'vip.balancer: auto' >>{Settings}");
        var (daemon, keeper) = (Pid("overlaynetd"), Pid("overlaynet-keeper"));
        var client = PackageTests.StartClient(machine);

        Rpm($"--upgrade {second}");

        Assert.Equal("active", Run("systemctl is-active overlaynetd"));
        Assert.Equal("enabled\nenabled", Run("systemctl is-enabled overlaynetd overlaynet-keeper"));
        Assert.NotEqual(daemon, Pid("overlaynetd"));
        Assert.Equal(keeper, Pid("overlaynet-keeper"));
        Assert.Equal("vip.balancer: auto", Run($"tail -n 1 {Settings}"));
        var requests = client.Finish();
        Assert.True(requests is { Failed: 0, HeldError: null, Ok: > 0 }, requests.ToString());

        Rpm("--erase overlaynet");
        Assert.Equal("vip.balancer: auto", Run($"tail -n 1 {Settings}.rpmsave"));
        Rpm($"--install {second}");
        Run("overlaynet service inspect web");

        Rpm("--erase overlaynet");
        Run("for name in web1 web2 client; do ip netns del $name; done; rm -r /etc/overlaynet /var/lib/overlaynet /run/overlaynet");
        Assert.Equal(clean, Run(HostFootprint.Script));
    }
}
