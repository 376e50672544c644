using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Vip.Fence;

namespace OverlayNet.UnitTests.Daemon.Registry;

/// <summary>Floating VIPs in the registry: what is refused and why, and that leases are written by guarded commits only.</summary>
public sealed class FloatingVipTests
{
    private static VipCreateRequest Request(string name = "front", int vrid = 51, params string[] addresses) => new()
    {
        Name = name,
        Addresses = addresses.Length == 0 ? ["192.0.2.100/24"] : [.. addresses],
        Vrid = vrid,
        Interface = "eth0",
    };

    private static VipLeaseCommit Commit(string? holder, long epoch, long guard, long incarnation = 1) => new()
    {
        Lease = new VipLease { Holder = holder, Incarnation = incarnation, Epoch = epoch, TtlMs = 4000, Priority = 100 },
        GuardRevision = guard,
        GuardIncarnation = incarnation,
    };

    private static string NodeId(int number) => RegistryFixture.Node(number).Id;

    public static TheoryData<string, VipCreateRequest> Refused() => new()
    {
        { "vrid '0'", Request(vrid: 0) },
        { "vrid '256'", Request(vrid: 256) },
        { "advertMs '5'", Request() with { AdvertMs = 5 } },
        { "advert", Request() with { AdvertMs = 41000 } },
        { "advert", Request() with { AdvertMs = 500, Version = 2 } },
        { "version", Request(addresses: "2001:db8::100/64") with { Version = 2 } },
        { "addresses '192.0.2.1'", Request(addresses: "192.0.2.1/24") },
        { "addresses '192.0.2.300/24'", Request(addresses: "192.0.2.300/24") },
        { "addresses '224.0.0.18/32'", Request(addresses: "224.0.0.18/32") },
        { "excluded '192.0.2.100'", Request() with { Excluded = ["192.0.2.100/32"] } },
        { "excluded '192.0.2.x'", Request() with { Excluded = ["192.0.2.x"] } },
        { "addresses '10.96.0.5'", Request(addresses: "10.96.0.5/24") },
        { "priorities '255'", Request() with { Priorities = ["255"] } },
        { "priorities '150'", Request() with { Priorities = ["n1=150", "n2=150"] } },
        { "priorities '100'", Request() with { Mode = FloatingVipMode.Vrrp } },
        { "node 'nobody'", Request() with { Priorities = ["nobody=10"] } },
        { "interface 'lo'", Request() with { Interface = "lo" } },
        { "noLinkLocal 'true'", Request() with { NoLinkLocal = true } },
        { "notify 'moved'", Request() with { Notify = "moved" } },
        { "notifyStates 'master'", Request() with { NotifyStates = new() { ["master"] = "/bin/true" } } },
        { "notifyStates 'moved'", Request() with { NotifyStates = new() { ["holder"] = "moved" } } },
        { "routes '192.0.2.7/24'", Request() with { Routes = ["192.0.2.7/24"] } },
        { "routes '203.0.113.0/24,via=2001:db8::1'", Request() with { Routes = ["203.0.113.0/24,via=2001:db8::1"] } },
        { "routes '203.0.113.0/24,table=255'", Request() with { Routes = ["203.0.113.0/24,table=255"] } },
        { "rules 'from:192.0.2.100/32'", Request() with { Rules = ["from:192.0.2.100/32"] } },
        { "rules '192.0.2.100/32,table=100'", Request() with { Rules = ["192.0.2.100/32,table=100"] } },
        { "tracks 'drain'", Request() with { Tracks = ["file:drain"] } },
        { "scriptUser '-u'", Request() with { ScriptUser = "-u" } },
        { "tracks 'bin/check'", Request() with { Tracks = ["command:bin/check"] } },
        { "tracks '-b'", Request() with { Tracks = ["command:a,user=-b"] } },
        { "tracks 'script:/a,user=b'", Request() with { Tracks = ["script:/a,user=b"] } },
        { "tracks 'process:a,quorum=3,quorum-max=2'", Request() with { Tracks = ["process:a,quorum=3,quorum-max=2"] } },
        { "tracks 'process:a,match=exact'", Request() with { Tracks = ["process:a,match=exact"] } },
        { "notifyScripts 'active=/a'", Request() with { NotifyScripts = ["active=/a"] } },
        { "notifyScripts '/a,group'", Request() with { NotifyScripts = ["/a,group"] } },
        { "notifyScripts 'master=/a,name=b'", Request() with { NotifyScripts = ["master=/a,name=b"] } },
        { "notifyScripts '/a,b'", Request() with { NotifyScripts = ["/a,b"] } },
        { "tracks '\"open'", Request() with { Tracks = ["command:\"open"] } },
        { "tracks 'disk:/'", Request() with { Tracks = ["disk:/"] } },
        { "tracks 'process:x,weight=900'", Request() with { Tracks = ["process:x,weight=900"] } },
        { "service", Request() with { Ports = ["80"] } },
        { "ports '81/tcp'", Request() with { Service = "web", Ports = ["81"] } },
    };

