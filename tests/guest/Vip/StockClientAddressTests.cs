using System.Net.Sockets;
using OverlayNet.GuestTests.Framework;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Balancing;

namespace OverlayNet.GuestTests.Vip;

/// <summary>Return path and resets on Debian's kernel. Emulated daemons take minutes, and time out on one processor.</summary>
[GuestOptions("--cpus 2")]
[Trait(GuestKernel.Needs, GuestKernel.Stock)]
[Trait("Category", "Soak")]
public sealed class StockClientAddressTests
{
    private static readonly TimeSpan Timeout = TimeSpan.FromMinutes(3);

    [Fact]
    public void Debians_kernel_agrees_with_the_model_through_restarts_and_failovers() =>
        ModelProgram.Replay(TimeSpan.FromMinutes(30), "client-address", "--settle", "180").Succeeded();

    [Fact]
    public void Debians_kernel_keeps_the_clients_address_and_resets_connections_at_a_move()
    {
        using var lab = new ServiceCluster();
        var outside = lab.Cluster.Outside;
        lab.Do("service create --network app --keep-client-address --port 8080:80 --port 8080:80/udp web");
        lab.Do("vip create --address 192.0.2.100/24 --interface eth0 --vrid 65 --priority node1=150 --priority node2=100 " +
            "--service web --port 80 front");
        lab.Backend("web1", lab.Two, "web");
        (string To, string Client)[] routes =
            [("192.0.2.1:8080", ServiceCluster.OutsideAddress), ("[2001:db8:2::1]:8080", "2001:db8:2::fe")];
        foreach (var to in routes.Select(route => route.To).Append("192.0.2.100:80"))
            Wait.Until($"{to} answers", () => lab.Ask(outside, to)[0] == "web1", Timeout);

        Assert.All(routes, route =>
            Assert.Equal((route.Client, route.Client), (lab.Ask(outside, route.To)[1], lab.Ask(outside, route.To, udp: true)[1])));

        var waiting = lab.Open(outside, "192.0.2.100:80");
        Assert.Equal(ServiceCluster.OutsideAddress, ServiceCluster.Ask(waiting)[1]);
        lab.Do("vip move front node2");
        Assert.Equal(SocketError.ConnectionReset, Assert.Throws<SocketException>(() => waiting.Receive(new byte[1])).SocketErrorCode);
    }
}
