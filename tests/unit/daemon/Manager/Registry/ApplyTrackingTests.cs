using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Registry;

/// <summary><c>apply</c> keeps track of objects that are edited, removed or renamed.</summary>
public sealed class ApplyTrackingTests : IAsyncLifetime
{
    private static readonly VipCreateRequest Front =
        new() { Name = "front", Addresses = ["192.0.2.100/24"], Vrid = 51, Interface = "eth0" };

    private static readonly ApplyRequest Shop = new()
    {
        Set = "shop",
        Prune = true,
        Objects =
        [
            new() { Network = new() { Name = "app" } }, new() { Network = new() { Name = "spare" } },
            new() { Service = new() { Name = "web", Network = "app" } }, new() { Vip = Front },
        ],
    };

    private RegistryFixture _fixture = null!;

    private ClusterRegistry Registry => _fixture.Registry;

    public async ValueTask InitializeAsync() => _fixture = await RegistryFixture.StartAsync();

    public async ValueTask DisposeAsync() => await _fixture.DisposeAsync();

    [Fact]
    public async Task Edits_by_hand_and_by_unnamed_files_keep_the_owner()
    {
        await ApplyAsync(Shop);
        await ApplyAsync(Shop with { Set = null, Prune = false });
        await Registry.Networks.UpdateAsync("spare", new NetworkUpdateRequest { Name = "renamed", Labels = [] });
        await Registry.Services.UpdateAsync("web", null, new ServiceUpdateRequest { Labels = new() { ["ticket"] = "17" } });
        await Registry.Vips.UpdateAsync("front", new VipUpdateRequest { Labels = [], Priorities = ["n1=9"] });

        await ApplyAsync(Shop with { Objects = [] });

        Assert.Empty(WantedObjects.All(Registry.Current));
    }

    [Fact]
    public async Task Objects_without_an_owner_are_named_and_can_be_adopted_and_released()
    {
        await ApplyAsync(Shop with { Set = null, Prune = false });

        Assert.Equal(["network app", "network spare", "service web", "vip front"], (await ApplyAsync(Shop)).Unowned);
        Assert.Equal(4, (await ApplyAsync(Shop with { Adopt = true })).Changes.Count(change => change is { Adopted: true, Done: true }));
        Assert.Empty((await ApplyAsync(Shop with { Adopt = true })).Changes);
        Assert.Equal("other-set", (await ApplyAsync(Shop with { Set = "blog", Adopt = true })).Problems[0].Error.Code);
        await Registry.Vips.UpdateAsync("front", new VipUpdateRequest { Labels = new() { [ApplyRequest.SetLabel] = "" } });
        await ApplyAsync(Shop with { Objects = [] });
        Assert.NotNull(Assert.Single(WantedObjects.All(Registry.Current)).Vip);
    }

    [Fact]
    public async Task A_service_that_names_its_network_by_id_is_not_pruned()
    {
        var request = Shop with { Objects = [new() { Service = new() { Name = "web", Network = (await _fixture.NetworkAsync()).Id } }] };
        await ApplyAsync(request);

        Assert.Empty((await ApplyAsync(request)).Changes);
    }

    [Theory]
    [InlineData("network")]
    [InlineData("service")]
    [InlineData("vip")]
    [InlineData("rename")]
    public async Task A_revision_notices_a_removal_also_on_a_manager_that_started_later(string what)
    {
        await ApplyAsync(Shop);
        var reviewed = Shop with { Prune = false, Revision = Registry.Current.Revision };
        Task removal = what switch
        {
            "network" => Registry.Networks.RemoveAsync("spare"),
            "service" => Registry.Services.RemoveAsync("web", null),
            "vip" => Registry.Vips.RemoveAsync("front"),
            _ => Registry.Networks.UpdateAsync("spare", new NetworkUpdateRequest { Name = "renamed" }),
        };
        await removal;
        await using var restarted = await _fixture.AnotherAsync();

        var refused = await ApplyAsync(reviewed, restarted);

        Assert.Contains("removed or renamed", Assert.Single(refused.Problems).Error.Message, StringComparison.Ordinal);
        Assert.True(Assert.Single((await ApplyAsync(reviewed with { Revision = refused.Revision }, restarted)).Changes).Done);
    }