    [Theory]
    [MemberData(nameof(Refused))]
    public async Task What_cannot_work_is_refused_with_the_field_and_a_remedy(string says, VipCreateRequest request)
    {
        await using var fixture = await RegistryFixture.StartAsync();
        await fixture.NetworkAsync(subnet: "10.96.0.0/24");
        await fixture.ServiceAsync(ports: "80");
        var before = fixture.Registry.Current.Revision;
        var refusal = await Assert.ThrowsAsync<RegistryException>(() => fixture.Registry.Vips.CreateAsync(request));
        Assert.StartsWith(says, refusal.Message, StringComparison.Ordinal);
        Assert.False(string.IsNullOrEmpty(refusal.Error.Remedy));
        Assert.Equal(before, fixture.Registry.Current.Revision);
    }

    [Theory]
    [InlineData("partners '192.0.2.7': ", "--partner")]
    [InlineData("authPass: ", "--auth-pass")]
    [InlineData("messageChecksum 'true': ", "--checksum message")]
    [InlineData("notifyScripts 'stop=/bin/down': ", "--notify-script")]
    [InlineData("tracks 'process:a,reverse': ", "--track with these settings")]
    public async Task What_an_older_daemon_would_do_without_is_refused_while_one_is_there(string says, string option)
    {
        await using var fixture = await RegistryFixture.StartAsync();
        Task Says(int node, params string[] features) =>
            fixture.Registry.Heartbeats.ReceiveAsync(
                new HeartbeatRequest { NodeId = NodeId(node), Version = "0.1.0", Features = features });
        await Says(1, "vxlan", NewCapabilities.VipSettingsFeature, NewCapabilities.VipMigrationFeature);
        await Says(2, "vxlan");
        var request = Request() with { Mode = FloatingVipMode.Vrrp, Priorities = ["n1=150"] };
        request = option switch
        {
            "--partner" => request with { Partners = ["192.0.2.7"] },
            "--auth-pass" => request with { AuthPass = "1111", Version = 2 },
            "--notify-script" => request with { NotifyScripts = ["stop=/bin/down"] },
            "--checksum message" => request with { MessageChecksum = true },
            _ => request with { Tracks = ["process:a,reverse"] },
        };

        var refusal = await Assert.ThrowsAsync<RegistryException>(() => fixture.Registry.Vips.CreateAsync(request));

        Assert.StartsWith(says, refusal.Message, StringComparison.Ordinal);
        Assert.Contains("'n2'", refusal.Message, StringComparison.Ordinal);
        Assert.Equal(("node-too-old", $"upgrade that node first, or leave {option} out"), (refusal.Error.Code, refusal.Error.Remedy));
        Assert.Empty(fixture.Registry.Current.Vips);
        await Says(2, "vxlan", NewCapabilities.VipSettingsFeature, NewCapabilities.VipMigrationFeature);
        await fixture.Registry.Vips.CreateAsync(request);
    }

