using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Registry;

/// <summary>A cluster is made what a request says: all of it or, where something speaks against it, nothing.</summary>
public sealed class ApplyingTests : IAsyncLifetime
{
    private RegistryFixture _fixture = null!;

    /// <summary>An object of every kind, with every setting that is stored.</summary>
    internal static List<WantedObject> Everything { get; } =
    [
        new() { Network = new() { Name = "app", Subnet = "10.10.0.0/24", Subnet6 = "fd00:10::/64", IpRange = "10.10.0.128/25",
            Gateway = "10.10.0.9", Gateway6 = "fd00:10::9", Vni = 77, Mtu = 1400, Labels = new() { ["a"] = "", ["b"] = "2" } } },
        new() { Network = new() { Name = "six", Subnet6 = "fd00:11::/64", Internal = true, AllowOverlap = true } },
        new()
        {
            Service = new()
            {
                Name = "web", Network = "app", Ports = ["8080:80", "8081:80", "dns=53/udp", "443"], Vip = "10.10.0.200",
                Vip6 = "fd00:10::c8", Aliases = ["www", "a_b"], Scheduler = "lc", AffinitySeconds = 60,
                Balancer = BalancerKind.Nft, PublishMode = PublishMode.Host, PublishPolicy = PublishPolicy.Local, DrainSeconds = 7,
                SlowStartSeconds = 9,
                Health = ["https:8443/ready?x=1", "interval=2s", "timeout=500ms", "failures=5", "host=www.example.com", "header=X-A: 1",
                    "header=X-B: 2", "status=200,204", "verify=yes", "panic=20", "peers=1"],
                LostAfter = "600s", OnReturn = OnReturn.Replace, StopOnClientAfter = "60s", PublishNotReady = true,
                Labels = new() { ["tier"] = "front: 1" },
            },
        },
        new() { Service = new() { Name = "web", Network = "six", Vip6 = "fd00:11::7", Health = ["ttl:45s"] } },
        new() { Service = new() { Name = "db", Network = "app", EndpointMode = EndpointMode.Dnsrr,
            Health = [@"udp:53", @"send=\x00\n", "expect=ok"] } },
        new() { Service = new() { Name = "old", Network = "app", Ports = ["5432"], Vip = "10.10.0.201", Vip6 = "fd00:10::c9",
            Backends = ["192.0.2.31:5432", "db.example.com:5433,weight=3"], Health = ["tcp"] } },
        new()
        {
            Vip = new()
            {
                Name = "front", Addresses = ["192.0.2.100/24", "2001:db8:2::64/64"], Excluded = ["192.0.2.101/24"], Vrid = 51,
                Interface = "eth0", Priorities = ["n1=150", "n2=100"], Profile = FenceProfile.Fast,
                StoreLoss = StoreLoss.HoldAll, SyncGroup = "pair", PreemptDelayMs = 5000, Tracks = ["interface:eth1",
                    "process:haproxy,weight=-20,rise=2,fall=3", "script:/bin/check -a,interval=2000,timeout=700"],
                Notify = "/bin/moved", NotifyStates = new() { ["holder"] = "/bin/up" }, ScriptUser = "nobody", Service = "web",
                Network = "app", Ports = ["80", "9443:443"], AnnounceMs = 60000, Labels = new() { ["x"] = "y" },
            },
        },
        new() { Vip = new() { Name = "second", Addresses = ["192.0.2.102/24"], Vrid = 52, Interface = "eth0",
            Priorities = ["n1=150", "n2=100"], Profile = FenceProfile.Fast, StoreLoss = StoreLoss.HoldAll, SyncGroup = "pair",
            PreemptDelayMs = 5000 } },
        new()
        {
            Vip = new()
            {
                Name = "plain", Addresses = ["192.0.2.110/24"], Vrid = 53, Interface = "eth0", Mode = FloatingVipMode.Vrrp, Version = 2,
                AuthPass = "1111", Partners = ["192.0.2.7"], Priorities = ["n1=90", "n2=80"],
                Preempt = false, StartupDelayMs = 3000, Routes = ["203.0.113.0/24,via=192.0.2.9"],
                Rules = ["from:192.0.2.110/32,table=100"], Macvlan = true,
            },
        },
    ];

    public async ValueTask InitializeAsync() => _fixture = await RegistryFixture.StartAsync();

    public async ValueTask DisposeAsync() => await _fixture.DisposeAsync();

