using System.Net;
using OverlayNet.GuestTests.Framework;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Balancing;
using OverlayNet.Vip.Balancers.Ipvs;
using OverlayNet.Vip.Balancers.Nft;

namespace OverlayNet.GuestTests.Vip;

/// <summary>The one suite for all writers.</summary>
[Trait(GuestKernel.Needs, GuestKernel.Speed)]
public sealed class IpvsConformanceTests() : BalancerConformance(new IpvsBalancer(TimeProvider.System))
{
    /// <summary>
    /// If a client's template expires while IPVS still tracks one of its connections, the kernel renews it for 60 s (ip_vs_conn_expire).
    /// Closed connections are tracked for a fixed 10 s or more, but the timeout of established ones can be set. So these stay open and
    /// time out before the template does.
    /// </summary>
    public override void Affinity_binds_a_client_to_a_server_until_the_time_is_over_or_the_server_goes(bool v6)
    {
        var (client, servers) = Start(3, v6);
        var service = Net.Service(servers, TcpPort()) with { AffinitySeconds = 4 };
        Apply(service);
        var bound = Assert.Single(VipTraffic.Spread(client.Namespace, Vip(v6), 80, 21)).Key;
        Apply(service with { RealServers = [.. servers.Where(server => server.Name != bound).Select(server => server.AsServer(8))] });
        var open = Enumerable.Range(0, 21).Select(_ => Connect()).ToList();
        var other = Assert.Single(servers, server => open.Exists(connection => connection.Server == server.Name));
        Assert.NotEqual(bound, other.Name);

        // A connection takes the new timeout with its next packet.
        Net.Network.Run("ipvsadm", "--set", "1", "0", "0");
        open.ForEach(connection => connection.Socket.Send("ping"u8));
        var destination = $" {new IPEndPoint(other.Address(v6), 80)}";
        string Entries() => Net.Network.Run("ipvsadm", "-Lnc");
        Wait.Until("the template has expired", () => !Entries().Contains(destination, StringComparison.Ordinal), TimeSpan.FromSeconds(90),
            Entries);
        Net.Network.Run("ipvsadm", "--set", "60", "0", "0");
        Assert.NotEqual(other.Name, Connect().Server);

        TestConnection Connect() => Own(VipTraffic.Connect(client.Namespace, Vip(v6), 80));
    }

    /// <summary>The kernel adds the local route of an IPv6 address asynchronously; one round seldom shows the race.</summary>
    [Fact]
    public void The_routes_of_new_IPv6_addresses_are_final_after_one_apply()
    {
        var (_, servers) = Start(1, v6: true);
        for (var round = 0; round < 50; round++)
        {
            var service = Net.Service(servers, TcpPort()) with { Addresses = [Net.V6(1000 + round), Net.V6(2000 + round)] };
            Apply(service);
            Assert.Empty(Apply(service).Changes);
        }
    }
}

/// <summary>The suite of <c>cluster/vip/NftConformanceTests</c> on a second kernel.</summary>
[Trait("Category", "Soak")]
[Trait(GuestKernel.Needs, GuestKernel.Speed)]
public sealed class NftConformanceTests() : BalancerConformance(new NftBalancer());