    [Fact]
    public async Task A_reviewed_rename_does_not_become_a_creation()
    {
        await ApplyAsync(Vips(Front));
        var reviewed = Vips(Front with { Name = "edge" }) with { Revision = Registry.Current.Revision };
        await Registry.Vips.RemoveAsync("front");

        Assert.Equal("changed-meanwhile", Assert.Single((await ApplyAsync(reviewed)).Problems).Error.Code);
        Assert.Empty(Registry.Current.Vips);
    }

    [Fact]
    public async Task Other_removals_do_not_matter_until_there_are_too_many_to_remember()
    {
        var reviewed = Shop with { Revision = Registry.Current.Revision, DryRun = true };
        await Registry.Networks.RemoveAsync((await _fixture.NetworkAsync("other")).Id);
        Assert.Empty((await ApplyAsync(reviewed)).Problems);

        var core = new RegistryCore(Registry.Replica, new ClusterRegistryOptions());
        foreach (var some in Enumerable.Range(0, RemovedNames.Kept).Chunk(100))
        {
            await core.WriteAsync(draft =>
            {
                Array.ForEach(some, number => draft.Mark(RemovedNames.Key("vip", $"v{number}"), "id"));
                return 0;
            }, default);
        }

        Assert.Equal(1, (await core.WriteAsync(RemovedNames.ForgetOldest, default)).Value);
        Assert.Equal(0, Registry.Replica.ChangedAt(RemovedNames.Key("network", "other")));
        Assert.Equal(4, (await ApplyAsync(reviewed)).Problems.Count);
        Assert.Empty((await ApplyAsync(reviewed with { Revision = Registry.Current.Revision })).Problems);
    }

    [Theory]
    [InlineData(-1)]
    [InlineData(1_000_000)]
    public async Task A_revision_that_does_not_exist_is_refused(long revision) =>
        Assert.Equal(400, (await Assert.ThrowsAsync<RegistryException>(() => ApplyAsync(Shop with { Revision = revision }))).Status);

    [Fact]
    public async Task A_sync_group_is_renamed_in_place_at_a_reviewed_revision()
    {
        var first = Front with { SyncGroup = "pair" };
        var second = first with { Name = "six", Addresses = ["2001:db8:2::64/64"], Vrid = 52 };
        await ApplyAsync(Vips(first, second));
        var before = Registry.Current;
        var request = Vips(first with { Name = "a" }, second with { Name = "b", Addresses = ["2001:DB8:2:0::64/64"] });

        Assert.Contains("--prune", (await ApplyAsync(request with { Prune = false })).Problems[0].Error.Remedy, StringComparison.Ordinal);
        var report = await ApplyAsync(request with { Revision = before.Revision });

        Assert.Equal([("front", true), ("six", true)], report.Changes.Select(change => (change.DroppedName(), change.Done)));
        Assert.Equal(before.Vips.Keys.Order(), Registry.Current.Vips.Keys.Order());
        Assert.Empty((await ApplyAsync(request)).Changes);
        Assert.Equal(2, (await ApplyAsync(Vips(first, second))).Changes.Count(change => change.Done));
    }

    [Theory]
    [InlineData(StoreLoss.Release)]
    [InlineData(StoreLoss.HoldAll)]
    public async Task An_address_that_changes_its_floating_VIP_is_waited_for_unless_that_takes_minutes(StoreLoss policy)
    {
        var front = Front with { StoreLoss = policy, Priorities = ["n1=150", "n2=100"] };
        await ApplyAsync(Vips(front));
        var request = Vips(front with { Addresses = ["192.0.2.101/24"] }, front with { Name = "edge", Vrid = 52 });

        var report = await ApplyAsync(request with { DryRun = true });

        if (policy == StoreLoss.HoldAll)
            Assert.Contains("vip rm front", Assert.Single(report.Problems).Error.Remedy, StringComparison.Ordinal);
        else
            Assert.Equal([0, 10], report.Changes.Select(change => change.WaitSeconds));
    }

    private static ApplyRequest Vips(params VipCreateRequest[] vips) =>
        Shop with { Objects = [.. vips.Select(vip => new WantedObject { Vip = vip })] };

    private Task<ApplyReport> ApplyAsync(ApplyRequest request, ClusterRegistry? registry = null) =>
        ClusterFileApplier.RunAsync(registry ?? Registry, request, "test", (_, _) => { }, default);
}
