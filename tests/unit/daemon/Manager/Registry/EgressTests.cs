using OverlayNet.Contracts;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Registry;

/// <summary>The registry refuses an egress rule that could not be kept.</summary>
public sealed class EgressTests : IAsyncLifetime
{
    private RegistryFixture _fixture = null!;

    private VipRegistry Vips => _fixture.Registry.Vips;

    public async ValueTask InitializeAsync()
    {
        _fixture = await RegistryFixture.StartAsync(nodes: 0);
        await RegisterAsync(1, EgressRule.Feature, NetworkOptions.MulticastFeature);
        await _fixture.NetworkAsync("app", "10.1.0.0/24", "fd00:1::/64");
        await _fixture.Registry.Networks.CreateAsync(new NetworkCreateRequest { Name = "shut", Internal = true });
        foreach (var (index, name) in ((string[])["one", "two", "plain", "falls-back"]).Index())
        {
            await Vips.CreateAsync(new VipCreateRequest
            {
                Name = name,
                Vrid = index + 1,
                Interface = "eth0",
                Addresses = [$"192.0.2.{100 + index}/24"],
                Mode = name == "plain" ? FloatingVipMode.Vrrp : FloatingVipMode.Fenced,
                StoreLoss = name == "falls-back" ? StoreLoss.Vrrp : StoreLoss.Release,
            });
        }
        await AddAsync("one", "app billing 198.51.100.0/24");
    }

    public ValueTask DisposeAsync() => _fixture.DisposeAsync();

    [Theory]
    [InlineData("plain", "app any 203.0.113.1", "not always fenced")]
    [InlineData("falls-back", "app any 203.0.113.1", "not always fenced")]
    [InlineData("two", "app other 198.51.100.7", "overlaps 198.51.100.0/24")]
    [InlineData("two", "app any internet", "overlaps 198.51.100.0/24")]
    [InlineData("one", "shut any internet", "is internal")]
    [InlineData("one", "app any 2001:db8::/32", "destination's family")]
    [InlineData("one", "app any 10.1.0.7", "inside the network")]
    [InlineData("one", "app any 198.51.100.1/24", "without host bits")]
    [InlineData("one", "app host internet", "not a service, a group")]
    [InlineData("one", "app internet", "a network, a source and a destination")]
    public async Task A_bad_rule_is_refused_with_its_reason(string vip, string rule, string reason)
    {
        var revision = _fixture.Registry.Current.Revision;

        await AssertRefusedAsync(reason, AddAsync(vip, rule));

        Assert.Equal(revision, _fixture.Registry.Current.Revision);
    }

    [Fact]
    public async Task What_a_rule_needs_stays_until_the_rule_goes()
    {
        await AddAsync("two", "app any 10.9.0.0/16");
        await AssertRefusedAsync("would leave from the nodes' addresses", Vips.RemoveAsync("one"));
        await AssertRefusedAsync("has egress rules", _fixture.Registry.Networks.RemoveAsync("app"));
        await AssertRefusedAsync("destination's family", Vips.UpdateAsync("one", new VipUpdateRequest { Addresses = ["2001:db8::1/64"] }));

        await Vips.ChangeEgressAsync("one", new(Remove: ["app billing 198.51.100.0/24"]), "local", default);
        await Vips.UpdateAsync("two", new VipUpdateRequest { Egress = [] });

        await Vips.RemoveAsync("one");
        await _fixture.Registry.Networks.RemoveAsync("app");
    }

    [Fact]
    public async Task A_container_that_bypasses_one_rule_does_not_block_changes_of_the_others()
    {
        await AddAsync("one", "app any 203.0.113.0/24");
        await _fixture.Registry.Endpoints.CreateAsync(
            RegistryFixture.Endpoint("twice", "app") with { Labels = new() { [EgressRule.OtherRouteLabel] = "its interface eth1" } });

        await AddAsync("two", "app billing 10.9.0.0/16");

        await AssertRefusedAsync("could leave through its interface eth1", AddAsync("two", "app any 10.8.0.0/16"));
    }

    [Fact]
    public async Task A_node_of_an_earlier_release_gets_no_rule_no_container_under_one_and_no_multicast()
    {
        await RegisterAsync(2);

        await AssertRefusedAsync("earlier release", AddAsync("two", "app any 10.9.0.0/16"));
        await AssertRefusedAsync("earlier release", _fixture.EndpointAsync("late", "app", node: 2));
        await AssertRefusedAsync("node 'n2'", _fixture.Registry.Networks.UpdateAsync("app", new NetworkUpdateRequest { Multicast = true }));
    }

    [Theory]
    [InlineData("two", true)]
    [InlineData("two", false)]
    [InlineData("new", true)]
    public async Task A_file_moves_a_rule_to_another_floating_VIP_in_one_transaction(string heir, bool isHeirFirst)
    {
        var (registry, network) = (_fixture.Registry, _fixture.Registry.Current.Networks.Values.Single(one => one.Name == "app"));
        var all = WantedObjects.All(registry.Current).Select(item => item.Vip).OfType<VipCreateRequest>().ToList();
        List<VipCreateRequest> vips =
        [
            all.Single(vip => vip.Name == "one") with { Egress = [], Labels = new() { ["changed"] = "too" } },
            (all.Find(vip => vip.Name == heir) ?? new() { Name = heir, Vrid = 9, Interface = "eth0", Addresses = ["192.0.2.109/24"] })
                with { Egress = ["app billing 198.51.100.0/25"] },
        ];
        if (isHeirFirst)
            vips.Reverse();
        var request = new ApplyRequest { Objects = vips.ConvertAll(vip => new WantedObject { Vip = vip }) };

        var report = await ClusterFileApplier.RunAsync(registry, request, "test", (_, _) => { }, default);

        Assert.Equal((0, null, 0), (report.Problems.Count, report.Stopped, report.Unchanged));
        Assert.Equal(heir, Assert.Single(registry.Current.EgressOf(network.Id)).Vip.Name);
        Assert.Single(registry.Current.Vips.Values.Where(vip => vip.Name == "one" || vip.Name == heir)
            .Select(vip => registry.Replica.State.Key(Kinds.Vip.Key(vip.Id)).Mod).Distinct());
        Assert.Empty((await ClusterFileApplier.RunAsync(registry, request, "test", (_, _) => { }, default)).Changes);
    }

    [Fact]
    public async Task A_restore_names_the_rules_that_it_removes()
    {
        var backup = _fixture.Registry.Current;
        await AddAsync("one", "app any 10.9.0.0/16");

        Assert.StartsWith("the egress rule 'app any 10.9.0.0/16' of floating VIP one is removed",
            Assert.Single(RestoreChanges.OfObjects(_fixture.Registry.Current, backup), line => line.Contains("egress rule")));
    }

    private static async Task AssertRefusedAsync(string reason, Task change) =>
        Assert.Contains(reason, (await Assert.ThrowsAsync<RegistryException>(() => change)).Message, StringComparison.Ordinal);

    private async Task AddAsync(string vip, string rule) => await Vips.ChangeEgressAsync(vip, new(Add: [rule]), "local", default);

    private async Task RegisterAsync(int node, params string[] features) =>
        await _fixture.Registry.Nodes.RegisterAsync(RegistryFixture.Node(node) with { Version = Protocol.Release, Features = features });
}