    [Fact]
    public async Task What_is_exported_is_what_was_asked_for_and_applying_it_changes_nothing()
    {
        var made = await Apply(Everything);
        var exported = WantedObjects.All(_fixture.Registry.Current);
        var again = await Apply(exported);

        Assert.All(made.Changes, change => Assert.True(change.Done));
        Assert.Equal(Everything.Select(Json).Order(StringComparer.Ordinal), exported.Select(Json).Order(StringComparer.Ordinal));
        Assert.Empty(again.Changes);
        Assert.Equal(Everything.Count, again.Unchanged);
        Assert.Equal(again.Revision, _fixture.Registry.Current.Revision);
    }

    [Fact]
    public async Task A_trial_says_what_would_be_done_and_writes_nothing()
    {
        var before = _fixture.Registry.Current.Revision;
        var report = await Apply(Everything, dry: true);

        Assert.Equal(Everything.Count, report.Changes.Count);
        Assert.Equal(before, _fixture.Registry.Current.Revision);
        Assert.Empty(_fixture.Registry.Current.Networks);
    }

    [Fact]
    public async Task Everything_that_speaks_against_it_is_said_at_once_and_nothing_is_changed()
    {
        var report = await Apply(
        [
            Network("app", "10.10.0.0/24"), Network("bad", "10.10.0.7/24"), Service("web", "app") with {
                Service = Service("web", "app").Service! with { Scheduler = "fast" } }, Service("web", "bad"), Service("web", "nowhere"),
        ]);

        Assert.Equal([(1, "subnet"), (2, "scheduler"), (4, "network")],
            report.Problems.Select(problem => (problem.Object!.Value, problem.Error.Field!)));
        Assert.Empty(_fixture.Registry.Current.Networks);
    }

    [Fact]
    public async Task What_is_left_out_gets_its_initial_value_and_addresses_stay()
    {
        await Apply(
            [Network("app"),
                Service("web", "app", "80") with {
                    Service = Service("web", "app", "80").Service! with { Health = ["tcp"], Aliases = ["www"],
                        Labels = new() { ["a"] = "b" } } }]);
        var before = _fixture.Registry.Current.Services.Values.Single();
        var report = await Apply([Network("app"), Service("web", "app", "80")]);
        var after = _fixture.Registry.Current.Services.Values.Single();

        Assert.Single(report.Changes);
        Assert.Equal(before.Vip4, after.Vip4);
        Assert.Equal((null, 0, 0), (after.Health, after.Aliases.Count, after.Labels.Count));
    }

    [Fact]
    public async Task A_port_goes_from_a_service_that_is_removed_to_the_one_in_its_place()
    {
        await Apply([Network("app"), Service("old", "app", "8080:80")], set: "shop");
        var report = await Apply([Network("app"), Service("new", "app", "8080:80")], set: "shop", prune: true);

        Assert.Equal([("old", true), ("new", true)], report.Changes.Select(change => (change.Name, change.Done)));
    }

    [Fact]
    public async Task Only_what_the_set_made_is_pruned_and_nothing_that_is_in_use()
    {
        await Apply([Network("mine"), Service("mine", "mine")]);
        await Apply([Network("app"), Service("web", "app"), Service("db", "app"), Network("mine")], set: "shop");
        await _fixture.EndpointAsync("c1", "app", service: "db");
        var kept = await Apply([Network("app")], set: "shop");
        var refused = await Apply([Network("app")], set: "shop", prune: true);
        var revision = _fixture.Registry.Current.Revision;
        await _fixture.Registry.Endpoints.RemoveAsync("c1", "app");
        var pruned = await Apply([Network("app")], set: "shop", prune: true);

        Assert.Equal(["service db", "service web"], kept.Left);
        Assert.Equal("service-in-use", Assert.Single(refused.Problems).Error.Code);
        Assert.Equal(refused.Revision, revision);
        Assert.Equal(["db", "web"], pruned.Changes.Select(change => change.Name));
        Assert.Equal(["app", "mine"], _fixture.Registry.Current.Networks.Values.Select(network => network.Name).Order());
    }

    [Fact]
    public async Task Two_sets_do_not_take_objects_from_each_other()
    {
        await Apply([Network("app")], set: "shop");
        var report = await Apply([Network("app")], set: "blog");

        Assert.Equal("other-set", Assert.Single(report.Problems).Error.Code);
    }