    [Fact]
    public async Task An_update_changes_what_is_named_and_is_checked_as_a_new_one()
    {
        await using var fixture = await RegistryFixture.StartAsync();
        var registry = fixture.Registry;
        var vip = (await registry.Vips.CreateAsync(
            Request() with
            {
                Mode = FloatingVipMode.Vrrp,
                Priorities = ["n1=150", "n2=100"],
                Tracks = ["process:haproxy"],
                Labels = new() { ["a"] = "b" }
            })).Value;

        var after = (await registry.Vips.UpdateAsync("front",
            new VipUpdateRequest { AdvertMs = 2000, Version = 2, AuthPass = "1111", Partners = ["192.0.2.7"], Preempt = false })).Value;
        Assert.Equal((2000, 2, "1111", true, false), (after.AdvertMs, after.Version, after.AuthPass, after.Unicast, after.Preempt));
        Assert.Equal((vip.Id, 150, "haproxy", "b", vip.CreatedAtUnixMs),
            (after.Id, after.Priorities[NodeId(1)], after.Tracks[0].Target, after.Labels["a"], after.CreatedAtUnixMs));

        var revision = registry.Current.Revision;
        foreach (var (says, request) in new[]
                 {
                     ("auth-pass", new VipUpdateRequest { Version = 3 }),
                     ("unicast 'false'", new VipUpdateRequest { Unicast = false }),
                     ("priorities '100'", new VipUpdateRequest { Priorities = ["100"] }),
                     ("addresses '2001:db8::100/64'",
                         new VipUpdateRequest { Addresses = ["2001:db8::100/64"], Version = 3, AuthPass = "", Partners = [] }),
                     ("addresses '192.0.2.2'", new VipUpdateRequest { Addresses = ["192.0.2.2/24"] }),
                     ("service", new VipUpdateRequest { Ports = ["80"] }),
                 })
            Assert.StartsWith(says, (await Assert.ThrowsAsync<RegistryException>(() => registry.Vips.UpdateAsync("front", request)))
                .Message,
                StringComparison.Ordinal);
        Assert.Equal(revision, registry.Current.Revision);

        after = (await registry.Vips.UpdateAsync("front",
            new VipUpdateRequest { Version = 3, AuthPass = "", Partners = [], Tracks = [], Priorities = ["n1=50", "n2=100"] })).Value;
        Assert.Equal((3, null, false, 0, 50),
            (after.Version, after.AuthPass, after.Unicast, after.Tracks.Count, after.Priorities[NodeId(1)]));

        // Somebody who does not hear of another form would be a second owner.
        for (var i = 0; i < 35; i++)
        {
            fixture.Time.Advance(TimeSpan.FromSeconds(1));
            await registry.Heartbeats.ReceiveAsync(new HeartbeatRequest { NodeId = NodeId(1) });
            await Task.Delay(5);
        }
        await Eventually.True(() => registry.Current.Nodes[NodeId(2)].State == NodeState.Unmanaged);
        var refusal = await Assert.ThrowsAsync<RegistryException>(
            () => registry.Vips.UpdateAsync("front", new VipUpdateRequest { Version = 2 }));
        Assert.Equal(("node-away", "version"), (refusal.Error.Code, refusal.Error.Field));
        await registry.Vips.UpdateAsync("front", new VipUpdateRequest { AdvertMs = 500 });
    }

