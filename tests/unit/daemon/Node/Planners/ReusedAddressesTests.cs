using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Planners;

public sealed class ReusedAddressesTests
{
    [Theory]
    [InlineData(null, true)]
    [InlineData("blue", true)]
    [InlineData("red", false)]
    public void An_address_is_blocked_unless_Docker_says_that_its_previous_container_has_it(string? container, bool isBlocked) =>
        Assert.Equal(isBlocked, Reused(Docker("new", container, 2, 2), Docker("old", "red", 2, 2)).ByNetwork.Count > 0);

    [Fact]
    public void A_container_with_its_own_IPv4_address_is_blocked_only_at_the_IPv6_address_of_another()
    {
        var block = Reused(Docker("new", "red", 2, 3), Docker("a", "red", 2, 2), Docker("b", "blue", 3, 3))
            .ByNetwork["net"];

        Assert.Equal(IPAddress.Parse("fd00::3"), Assert.Single(block.Addresses));
        Assert.Empty(block.Macs);
    }

    [Theory]
    [InlineData("db", false)]
    [InlineData("web", true)]
    public void Other_runtimes_identify_a_container_by_its_name(string name, bool isBlocked)
    {
        var old = Docker("old", null, 2, 2) with { Labels = new Dictionary<string, string>(), RestartName = "db" };

        Assert.Equal(isBlocked, Reused(old with { Id = "new", RestartName = name }, old) != ReusedAddresses.None);
    }

    private static Endpoint Docker(string id, string? container, int host4, int host6)
    {
        var labels = new Dictionary<string, string> { [RuntimeLabels.DockerEndpoint] = id };
        if (container is not null)
            labels[RuntimeLabels.DockerContainer] = container;
        return new Endpoint
        {
            Id = id,
            Name = id,
            NodeId = "node",
            NetworkId = "net",
            Address4 = IPAddress.Parse($"10.0.0.{host4}"),
            Address6 = IPAddress.Parse($"fd00::{host6}"),
            Mac = $"02:00:00:00:00:0{host4}",
            Labels = labels,
        };
    }

    private static ReusedAddresses Reused(Endpoint created, params Endpoint[] predecessors) =>
        ReusedAddresses.Of([created], predecessors.ToLookup(_ => created.Id));
}
