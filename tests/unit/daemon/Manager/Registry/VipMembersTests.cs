using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Registry;

/// <summary>From the registry to each node's plan: members, their interfaces and source addresses, and conversions.</summary>
public sealed class VipMembersTests : IAsyncLifetime
{
    private static readonly VipCreateRequest Plain = new()
    {
        Name = "front",
        Addresses = ["192.0.2.100/24", "2001:db8::100/64"],
        Vrid = 51,
        Interface = "eth1",
        Mode = FloatingVipMode.Vrrp,
        Priorities = ["n1=100", "n2=150"],
    };

    private static readonly VipUpdateRequest Convert = new() { Mode = FloatingVipMode.Fenced };
    private RegistryFixture _fixture = null!;

    private ClusterRegistry Registry => _fixture.Registry;

    public async ValueTask InitializeAsync()
    {
        _fixture = await RegistryFixture.StartAsync();
        await ReportAsync(1);
        await ReportAsync(2);
    }

    public async ValueTask DisposeAsync() => await _fixture.DisposeAsync();

    [Fact]
    public async Task Removing_the_node_labels_leaves_only_the_named_nodes_eligible()
    {
        await Registry.Vips.CreateAsync(Plain with { Priorities = ["n2=150"], NodeLabels = new() { ["edge"] = "yes" } });

        await Registry.Vips.UpdateAsync("front", new VipUpdateRequest { NodeLabels = [] });

        Assert.Equal([Id(2)], Plan(Id(2)).Peers);
    }

    [Fact]
    public async Task A_node_that_rejoins_under_its_name_has_its_priority_and_interface()
    {
        await Registry.Vips.CreateAsync(Plain with { NodeInterfaces = ["n2=ens18"] });
        await Registry.Nodes.RemoveAsync("n2", force: true);
        Assert.Equal([Id(1)], Plan(Id(1)).Peers);

        await Registry.Nodes.RegisterAsync(RegistryFixture.Node(2) with { Id = Id(9) });

        Assert.Equal((150, "ens18"), (Plan(Id(9)).Priority, Plan(Id(9)).First.Interface));
        Assert.Equal("eth1", Plan(Id(1)).First.Interface);
    }

    [Fact]
    public async Task A_track_may_go_on_naming_a_removed_node()
    {
        await Registry.Vips.CreateAsync(Plain with { Tracks = ["process:a,node=n2"] });
        await Registry.Nodes.RemoveAsync("n2", force: true);

        var updated = await Registry.Vips.UpdateAsync("front", new VipUpdateRequest { Tracks = ["process:b,node=n2"] });

        Assert.Equal("process:b,node=n2", Assert.Single(updated.Value.Tracks).Spec());
        await Assert.ThrowsAsync<RegistryException>(
            () => Registry.Vips.UpdateAsync("front", new VipUpdateRequest { Tracks = ["process:b,node=n7"] }));
    }

    [Fact]
    public async Task Each_address_family_has_its_own_VRIDs()
    {
        var (four, six) = (Plain with { Addresses = ["192.0.2.100/24"] }, Plain with { Name = "six", Addresses = ["2001:db8::100/64"] });
        await Registry.Vips.CreateAsync(four);
        await Registry.Vips.CreateAsync(six);
        await RefusedAsync(Registry.Vips.UpdateAsync("front", new VipUpdateRequest { Addresses = ["192.0.2.100/24", "2001:db8::7/64"] }));

        await Registry.Vips.RemoveAsync("front");

        await RefusedAsync(Registry.Vips.CreateAsync(six with { Name = "other", Addresses = ["2001:db8::7/64"] }));
        await Registry.Vips.CreateAsync(four with { Addresses = ["192.0.2.101/24"] });

        static async Task RefusedAsync(Task change) =>
            Assert.Equal("vrid-taken", (await Assert.ThrowsAsync<RegistryException>(() => change)).Error.Code);
    }