    [Theory]
    [InlineData("subnet")]
    [InlineData("mtu")]
    [InlineData("internal")]
    [InlineData("vrid")]
    [InlineData("mode")]
    public async Task What_cannot_be_changed_is_refused_before_anything_is(string field)
    {
        var vip = new VipCreateRequest { Name = "front", Addresses = ["192.0.2.100/24"], Vrid = 51, Interface = "eth0" };
        await Apply([Network("app", "10.10.0.0/24"), new() { Vip = vip }]);
        var network = Network("app", field == "subnet" ? "10.11.0.0/24" : null).Network! with
        {
            Mtu = field == "mtu" ? 1400 : 0,
            Internal = field == "internal",
        };
        vip = vip with
        {
            Vrid = field == "vrid" ? 9 : 51,
            Mode = field == "mode" ? FloatingVipMode.Vrrp : default,
            Priorities = field == "mode" ? ["n1=9", "n2=8"] : null,
        };
        var report = await Apply([new() { Network = network }, Service("web", "app"), new() { Vip = vip }]);

        var problem = Assert.Single(report.Problems);
        Assert.Equal(("unchangeable", field), (problem.Error.Code, problem.Error.Field));
        Assert.Empty(_fixture.Registry.Current.Services);
    }

    [Fact]
    public async Task Whoever_is_second_is_told_and_loses_nothing()
    {
        await Apply([Network("app"), Service("web", "app", "80")]);
        // After the comparison and before the change, somebody else is faster.
        var others = 0;
        var report = await Apply([Network("app"), Service("web", "app", "81")], during: () =>
        {
            if (others++ == 0)
                _fixture.Registry.Services.UpdateAsync("web", "app", new ServiceUpdateRequest { Ports = ["82"] }).GetAwaiter().GetResult();
        });
        var kept = _fixture.Registry.Current.Services.Values.Single().Ports.Single().Port;
        var repeated = await Apply([Network("app"), Service("web", "app", "81")]);

        Assert.Equal("changed-meanwhile", report.Stopped?.Code);
        Assert.Equal(82, kept);
        Assert.True(Assert.Single(repeated.Changes).Done);
    }

    [Fact]
    public async Task Only_the_difference_that_was_looked_at_is_made()
    {
        await Apply([Network("app"), Service("web", "app", "80")]);
        var seen = await Apply([Network("app"), Service("web", "app", "81")], dry: true);
        await _fixture.Registry.Services.UpdateAsync("web", "app", new ServiceUpdateRequest { DrainSeconds = 5 });
        var refused = await Apply([Network("app"), Service("web", "app", "81")], asOf: seen.Revision);

        Assert.Equal("changed-meanwhile", Assert.Single(refused.Problems).Error.Code);
    }

    [Fact]
    public async Task Ended_half_way_and_repeated_it_does_the_rest()
    {
        using var end = new CancellationTokenSource();
        var looks = 0;
        // Three looks at the ports are the trial's; the fifth is the second service that is made.
        await Assert.ThrowsAnyAsync<OperationCanceledException>(
            () => Apply([Network("app"), Service("a", "app"), Service("b", "app"), Service("c", "app")], during: () =>
            {
                if (++looks == 5)
                    end.Cancel();
            }, cancel: end.Token));
        var half = _fixture.Registry.Current.Services.Count;
        var rest = await Apply([Network("app"), Service("a", "app"), Service("b", "app"), Service("c", "app")]);
        var none = await Apply([Network("app"), Service("a", "app"), Service("b", "app"), Service("c", "app")]);

        Assert.InRange(half, 1, 2);
        Assert.Equal(3 - half, rest.Changes.Count);
        Assert.Empty(none.Changes);
    }

    private static WantedObject Network(string name, string? subnet = null) =>
        new() { Network = new NetworkCreateRequest { Name = name, Subnet = subnet } };

    private static WantedObject Service(string name, string network, params string[] ports) =>
        new() { Service = new ServiceCreateRequest { Name = name, Network = network, Ports = ports.Length == 0 ? null : [.. ports] } };

    private static string Json(WantedObject item) => JsonSerializer.Serialize(item, OverlayNetJson.Default.WantedObject);

    private Task<ApplyReport> Apply(List<WantedObject> objects, string? set = null, bool prune = false, bool dry = false, long? asOf = null,
        Action? during = null, CancellationToken cancel = default) =>
            ClusterFileApplier.RunAsync(_fixture.Registry, new ApplyRequest
            {
                Objects = objects,
                Set = set,
                Prune = prune,
                DryRun = dry,
                Revision = asOf
            }, "test", (_, _) => during?.Invoke(), cancel);
}
