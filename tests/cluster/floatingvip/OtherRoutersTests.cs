using System.Net;
using OverlayNet.ClusterTests.Vrrp;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Failover;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>
/// The newest keepalived and FRR's vrrpd as partners on one link: one owner, hand-over both ways, no objection on either side.
/// Optional: it fetches a Debian testing (<c>tools/test soak OtherRouters</c>), which takes debootstrap and a mirror.
/// </summary>
[Trait("Category", "Soak")]
public sealed class OtherRoutersTests(ITestOutputHelper output)
{
    public enum Router
    {
        Keepalived,
        Frr,
    }

    [Theory]
    [InlineData(Router.Keepalived, VrrpVersion.V2, false)]
    [InlineData(Router.Keepalived, VrrpVersion.V2, false, "1111")]
    [InlineData(Router.Keepalived, VrrpVersion.V3, false)]
    [InlineData(Router.Keepalived, VrrpVersion.V3, true)]
    [InlineData(Router.Frr, VrrpVersion.V2, false)]
    [InlineData(Router.Frr, VrrpVersion.V3, false)]
    [InlineData(Router.Frr, VrrpVersion.V3, true)]
    public void The_address_has_one_owner_and_moves_both_ways(Router router, VrrpVersion version, bool ip6, string? password = null)
    {
        var wire = new KeepalivedInteropTests.Wire(version, ip6, Unicast: false, password);
        using var lan = new VrrpLan(3);
        using var judge = new UnderlayJudge(lan.Switch.Name, lan[3].Namespace.Name, IPAddress.Parse("10.77.0.101"),
            IPAddress.Parse("10.77.0.3"),
            IPAddress.Parse("2001:db8:77::100"), IPAddress.Parse("2001:db8:77::3"), echo: false);
        void AwaitOwner(string what, string port) => lan.Await(
            what, () => judge.Since(UnderlayJudge.Now - 0.5) is { Count: > 10 } seen && seen.All(sighting => sighting.Port == port), 30);

        lan[1].Start(wire.Ours(150, peer: 2));
        AwaitOwner("we own the address", "p1");
        IReadOnlyList<string> log = [];
        foreach (var priority in new byte[] { 100, 200 })
        {
            using var other = Start(router, lan[2], wire, priority);
            if (priority > 150)
            {
                AwaitOwner("the other router has preempted us", "p2");
            }
            else
            {
                lan.Await("it hears us and we have the address still",
                    () => judge.Owner() == "p1" && other.Log.Any(line => line.Contains("backup", StringComparison.OrdinalIgnoreCase)));
                lan[1].Stop();
                AwaitOwner("it has taken over after our priority 0", "p2");
                lan[1].Start(wire.Ours(150, peer: 2));
                AwaitOwner("we have preempted it", "p1");
            }
            log = [.. log, .. other.Log];
        }
        AwaitOwner("we have taken over after its priority 0", "p1");
        output.WriteLine(string.Join('\n', log));
        // FRR looks for its own link-local address before its link is up, and again when it is.
        Assert.DoesNotContain(log.Where(line => !line.Contains("Failed to find address to bind on vrrp-", StringComparison.Ordinal)),
            Keepalived.Objects);
        Assert.Empty(lan[1].Said.OfType<VrrpOutput.Alarm>());
    }

    private static Running Start(Router router, VrrpHost host, KeepalivedInteropTests.Wire wire, byte priority)
    {
        if (router == Router.Frr)
        {
            var frr = new FrrRouter(host, OtherRoot.Testing, wire.Ours(priority, peer: 1));
            return new Running(() => frr.Log, frr.Dispose);
        }
        var keepalived = new Keepalived(host.Namespace.Path, wire.Configuration(priority, self: 2, peer: 1), OtherRoot.Testing);
        return new Running(() => keepalived.Log, keepalived.Dispose);
    }

    private sealed class Running(Func<IReadOnlyList<string>> log, Action stop) : IDisposable
    {
        public IReadOnlyList<string> Log => log();

        public void Dispose() => stop();
    }
}