    [Fact]
    public async Task Unicast_goes_to_each_peers_address_on_its_own_interface()
    {
        await Registry.Vips.CreateAsync(Plain with { Unicast = true, NodeInterfaces = ["n2=ens18"] });
        Assert.Equal(["192.0.2.2", ""], Peers());

        await ReportAsync(2, ("eth1", "10.9.9.9"), ("ens18", "10.1.0.2"), ("ens18", "fe80::2"));
        Assert.Equal(["10.1.0.2", "fe80::2"], Peers());

        // The partner can only be speaking IPv6 by multicast.
        await Registry.Vips.UpdateAsync("front", new VipUpdateRequest { Partners = ["10.1.0.7"] });
        Assert.Equal(["10.1.0.2 10.1.0.7", ""], Peers());

        await ReportAsync(1, ("eth1", "10.1.0.1"));
        await Registry.Vips.UpdateAsync("front", new VipUpdateRequest { Partners = ["10.1.0.1", "10.1.0.2"] });
        Assert.Equal(["10.1.0.2", ""], Peers());

        string[] Peers() => [.. Plan(Id(1)).Members.Select(member => string.Join(' ', member.Config.UnicastPeers))];
    }

    [Fact]
    public async Task Beside_an_earlier_release_the_virtual_MAC_and_conversions_wait()
    {
        await Registry.Vips.CreateAsync(Plain with { Macvlan = true });
        Assert.True(Plan(Id(1)).Members[0].Config.UsesVirtualMac);

        await Registry.Heartbeats.ReceiveAsync(
            new HeartbeatRequest { NodeId = Id(2), Version = "0.1.0", Features = ["vxlan", NewCapabilities.VipSettingsFeature] });

        Assert.False(Plan(Id(1)).Members[0].Config.UsesVirtualMac);
        Assert.Equal("node-too-old", await RefusalAsync(Convert));
    }

    [Fact]
    public async Task A_converted_group_runs_plain_VRRP_until_it_has_a_lease()
    {
        var grouped = Plain with { SyncGroup = "pair", NotifyStates = new() { ["active"] = "/bin/true" } };
        await Registry.Vips.CreateAsync(grouped);
        await Registry.Vips.CreateAsync(grouped with { Name = "back", Vrid = 52, Addresses = ["192.0.2.101/24"] });
        var before = Plan(Id(2));

        await Registry.Vips.UpdateAsync("front", Convert);

        Assert.All(Registry.Current.Vips.Values,
            vip => Assert.Equal((FloatingVipMode.Fenced, "holder"), (vip.Mode, Assert.Single(vip.NotifyStates).Key)));
        Assert.Equal((true, false, before.Fingerprint), (Plan(Id(2)).Converting, Plan(Id(2)).Fenced, Plan(Id(2)).Fingerprint));

        await Registry.VipLeases.CommitAsync(before.Set, new VipLeaseCommit
        {
            Lease = new VipLease { Holder = Id(2), Incarnation = 1, Epoch = 1, TtlMs = 4000, Priority = 150 },
            GuardRevision = 0,
            GuardIncarnation = 1,
        });
        using var timeout = new CancellationTokenSource(TimeSpan.FromSeconds(30));
        while (!Plan(Id(1)).Fenced)
            await Task.Delay(10, timeout.Token);

        Assert.False(Plan(Id(1)).Converting);
        Assert.Equal("unchangeable", await RefusalAsync(new VipUpdateRequest { Mode = FloatingVipMode.Vrrp }));
    }

    [Theory]
    [InlineData("n2")]
    [InlineData("n2=lo")]
    [InlineData("n2=a/b")]
    [InlineData("nobody=eth0")]
    [InlineData("n2=eth0", "n2=eth1")]
    public async Task A_bad_interface_of_a_node_changes_nothing(params string[] interfaces)
    {
        await Registry.Vips.CreateAsync(Plain);
        var before = Registry.Current.Revision;

        await RefusalAsync(new VipUpdateRequest { NodeInterfaces = [.. interfaces] });

        Assert.Equal(before, Registry.Current.Revision);
    }

    private static string Id(int node) => RegistryFixture.Node(node).Id;

    private FloatingVipPlan Plan(string nodeId) => Assert.Single(FloatingVipPlanner.Plan(Registry.Current, nodeId));

    private async Task<string> RefusalAsync(VipUpdateRequest request) =>
        (await Assert.ThrowsAsync<RegistryException>(() => Registry.Vips.UpdateAsync("front", request))).Error.Code;

    private Task<HeartbeatResponse> ReportAsync(int node, params (string Interface, string Address)[] sources) =>
        Registry.Heartbeats.ReceiveAsync(new HeartbeatRequest
        {
            NodeId = Id(node),
            Version = "0.1.0",
            Features = ["vxlan", NewCapabilities.VipSettingsFeature, NewCapabilities.VipMigrationFeature],
            VrrpSources = [.. sources.Select(source => new VrrpSource(source.Interface, IPAddress.Parse(source.Address)))],
        });
}
