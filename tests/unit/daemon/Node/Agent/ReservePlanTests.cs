using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Agent;

public sealed class ReservePlanTests
{
    private static readonly IPAddress Address = IPAddress.Parse("10.5.0.7");

    [Fact]
    public void Networks_with_the_same_addresses_are_planned_separately()
    {
        string[] ids = ["claimed", "released", "running", "unused"];
        var node = new Node { Id = "own", Name = "own", Dc = "dc1", Address = IPAddress.Loopback, Features = [Reserves.Feature] };
        var committed = Snapshot.From(new RegistrySnapshot
        {
            ClusterId = "cluster",
            ClusterDomain = "overlay.internal",
            Nodes = [node],
            Networks = [.. ids.Append("foreign").Select(NetworkNamed)],
            Reservations = [.. ids.Select(id => Reserved(id, node.Id)), Reserved("foreign", "other")],
        });
        var current = committed.With(
            [new Endpoint { Id = "db", Name = "db", NodeId = node.Id, NetworkId = "running", Mac = "", Address4 = Address }]);
        var inputs = new ReserveInputs(committed, current, node, new ReserveRecord
        {
            Claims = [new("claimed", "web", Address) { StoppedAtUnixMs = 1 }, new("removed", "web", Address)],
            Released = [new("released", "released", Address, 0, 0)],
        });

        Assert.Equal(ids, inputs.Networks.Select(network => network.Id));
        Assert.Equal("unused", Assert.Single(inputs.Networks.SelectMany(network => new ReservePlan(inputs, network).Excess)).NetworkId);
    }

    private static Network NetworkNamed(string id) =>
        new() { Id = id, Name = id, GatewayMac = "", Subnet4 = IPNetwork.Parse("10.5.0.0/24") };

    private static Reservation Reserved(string networkId, string nodeId) =>
        new() { Id = networkId, NodeId = nodeId, NetworkId = networkId, Address = Address };
}
