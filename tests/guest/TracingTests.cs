using OverlayNet.GuestTests.Framework;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Kernel.Tracing;
using OverlayNet.TestHarness;

namespace OverlayNet.GuestTests;

/// <summary>The evidence that <c>doctor</c> collects, on Debian's kernel, whose verifier and types may be older than the host's.</summary>
[Collection(GuestKernel.Stock)]
[Trait(GuestKernel.Needs, GuestKernel.Stock)]
public sealed class TracingTests
{
    private const byte Udp = 17;

    [Fact]
    public void The_kernel_names_the_rule_and_the_reason_of_a_drop()
    {
        using var host = new TestNamespace();
        host.Run("nft", "add table inet site { chain guard { type filter hook input priority 0; udp dport 7000 drop; }; }");
        using var netns = host.Open();
        PacketPattern[] patterns = [new(Udp, PacketPattern.Field16(2, 7000)), new(Udp, PacketPattern.Field16(2, 7001))];
        using var drops = new DropMonitor(patterns);
        using var tracer = new NfTracer(netns, patterns, TimeProvider.System.GetUtcNow());

        host.Run("bash", "-c", "echo >/dev/udp/127.0.0.1/7000; echo >/dev/udp/::1/7001; echo >/dev/udp/127.0.0.1/7002");

        var steps = tracer.Finish();
        var dropped = Assert.Single(steps[0], step => step.Event.Verdict == NfVerdictCode.Drop);
        Assert.Equal(("site", "guard", "input"), (dropped.Event.Table.Name, dropped.Event.Chain, dropped.Hook));
        Assert.Contains(steps[1], step => step is { Hook: "input", EndsHook: true });
        Assert.Equal([(0, "NETFILTER_DROP"), (1, "NO_SOCKET")], drops.Read().Select(drop => (drop.Pattern, drop.Reason)));
    }
}
