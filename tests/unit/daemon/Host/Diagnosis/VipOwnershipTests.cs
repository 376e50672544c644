using OverlayNet.Contracts;
using OverlayNet.Daemon.Diagnosis;
using OverlayNet.Daemon.Registry;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Diagnosis;

/// <summary>From the heartbeats of a floating VIP's members to the holders that other nodes show.</summary>
public sealed class VipOwnershipTests : IAsyncLifetime
{
    private RegistryFixture _fixture = null!;
    private FloatingVip _vip = null!;

    public async ValueTask InitializeAsync()
    {
        _fixture = await RegistryFixture.StartAsync(nodes: 3);
        _vip = (await _fixture.Registry.Vips.CreateAsync(new VipCreateRequest
        {
            Name = "front",
            Addresses = ["192.0.2.100/24"],
            Vrid = 51,
            Interface = "eth0",
            Mode = FloatingVipMode.Vrrp,
            EqualPriorities = true,
        })).Value;
    }

    public async ValueTask DisposeAsync() => await _fixture.DisposeAsync();

    [Fact]
    public async Task Every_claimant_is_shown_until_it_stops_claiming()
    {
        await BeatAsync(2, Master());
        await BeatAsync(3, Master());
        Assert.Equal(["n2", "n3"], View().Holders!);
        var revision = _fixture.Registry.Current.Revision;
        await BeatAsync(3, Master());
        Assert.Equal(revision, _fixture.Registry.Current.Revision);
        Assert.Empty(_fixture.Registry.Current.VipHolders);

        await BeatAsync(2, null);
        Assert.Equal(["n3"], View().Holders!);
        await using var restarted = await _fixture.AnotherAsync();
        Assert.Equal(["n3"], VipOwnership.Of(_vip, restarted.Current.Nodes.Values, null).Holders!);
    }

    [Fact]
    public async Task The_claim_of_a_silent_node_expires_and_returns_with_its_heartbeat()
    {
        await BeatAsync(2, Master());
        await Eventually.True(() =>
        {
            _fixture.Time.Advance(TimeSpan.FromSeconds(1));
            return View().Holders is [];
        });
        await BeatAsync(2, Master());
        Assert.Equal(["n2"], View().Holders!);
    }

    [Fact]
    public async Task A_conversion_is_refused_after_five_seconds_of_silence()
    {
        _fixture.Time.Advance(TimeSpan.FromSeconds(5));
        await BeatAsync(1, null);
        await BeatAsync(3, null);

        var refusal = await Assert.ThrowsAsync<RegistryException>(ConvertAsync);

        Assert.Equal("node-away", refusal.Error.Code);
        Assert.Contains("'n2'", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_node_that_misses_a_conversion_is_named_until_it_confirms()
    {
        await BeatAsync(2, Master() with { Plain = true });
        Assert.Empty(View().Unconverted);
        await ConvertAsync();
        await Eventually.True(() =>
        {
            _fixture.Time.Advance(TimeSpan.FromSeconds(1));
            return _fixture.Registry.Current.Nodes[RegistryFixture.Node(2).Id].State == NodeState.Unmanaged;
        });
        Assert.Equal("n2", Assert.Single(View().Unconverted).Node);

        await BeatAsync(2, null);

        Assert.Empty(View().Unconverted);
    }

    [Fact]
    public async Task A_plain_floating_VIP_takes_no_lease()
    {
        var lease = new VipLease { Holder = RegistryFixture.Node(2).Id, Incarnation = 1, Epoch = 1, TtlMs = 4000, Priority = 100 };

        var answer = await _fixture.Registry.VipLeases.CommitAsync(
            _vip.LeaseSet, new VipLeaseCommit { Lease = lease, GuardRevision = 0, GuardIncarnation = 1 });

        Assert.Equal(VipLeaseOutcome.Conflict, answer.Outcome);
    }

    private async Task ConvertAsync() =>
        _vip = (await _fixture.Registry.Vips.UpdateAsync("front", new VipUpdateRequest { Mode = FloatingVipMode.Fenced })).Value;

    [Fact]
    public async Task Without_a_majority_only_what_this_node_hears_is_shown()
    {
        await BeatAsync(2, Master());

        Assert.Null(View(hasMajority: false).Holders);
        Assert.Equal(["n3"], View(hasMajority: false, heard: "n3").Holders!);
        Assert.Equal(["n2"], View(heard: "n2").Holders!);
    }

    [Fact]
    public async Task Only_the_lease_decides_who_holds_a_fenced_vip()
    {
        await BeatAsync(2, Master() with { TakeoverFailure = "stale" });
        await BeatAsync(3, new VipMemberReport { VipId = _vip.Id, TakeoverFailure = "exit code 1" });
        var lease = new VipHolder { Set = _vip.LeaseSet, NodeId = RegistryFixture.Node(3).Id };

        var ownership = VipOwnership.Of(_vip with { Mode = FloatingVipMode.Fenced }, _fixture.Registry.Current.Nodes.Values, lease);

        Assert.Equal(["n3"], ownership.Holders!);
        Assert.Equal([new VipTakeoverFailure("n3", "exit code 1")], ownership.TakeoverFailures);
    }

    private VipMemberReport Master() => new() { VipId = _vip.Id, Master = true };

    private VipOwnership View(bool hasMajority = true, string? heard = null) => VipOwnershipView.Of(
        _fixture.Registry.Current, _vip, RegistryFixture.Node(1).Id, new VipMemberReport { VipId = _vip.Id }, heard, hasMajority);

    private Task<HeartbeatResponse> BeatAsync(int node, VipMemberReport? report) => _fixture.Registry.Heartbeats.ReceiveAsync(
        new HeartbeatRequest { NodeId = RegistryFixture.Node(node).Id, VipReports = report is null ? null : [report] });
}