    [Fact]
    public async Task An_address_that_a_held_vip_gives_up_rests_and_its_old_holder_cannot_renew_with_it()
    {
        await using var fixture = await RegistryFixture.StartAsync();
        var registry = fixture.Registry;
        var vip = (await registry.Vips.CreateAsync(Request(addresses: ["192.0.2.100/24", "192.0.2.101/24"]))).Value;
        IPAddress[] both = [IPAddress.Parse("192.0.2.100"), IPAddress.Parse("192.0.2.101")];
        var held = await registry.VipLeases.CommitAsync(vip.LeaseSet, Commit(NodeId(1), 1, 0) with { Addresses = both });
        Assert.Equal(VipLeaseOutcome.Committed, held.Outcome);

        var after =
            (await registry.Vips.UpdateAsync("front", new VipUpdateRequest { Addresses = ["192.0.2.100/24", "192.0.2.102/24"] })).Value;
        Assert.Equal(["192.0.2.100/24", "192.0.2.102/24"], after.Addresses);
        Assert.Equal("address-taken",
            (await Assert.ThrowsAsync<RegistryException>(
                () => registry.Vips.CreateAsync(Request("other", 52, "192.0.2.102/24")))).Error.Code);
        Assert.Equal("address-rests",
            (await Assert.ThrowsAsync<RegistryException>(
                () => registry.Vips.CreateAsync(Request("other", 52, "192.0.2.101/24")))).Error.Code);
        Assert.Equal(VipLeaseOutcome.Conflict,
            (await registry.VipLeases.CommitAsync(vip.LeaseSet, Commit(NodeId(1), 1, held.Revision) with { Addresses = both })).Outcome);
        Assert.Equal(VipLeaseOutcome.Committed,
            (await registry.VipLeases.CommitAsync(
                vip.LeaseSet, Commit(NodeId(1), 1, held.Revision) with { Addresses = [both[0], IPAddress.Parse("192.0.2.102")] })).Outcome);
        // The VIP itself may have it again at once: one who forgot to name it mends that.
        Assert.Equal(
            both, (await registry.Vips.UpdateAsync(
                "front", new VipUpdateRequest { Addresses = ["192.0.2.100/24", "192.0.2.101/24"] })).Value.AllAddresses.Select(
                    text => IPAddress.Parse(text[..^3])));
        Assert.Equal(["192.0.2.102"], registry.Current.Vips[vip.Id].GivenUp.Keys);
        await registry.Vips.UpdateAsync("front", new VipUpdateRequest { Addresses = ["192.0.2.100/24"] });
        fixture.Time.Advance(FloatingVipRules.LongestTtl + TimeSpan.FromSeconds(1));
        await registry.Vips.CreateAsync(Request("other", 52, "192.0.2.101/24"));
        Assert.Empty((await registry.Vips.UpdateAsync("front", new VipUpdateRequest { AdvertMs = 500 })).Value.GivenUp);
    }

    [Fact]
    public async Task An_address_that_a_plain_vip_gives_up_rests_until_its_owner_has_changed_too()
    {
        await using var fixture = await RegistryFixture.StartAsync();
        var registry = fixture.Registry;
        await registry.Vips.CreateAsync(Request(addresses: ["192.0.2.100/24", "192.0.2.101/24"]) with
        {
            Mode = FloatingVipMode.Vrrp,
            Priorities = ["n1=150", "n2=100"],
        });
        await registry.Vips.UpdateAsync("front", new VipUpdateRequest { Addresses = ["192.0.2.100/24"] });
        Assert.Equal("address-rests",
            (await Assert.ThrowsAsync<RegistryException>(
                () => registry.Vips.CreateAsync(Request("other", 52, "192.0.2.101/24")))).Error.Code);
        fixture.Time.Advance(FloatingVipRules.PlainChange);
        await registry.Vips.CreateAsync(Request("other", 52, "192.0.2.101/24"));
    }

    [Fact]
    public async Task What_a_group_shares_changes_for_all_of_it()
    {
        await using var fixture = await RegistryFixture.StartAsync();
        var registry = fixture.Registry;
        await registry.Vips.CreateAsync(Request() with { SyncGroup = "pair" });
        var second = (await registry.Vips.CreateAsync(Request("other", 52, "192.0.2.101/24") with { SyncGroup = "pair" })).Value;
        await registry.Vips.UpdateAsync("front",
            new VipUpdateRequest { Priorities = ["n1=150", "n2=100"], Preempt = false, AdvertMs = 100 });
        var other = registry.Current.Vips[second.Id];
        Assert.Equal((150, false, 1000), (other.Priorities[NodeId(1)], other.Preempt, other.AdvertMs));
    }

    [Fact]
    public async Task Vrid_address_and_name_are_taken_once_by_whichever_manager()
    {
        await using var fixture = await RegistryFixture.StartAsync();
        await using var other = await fixture.AnotherAsync();
        await fixture.Registry.Vips.CreateAsync(Request());
        foreach (var (code, request) in new[]
                 {
                     ("name-taken", Request(vrid: 52, addresses: "192.0.2.101/24")),
                     ("vrid-taken", Request("other", 51, "192.0.2.101/24")),
                     ("address-taken", Request("other", 52, "192.0.2.100/24")),
                 })
            Assert.Equal(code, (await Assert.ThrowsAsync<RegistryException>(() => other.Vips.CreateAsync(request))).Error.Code);
        // Two at once: the index keys decide.
        var both = await Task.WhenAll(new[] { fixture.Registry, other }.Select(async (registry, i) =>
        {
            try
            {
                await registry.Vips.CreateAsync(Request($"v{i}", 60, $"192.0.2.11{i}/24"));
                return true;
            }
            catch (RegistryException)
            {
                return false;
            }
        }));
        Assert.Single(both, made => made);
    }

