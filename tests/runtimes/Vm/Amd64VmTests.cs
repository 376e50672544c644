using System.Text.RegularExpressions;
using OverlayNet.RuntimeTests.Package;
using OverlayNet.TestHarness;

namespace OverlayNet.RuntimeTests.Vm;

/// <summary>The amd64 package on Debian's own kernel, under systemd.</summary>
[Trait("Category", "Soak")]
public sealed class Amd64VmTests
{
    private const string NoIPv6 = "ipv6.disable=1", MainPid = "systemctl show --value --property MainPID overlaynetd";

    [Fact]
    public void A_host_is_upgraded_from_a08996e_rebooted_cut_from_power_booted_without_IPv6_and_purged()
    {
        var released = Commands.Run(TimeSpan.FromHours(1), Tree.Library("released-package"), "a08996e").Succeeded().Text;
        using var packages = new PackageBuilder();
        using var cluster = new VmCluster("amd64");
        var vm = cluster.Vm;
        vm.Boot();
        var clean = vm.Run(HostFootprint.Script);
        vm.Install(released);
        cluster.Init();
        vm.Until("ip netns exec client curl -fsS -m 30 http://web/");

        var pid = vm.Run(MainPid);
        vm.Install(packages.Deb("amd64"));
        Assert.NotEqual(pid, vm.Run(MainPid));
        cluster.AddWorkload();
        cluster.CheckWorkload("upgraded");
        cluster.Check("upgraded",
            () => Assert.StartsWith("nft1", vm.Run("ip netns exec client curl -6fsS -m 30 http://by-nft/")),
            () => AssertServiceManagement(cluster));

        vm.Reboot();
        cluster.StartContainers();
        cluster.CheckWorkload("rebooted");

        vm.Run("overlaynet network create --subnet 10.30.0.0/24 acknowledged");
        vm.CutPower();
        vm.Boot();
        vm.Run("overlaynet network inspect acknowledged");
        cluster.StartContainers();
        cluster.CheckWorkload("after the power cut");

        vm.Reboot(NoIPv6);
        vm.Run("test ! -e /proc/sys/net/ipv6");
        cluster.StartContainers();
        cluster.CheckWorkload(NoIPv6);

        cluster.Check("purged", () => AssertPurge(cluster, clean));
        cluster.AssertChecksPassed();
    }

    [Fact]
    public void A_host_that_never_had_IPv6_runs_everything_over_IPv4()
    {
        using var packages = new PackageBuilder();
        using var cluster = new VmCluster("amd64");
        cluster.Vm.Boot(NoIPv6);
        var clean = cluster.Vm.Run(HostFootprint.Script);
        cluster.Vm.Install(packages.Deb("amd64"));
        cluster.Init();
        cluster.AddWorkload();

        cluster.CheckWorkload(NoIPv6);
        cluster.Check(NoIPv6, () => AssertServiceManagement(cluster));
        cluster.Check("purged", () => AssertPurge(cluster, clean));
        cluster.AssertChecksPassed();
    }

    /// <summary>A restart of systemd-networkd and a reload of the daemon lose no packet.</summary>
    private static void AssertServiceManagement(VmCluster cluster)
    {
        var pid = cluster.Vm.Run(MainPid);
        // Otherwise networkd 252 deletes and adds the host's own static address, which interrupts the underlay itself.
        cluster.Vm.Run("""
            mkdir -p /run/systemd/network/10-eth0.network.d
            printf '[Network]\nKeepConfiguration=yes\n' >/run/systemd/network/10-eth0.network.d/keep.conf
            """);
        cluster.Vm.Run($$"""
            replies() { grep -c 'bytes from' /run/ping-$1 || true; }
            await_replies() {
                for from in host container; do
                    wanted=$(($(replies $from) + 30))
                    until [ $(replies $from) -ge $wanted ]; do sleep 1; done
                done
            }
            touch /run/ping-{host,container}
            trap 'kill $(jobs -p)' EXIT
            ping -n -i 0.1 {{cluster.Remote.Address}} &>/run/ping-host &
            ip netns exec client ping -n -i 0.1 {{cluster.Remote.Address}} &>/run/ping-container &
            await_replies
            systemctl restart systemd-networkd
            /lib/systemd/systemd-networkd-wait-online
            systemctl reload overlaynetd
            await_replies
            """);
        Assert.All(["host", "container"], from =>
        {
            var answered = Regex.Matches(cluster.Vm.Run($"cat /run/ping-{from}"), @"bytes from .* icmp_seq=(\d+) ")
                .Select(reply => int.Parse(reply.Groups[1].Value)).ToList();
            Assert.Empty(Enumerable.Range(1, answered.Max()).Except(answered));
        });
        Assert.Equal(pid, cluster.Vm.Run(MainPid));
        cluster.Vm.Until("the floating VIP answers", () => cluster.FromOutside(VmCluster.FloatingVip));
    }

    private static void AssertPurge(VmCluster cluster, string clean)
    {
        cluster.Vm.Run("dpkg --purge overlaynet; systemctl stop web1; ip netns del web1; ip netns del client");
        var purged = cluster.Vm.Run(HostFootprint.Script);
        Assert.True(purged == clean, $"before the installation:\n{clean}\nafter the purge:\n{purged}");
    }
}
