using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Apply;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Sync;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;

namespace OverlayNet.UnitTests.Daemon.Apply;

public sealed class PlanInputReaderTests
{
    private static readonly Endpoint Old = Endpoint("old", NodeA, 11), New = Endpoint("new", NodeA, 11);
    private static readonly LocalRegistry Committed = LocalRegistry.Empty.With(With([Own(NodeA, 2), Old]), []);
    private static readonly NodeFacts Facts = InputOf(Committed.Merged).Node;

    [Fact]
    public void Uncommitted_changes_and_what_follows_from_them_come_from_one_version()
    {
        var changed = Committed.With(() => new LocalChanges([New], [], []) { Predecessors = new[] { Old }.ToLookup(_ => New.Id) });

        var (after, before) = (Read(changed, Facts), Read(Committed, Facts));

        Assert.Equal([New.Id], after.Containers()[Net].Select(endpoint => endpoint.Id));
        Assert.Equal([Net], after.Uncommitted.NetworkIds);
        Assert.Equal([Net], after.Reused.ByNetwork.Keys);
        Assert.Equal([Old.Id], before.Containers()[Net].Select(endpoint => endpoint.Id));
        Assert.Equal((UncommittedNetworks.None, ReusedAddresses.None), (before.Uncommitted, before.Reused));
        Assert.False(after.HasSameFacts(before) || after.HasSameObjects(before));
    }

    [Fact]
    public void An_outdated_endpoint_is_hidden_but_not_its_successor_with_the_same_id()
    {
        var removed = Committed.With(() => LocalChanges.None with { Outdated = [Old] });
        Assert.Empty(Read(removed, Facts).Containers());

        var later = removed.With(With([Own(NodeA, 2), Old with { CreatedAtUnixMs = 1 }]), []);

        Assert.Single(Read(later, Facts).Containers()[Net]);
    }

    [Fact]
    public void The_registry_gives_the_address_of_the_node_and_a_kernel_without_IPv6_hides_that()
    {
        var input = Read(Committed, Facts with { UnderlayAddress = IPAddress.Parse("192.0.2.99"), KernelHasIPv6 = false });

        Assert.Equal(IPAddress.Parse("192.0.2.1"), input.Node.UnderlayAddress);
        Assert.Null(input.Snapshot.Networks[Net].Subnet6);
    }

    private static PlanInput Read(LocalRegistry registry, NodeFacts facts) =>
        new PlanInputReader(() => facts, TimeProvider.System).Read(registry, new HashSet<string>());
}