    [Fact]
    public async Task A_lease_is_written_on_exactly_the_revision_that_was_seen()
    {
        await using var fixture = await RegistryFixture.StartAsync();
        var registry = fixture.Registry;
        var vip = (await registry.Vips.CreateAsync(Request())).Value;
        var first = await registry.VipLeases.CommitAsync(vip.LeaseSet, Commit(NodeId(1), 1, 0));
        Assert.Equal(VipLeaseOutcome.Committed, first.Outcome);
        Assert.Equal(VipLeaseOutcome.Conflict, (await registry.VipLeases.CommitAsync(vip.LeaseSet, Commit(NodeId(2), 1, 0))).Outcome);
        Assert.Equal(VipLeaseOutcome.Conflict,
            (await registry.VipLeases.CommitAsync(vip.LeaseSet, Commit(NodeId(2), 2, first.Revision, incarnation: 2))).Outcome);
        var reading = await registry.VipLeases.ReadAsync(vip.LeaseSet, default);
        Assert.Equal((NodeId(1), first.Revision, 1L), (reading.Lease!.Holder, reading.Revision, reading.Incarnation));
        await Eventually.True(() => registry.Replica.Leases.Leases.ContainsKey(vip.LeaseSet));
        Assert.Equal("stale-epoch",
            (await Assert.ThrowsAsync<RegistryException>(
                () => registry.VipLeases.CommitAsync(vip.LeaseSet, Commit(NodeId(2), 1, first.Revision)))).Error.Code);
        var second = await registry.VipLeases.CommitAsync(vip.LeaseSet, Commit(NodeId(2), 2, first.Revision));
        Assert.Equal(VipLeaseOutcome.Committed, second.Outcome);
        await Eventually.True(() => registry.Current.VipHolders.GetValueOrDefault(vip.LeaseSet)?.Epoch == 2);
        Assert.Equal(NodeId(2), registry.Current.VipHolders[vip.LeaseSet].NodeId);
    }

    [Fact]
    public async Task Renewals_make_no_revision_that_agents_hear_of()
    {
        await using var fixture = await RegistryFixture.StartAsync();
        var registry = fixture.Registry;
        var vip = (await registry.Vips.CreateAsync(Request())).Value;
        var revision = (await registry.VipLeases.CommitAsync(vip.LeaseSet, Commit(NodeId(1), 1, 0))).Revision;
        await Eventually.True(() => registry.Current.Revision == revision);
        for (var i = 0; i < 20; i++)
            revision = (await registry.VipLeases.CommitAsync(vip.LeaseSet, Commit(NodeId(1), 1, revision))).Revision;
        await Eventually.True(() => registry.Replica.Leases.Revision == revision);
        Assert.Equal(20, revision - registry.Current.Revision);
        // What comes after is seen at once, and nothing waits for the revisions that nobody hears of.
        await registry.Vips.CreateAsync(Request("other", 52, "192.0.2.101/24"));
        Assert.Equal(2, registry.Current.Vips.Count);
        Assert.True(registry.Current.Revision > revision);
    }

    [Fact]
    public async Task The_stream_gives_a_node_its_leases_and_the_bids_placed_since()
    {
        await using var fixture = await RegistryFixture.StartAsync();
        var registry = fixture.Registry;
        var vip = (await registry.Vips.CreateAsync(Request())).Value;
        await registry.VipLeases.PlaceBidAsync(vip.LeaseSet, new VipBid { NodeId = NodeId(2), Priority = 1 });
        await Eventually.True(() => registry.Replica.Leases.Bids.Count == 1);
        using var stop = new CancellationTokenSource(TimeSpan.FromSeconds(20));
        await using var stream = registry.VipLeases.WatchAsync(NodeId(1), null, stop.Token).GetAsyncEnumerator();
        Assert.True(await stream.MoveNextAsync());
        Assert.Null(stream.Current.Reading!.Lease);
        await registry.VipLeases.CommitAsync(vip.LeaseSet, Commit(NodeId(1), 1, 0));
        Assert.True(await stream.MoveNextAsync());
        Assert.Equal(NodeId(1), stream.Current.Reading!.Lease!.Holder);
        await registry.VipLeases.PlaceBidAsync(vip.LeaseSet, new VipBid { NodeId = NodeId(2), Priority = 150 });
        Assert.True(await stream.MoveNextAsync());
        Assert.Equal((NodeId(2), 150), (stream.Current.Bid!.NodeId, stream.Current.Bid.Priority));
    }

