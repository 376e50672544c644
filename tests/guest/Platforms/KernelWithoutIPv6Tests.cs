using OverlayNet.GuestTests.Framework;
using OverlayNet.TestHarness;

namespace OverlayNet.GuestTests.Platforms;

[GuestOptions("--append ipv6.disable=1")]
[Trait(GuestKernel.Needs, GuestKernel.Speed)]
public sealed class KernelWithoutIPv6Tests
{
    [Fact]
    public void IPv4_works_on_a_dual_stack_network_with_every_balancer_and_with_encryption()
    {
        Assert.False(Directory.Exists("/proc/sys/net/ipv6"));
        using var cluster = Cluster.Start(2);
        var manager = cluster.Nodes[0];
        using var job = new HostJob(cluster);
        manager.Cli("vip", "create", "--address", "192.0.2.100/24", "--vrid", "52", "--interface", "eth0", "front");
        manager.Cli("network", "create", "--subnet6", "fd00:66::/64", "six");
        manager.Cli("service", "create", "--network", "six", "--port", "8066:80", "six");

        foreach (var balancer in new[] { "ipvs", "nft", "ebpf" })
        {
            manager.Cli("service", "update", "--balancer", balancer, "web");
            job.AssertIPv4Works();
        }
        EchoConnection.Open(cluster.Outside, "192.0.2.100", 8081).Dispose();
        job.AssertHealthy();

        manager.Cli("network", "update", "--encrypted", "app");
        manager.Cli("tunnel", "rotate", "--all");
        cluster.Nodes[1].Kill();
        cluster.Nodes[1].Start();
        job.AssertIPv4Works();
        job.AssertHealthy();
        manager.Cli("trace", "web1", "web:80");

        manager.Cli("vip", "create", "--address", "192.0.2.101/24", "--address", "2001:db8:2::101/64", "--vrid", "53", "--interface",
            "eth0", "both");
        Wait.Until("the floating VIP names the cause", () => manager.Cli("vip", "explain", "both").Output.Contains("IPv6 is disabled"),
            seen: () => manager.Cli("vip", "explain", "both").Output + manager.Cli("status").Output);

        var refused = manager.TryCli("attach", "--network", "six", "--netns", job.Backends[0].NetnsPath);
        Assert.Equal(2, refused.Code);
        Assert.Contains("IPv6 is disabled in the kernel", refused.Error);
        Assert.Equal("", cluster.Nodes[1].Cli("leave").Error);
    }
}

/// <summary>IPv6 is there, but turned off in every new namespace.</summary>
[GuestOptions("--append ipv6.disable_ipv6=1")]
[Trait(GuestKernel.Needs, GuestKernel.Speed)]
public sealed class IPv6OffByDefaultTests
{
    [Fact]
    public void Both_families_work_between_containers()
    {
        Assert.Equal("1\n", File.ReadAllText("/proc/sys/net/ipv6/conf/default/disable_ipv6"));
        using var cluster = Cluster.Start(2);
        using var job = new HostJob(cluster, "--encrypted");

        job.AssertIPv4Works();
        job.AssertIPv6WorksBetweenContainers();
        job.AssertHealthy();
    }
}
