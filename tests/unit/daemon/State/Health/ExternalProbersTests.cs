using OverlayNet.Contracts;
using OverlayNet.Daemon.Health;
using OverlayNet.Daemon.Registry;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Health;

/// <summary>Several nodes check a backend outside, and most of them decide.</summary>
public sealed class ExternalProbersTests
{
    private static readonly CheckStanding Passes = new() { EndpointId = "x", Passing = true, InARow = 3 };
    private static readonly CheckStanding Fails = new()
    {
        EndpointId = "x",
        Passing = false,
        Outcome = CheckOutcome.NoAnswer,
        InARow = 4,
        Reason = "no answer",
    };

    [Fact]
    public void Most_of_those_that_are_heard_decide()
    {
        Assert.Null(ExternalProbers.Agree([]));
        Assert.Null(ExternalProbers.Agree([null, null, Fails]));
        Assert.False(ExternalProbers.Agree([Passes, Fails, Fails])!.Passing);
        Assert.True(ExternalProbers.Agree([Passes, Passes, Fails])!.Passing);
        // One that cannot reach it while another can is not its death.
        Assert.True(ExternalProbers.Agree([Passes, Fails])!.Passing);
        Assert.False(ExternalProbers.Agree([Fails])!.Passing);
        Assert.Equal("no answer, reported by 2 of 3 nodes", ExternalProbers.Agree([Fails, null, Fails])!.Reason);
    }

    [Fact]
    public async Task Three_nodes_check_each_from_the_host_itself()
    {
        await using var fixture = await RegistryFixture.StartAsync(nodes: 5);
        await fixture.NetworkAsync(subnet: "10.1.0.0/16");
        await fixture.Registry.Services.CreateAsync(
            new ServiceCreateRequest { Name = "db", Network = "net", Backends = ["192.0.2.31:5432"], Health = ["tcp"] });

        var plans = Enumerable.Range(1, 5).SelectMany(
            node => CheckPlan.Of(fixture.Registry.Current, RegistryFixture.Node(node).Id, []).Values).ToList();
        Assert.Equal(3, plans.Count);
        Assert.All(plans, plan => Assert.Equal(("", 5432, "192.0.2.31"), (plan.Netns, plan.Port, plan.Address.ToString())));
    }
}