    [Fact]
    public async Task The_address_of_a_removed_vip_rests_while_its_holder_may_still_answer()
    {
        await using var fixture = await RegistryFixture.StartAsync();
        var registry = fixture.Registry;
        var vip = (await registry.Vips.CreateAsync(Request())).Value;
        var lease = await registry.VipLeases.CommitAsync(vip.LeaseSet, Commit(NodeId(1), 1, 0));
        await Eventually.True(() => registry.Replica.Leases.Leases.ContainsKey(vip.LeaseSet));
        await registry.Vips.RemoveAsync("front");
        Assert.Equal("address-rests", (await Assert.ThrowsAsync<RegistryException>(() => registry.Vips.CreateAsync(Request()))).Error.Code);
        // The holder's renewal finds nothing to renew.
        Assert.Equal(
            404, (await Assert.ThrowsAsync<RegistryException>(
                () => registry.VipLeases.CommitAsync(vip.LeaseSet, Commit(NodeId(1), 1, lease.Revision)))).Status);
        fixture.Time.Advance(FloatingVipRules.LongestTtl + TimeSpan.FromSeconds(1));
        Assert.NotEqual(vip.Id, (await registry.Vips.CreateAsync(Request())).Value.Id);
    }

    [Fact]
    public async Task A_group_must_agree_and_has_one_lease()
    {
        await using var fixture = await RegistryFixture.StartAsync();
        var registry = fixture.Registry;
        var one = (await registry.Vips.CreateAsync(Request() with { SyncGroup = "pair" })).Value;
        Assert.Equal("sync-group-differs", (await Assert.ThrowsAsync<RegistryException>(
            () => registry.Vips.CreateAsync(
                Request("back", 52, "192.0.2.101/24") with { SyncGroup = "pair", Profile = FenceProfile.Fast }))).Error.Code);
        var two = (await registry.Vips.CreateAsync(Request("back", 52, "192.0.2.101/24") with { SyncGroup = "pair" })).Value;
        Assert.Equal(one.LeaseSet, two.LeaseSet);
    }

    [Fact]
    public async Task A_move_needs_a_holder_and_a_node_that_takes_part()
    {
        await using var fixture = await RegistryFixture.StartAsync();
        var registry = fixture.Registry;
        var vip = (await registry.Vips.CreateAsync(Request() with { Priorities = ["n1=150"] })).Value;
        Assert.Equal("no-holder", (await Assert.ThrowsAsync<RegistryException>(() => registry.VipLeases.MoveAsync("front", "n1")))
            .Error.Code);
        await registry.VipLeases.CommitAsync(vip.LeaseSet, Commit(NodeId(1), 1, 0));
        await Eventually.True(() => registry.Current.VipHolders.ContainsKey(vip.LeaseSet));
        Assert.Equal("not-a-candidate",
            (await Assert.ThrowsAsync<RegistryException>(() => registry.VipLeases.MoveAsync("front", "n2"))).Error.Code);
        await registry.VipLeases.MoveAsync("front", "n1");
        await Eventually.True(() => registry.Replica.Leases.Bids.Values.Any(bid => bid.Value.Bid is { Forced: true }));
    }

    [Fact]
    public void The_policies_and_their_contract_have_the_same_values()
    {
        foreach (var policy in Enum.GetValues<StoreLossPolicy>())
            Assert.Equal(policy.ToString(), ((StoreLoss)policy).ToString());
        Assert.Equal(FenceTiming.Default.LongestTtl, FloatingVipRules.LongestTtl);
        Assert.Equal(FenceTiming.Default.MaxHold, FloatingVipRules.MaxHold);
    }
}
