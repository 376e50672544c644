using OverlayNet.Contracts;
using OverlayNet.Daemon.Hosting;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Hosting;

/// <summary>What speaks against a node's leaving is said before anything is changed. Node 1 is the manager.</summary>
public sealed class DepartureTests
{
    [Fact]
    public async Task A_worker_may_go_with_all_that_is_attached()
    {
        await using var f = await RegistryFixture.StartAsync();
        await f.NetworkAsync();
        await f.EndpointAsync("c1", node: 2);
        Departure.Check(f.Registry.Current, Member(2));
        Assert.False(Departure.IsOnlyManager(f.Registry.Current, Member(2)));
    }

    [Fact]
    public async Task The_only_manager_stays_while_others_depend_on_it()
    {
        await using var f = await RegistryFixture.StartAsync();
        var refusal = Assert.Throws<RegistryException>(() => Departure.Check(f.Registry.Current, Member(1)));
        Assert.Equal("last-manager", refusal.Error.Code);
        Assert.Contains("n2", refusal.Message);
        await f.Registry.Nodes.SetRoleAsync("n2", NodeRole.Manager);
        Departure.Check(f.Registry.Current, Member(1));
        Assert.False(Departure.IsOnlyManager(f.Registry.Current, Member(1)));
    }

    [Fact]
    public async Task The_last_node_may_go()
    {
        await using var f = await RegistryFixture.StartAsync(nodes: 1);
        Departure.Check(f.Registry.Current, Member(1));
        Assert.True(Departure.IsOnlyManager(f.Registry.Current, Member(1)));
    }

    /// <summary>What the registry says counts, and not the certificate of before.</summary>
    [Fact]
    public async Task A_demoted_manager_goes_as_a_worker()
    {
        await using var f = await RegistryFixture.StartAsync(nodes: 3);
        await f.Registry.Nodes.SetRoleAsync("n2", NodeRole.Manager);
        await f.Registry.Nodes.SetRoleAsync("n1", NodeRole.Worker);
        Departure.Check(f.Registry.Current, Member(1));
        Assert.False(Departure.IsOnlyManager(f.Registry.Current, Member(1)));
    }

    private static Membership Member(int number)
    {
        var node = RegistryFixture.Node(number);
        return new Membership
        {
            NodeId = node.Id,
            NodeName = node.Name,
            Role = node.Role,
            Address = node.Address,
            ClusterId = "c",
            ClusterDomain = "overlay.internal",
            Dc = node.Dc,
        };
    }
}
