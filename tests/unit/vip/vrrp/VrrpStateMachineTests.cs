using System.Collections.Immutable;
using System.Net;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.UnitTests.Vip.Vrrp;

public sealed class VrrpStateMachineTests
{
    private static readonly IPAddress Local = IPAddress.Parse("192.0.2.2");
    private static readonly IPAddress Higher = IPAddress.Parse("192.0.2.3");
    private static readonly IPAddress Lower = IPAddress.Parse("192.0.2.1");
    private static readonly VirtualAddress Address = VirtualAddress.Parse("192.0.2.10/24");

    private VrrpRouter _router = null!;
    private ImmutableArray<VrrpOutput> _said = [];

    private void Given(VrrpConfig? config = null) => _router = VrrpRouter.Create(config ?? Config, Local);

    private static VrrpConfig Config => new() { VirtualRouterId = 51, Addresses = [Address] };

    private void At(double seconds, VrrpInput input) =>
        (_router, _said) = VrrpStateMachine.Step(_router, TimeSpan.FromSeconds(seconds), input);

    private static VrrpInput Advert(IPAddress source, byte priority, int intervalCs = 100, VrrpVersion version = VrrpVersion.V3) =>
        new VrrpInput.Received(new VrrpAdvertisement
        {
            Version = version,
            VirtualRouterId = 51,
            Priority = priority,
            IntervalCs = intervalCs,
            Source = source,
            Addresses = [Address.Address],
        });

    private void BecomeActive()
    {
        At(0, new VrrpInput.Startup());
        At(_router.NextTimer!.Value.TotalSeconds, new VrrpInput.TimersDue());
        Assert.Equal(VrrpState.Active, _router.State);
    }

    private bool Says<T>() where T : VrrpOutput => _said.Any(o => o is T);

    [Fact]
    public void Listens_for_the_active_down_interval_then_takes_over()
    {
        Given();
        At(0, new VrrpInput.Startup());
        Assert.Equal(VrrpState.Backup, _router.State);
        Assert.Equal(3.609375, _router.NextTimer!.Value.TotalSeconds, 6);
        At(3.609375, new VrrpInput.TimersDue());
        Assert.Collection(_said,
            o => Assert.IsType<VrrpOutput.Transition>(o),
            o => Assert.Equal(new VrrpOutput.SendAdvertisement(100), o),
            o => Assert.IsType<VrrpOutput.AddAddresses>(o),
            o => Assert.Equal(new VrrpOutput.Announce(5), o));
    }

    [Fact]
    public void The_owner_is_active_at_once()
    {
        Given(Config with { Priority = 255 });
        At(0, new VrrpInput.Startup());
        Assert.Equal(VrrpState.Active, _router.State);
    }

    [Theory]
    [InlineData(100, VrrpState.Active)]
    [InlineData(0, VrrpState.Initialize)]
    public void A_router_that_resumes_is_active_at_once_unless_it_has_a_fault(int priority, VrrpState state)
    {
        Given(Config with { Preempt = false, StartupDelay = TimeSpan.FromSeconds(30) });
        At(0, new VrrpInput.PriorityChanged(priority, "tracked"));
        At(0, new VrrpInput.Resume());
        Assert.Equal(state, _router.State);
        Assert.Equal(priority > 0, Says<VrrpOutput.SendAdvertisement>());
    }

    [Fact]
    public void Announcements_are_repeated_after_the_delay_and_after_a_heal()
    {
        Given();
        BecomeActive();
        Assert.Equal(3.609375 + 5, _router.AnnounceTimer!.Value.TotalSeconds, 6);
        At(8.7, new VrrpInput.TimersDue());
        Assert.Contains(new VrrpOutput.Announce(5), _said);
        Assert.Null(_router.AnnounceTimer);
        At(20, new VrrpInput.Healed("link up"));
        Assert.True(Says<VrrpOutput.Announce>());
        Assert.NotNull(_router.AnnounceTimer);
    }

    [Fact]
    public void The_received_interval_governs_skew_and_down_time()
    {
        Given();
        At(0, new VrrpInput.Startup());
        At(1, Advert(Higher, 150, intervalCs: 10));
        Assert.Equal(1 + 0.3609375, _router.ActiveDownTimer!.Value.TotalSeconds, 6);
        Assert.Contains(_said, o => o is VrrpOutput.Alarm { Kind: VrrpAlarm.IntervalMismatch });
        At(1.05, Advert(Higher, 150, intervalCs: 10));
        Assert.Empty(_said);
    }

    [Fact]
    public void Version_2_drops_another_interval()
    {
        Given(Config with { Version = VrrpVersion.V2 });
        At(0, new VrrpInput.Startup());
        At(1, Advert(Higher, 150, intervalCs: 200, version: VrrpVersion.V2));
        Assert.Equal(3.609375, _router.ActiveDownTimer!.Value.TotalSeconds, 6);
        At(1, Advert(Higher, 150, version: VrrpVersion.V2));
        Assert.Equal(4.609375, _router.ActiveDownTimer!.Value.TotalSeconds, 6);
    }

    [Fact]
    public void Priority_0_shortens_the_wait_to_skew()
    {
        Given();
        At(0, new VrrpInput.Startup());
        At(1, Advert(Higher, 150));
        At(2, Advert(Higher, 0));
        Assert.Equal(2.609375, _router.ActiveDownTimer!.Value.TotalSeconds, 6);
    }

    [Fact]
    public void A_backup_discards_lower_priority_and_so_preempts()
    {
        Given();
        At(0, new VrrpInput.Startup());
        for (var t = 1; t <= 3; t++)
            At(t, Advert(Higher, 50));
        At(3.61, new VrrpInput.TimersDue());
        Assert.Equal(VrrpState.Active, _router.State);
        Assert.Contains("preempted 192.0.2.3", _router.LastTransitionReason, StringComparison.Ordinal);
    }

    [Fact]
    public void Without_preemption_a_lower_active_router_stays()
    {
        Given(Config with { Preempt = false });
        At(0, new VrrpInput.Startup());
        At(3, Advert(Higher, 50));
        Assert.Equal(6.609375, _router.ActiveDownTimer!.Value.TotalSeconds, 6);
    }

    [Fact]
    public void Preempt_delay_counts_from_the_first_lower_advertisement()
    {
        Given(Config with { PreemptDelay = TimeSpan.FromSeconds(10) });
        At(0, new VrrpInput.Startup());
        for (var t = 1; t <= 10; t++)
            At(t, Advert(Higher, 50));
        Assert.Equal(13.609375, _router.ActiveDownTimer!.Value.TotalSeconds, 6);
        At(11, Advert(Higher, 50));
        At(12, Advert(Higher, 50));
        At(13.61, new VrrpInput.TimersDue());
        Assert.Equal(VrrpState.Active, _router.State);
    }

    [Fact]
    public void Start_up_delay_takes_over_from_nobody()
    {
        Given(Config with { Priority = 255, StartupDelay = TimeSpan.FromSeconds(30) });
        At(0, new VrrpInput.Startup());
        Assert.Equal(VrrpState.Backup, _router.State);
        At(5, Advert(Higher, 100));
        At(29, Advert(Higher, 100));
        At(29.5, Advert(Higher, 0));
        Assert.True(_router.ActiveDownTimer >= TimeSpan.FromSeconds(30));
    }

    [Fact]
    public void An_active_router_answers_a_lower_one_at_once_and_announces_again()
    {
        Given();
        BecomeActive();
        At(4, Advert(Lower, 100));
        Assert.Contains(new VrrpOutput.SendAdvertisement(100), _said);
        Assert.True(Says<VrrpOutput.Announce>());
        Assert.Equal(VrrpState.Active, _router.State);
        Assert.Equal(5, _router.AdverTimer!.Value.TotalSeconds, 6);
    }

    [Theory]
    [InlineData(100, true)]
    [InlineData(101, true)]
    [InlineData(99, false)]
    public void An_active_router_yields_to_higher_priority_or_equal_with_higher_address(byte priority, bool yields)
    {
        Given();
        BecomeActive();
        At(4, Advert(Higher, priority));
        Assert.Equal(yields ? VrrpState.Backup : VrrpState.Active, _router.State);
        Assert.Equal(yields, Says<VrrpOutput.RemoveAddresses>());
        Assert.DoesNotContain(new VrrpOutput.SendAdvertisement(0), _said);
    }

    [Fact]
    public void An_active_router_answers_every_priority_0_and_announces_once_an_interval()
    {
        Given();
        BecomeActive();
        At(4, Advert(Lower, 0));
        Assert.Equal<VrrpOutput>([new VrrpOutput.SendAdvertisement(100), new VrrpOutput.Announce(1)], _said);
        At(4.5, Advert(Lower, 0));
        Assert.Equal(new VrrpOutput.SendAdvertisement(100), Assert.Single(_said));
    }

    [Fact]
    public void Shutdown_says_priority_0_before_the_addresses_go()
    {
        Given();
        BecomeActive();
        At(5, new VrrpInput.Shutdown("stopped"));
        Assert.IsType<VrrpOutput.SendAdvertisement>(_said[0]);
        Assert.IsType<VrrpOutput.RemoveAddresses>(_said[1]);
        Assert.Equal(VrrpState.Initialize, _router.State);
        Assert.Null(_router.NextTimer);
        At(6, new VrrpInput.PriorityChanged(90, "late verdict"));
        Assert.Equal(VrrpState.Initialize, _router.State);
    }

    [Fact]
    public void A_fault_hands_over_and_its_end_returns_to_backup()
    {
        Given();
        BecomeActive();
        At(5, new VrrpInput.PriorityChanged(0, "interface eth0 is down"));
        Assert.Contains(new VrrpOutput.SendAdvertisement(0), _said);
        Assert.Equal(VrrpState.Initialize, _router.State);
        At(6, new VrrpInput.PriorityChanged(100, "interface eth0 is up"));
        Assert.Equal(VrrpState.Backup, _router.State);
    }

    [Fact]
    public void A_reload_moves_nothing_and_touches_only_what_changed()
    {
        Given();
        BecomeActive();
        var second = VirtualAddress.Parse("192.0.2.11/24");
        At(5, new VrrpInput.Reconfigured(Config with { Addresses = [Address, second] }));
        Assert.Equal(VrrpState.Active, _router.State);
        var added = Assert.Single(_said.OfType<VrrpOutput.AddAddresses>());
        Assert.Equal([second], added.Addresses);
        Assert.False(Says<VrrpOutput.RemoveAddresses>());
        At(6, new VrrpInput.Reconfigured(Config with { Addresses = [second], Priority = 42 }));
        Assert.Equal(42, _router.Priority);
        Assert.True(Says<VrrpOutput.RemoveAddresses>());
    }

    [Theory]
    [InlineData(VrrpVersion.V3, 100, VrrpVersion.V2, 100)]
    [InlineData(VrrpVersion.V2, 500, VrrpVersion.V2, 100)]
    [InlineData(VrrpVersion.V3, 1000, VrrpVersion.V3, 10)]
    public void While_settings_change_from_node_to_node_a_backup_follows_the_old_form_and_the_new(VrrpVersion before, int intervalBefore,
        VrrpVersion after, int intervalAfter)
    {
        Given(Config with { Version = before, AdvertisementIntervalCs = intervalBefore });
        At(0, new VrrpInput.Startup());
        At(1, Advert(Higher, 200, intervalBefore, before));
        At(2, new VrrpInput.Reconfigured(Config with { Version = after, AdvertisementIntervalCs = intervalAfter }));
        // The owner changes a second later.
        Assert.True(_router.NextTimer > TimeSpan.FromSeconds(3));
        At(2.9, Advert(Higher, 200, intervalBefore, before));
        Assert.Empty(_said);
        Assert.True(_router.NextTimer > TimeSpan.FromSeconds(3));
        At(3, Advert(Higher, 200, intervalAfter, after));
        Assert.Empty(_said);
        Assert.Equal(3 + VrrpTimers.ActiveDownInterval(after, 100, intervalAfter).TotalSeconds, _router.NextTimer!.Value.TotalSeconds, 6);
        // Later the old form is a mistake again.
        At(3.1, Advert(Higher, 200, intervalAfter, after));
        At(7.1, Advert(Higher, 200, intervalBefore, before));
        Assert.Contains(_said, said => said is VrrpOutput.Alarm { Kind: VrrpAlarm.VersionMismatch or VrrpAlarm.IntervalMismatch });
    }

    [Theory]
    [InlineData(50, false)]
    [InlineData(70, true)]
    public void New_settings_clear_an_alarm_and_it_comes_back_only_if_they_differ_too(int intervalCs, bool comesBack)
    {
        Given();
        At(0, new VrrpInput.Startup());
        At(1, Advert(Higher, 200, 50));
        At(1.1, new VrrpInput.Reconfigured(Config with { AdvertisementIntervalCs = intervalCs }));
        Assert.Contains(new VrrpOutput.AlarmsCleared(), _said);
        At(7, Advert(Higher, 200, 50));
        Assert.Equal(comesBack, _said.Any(said => said is VrrpOutput.Alarm { Kind: VrrpAlarm.IntervalMismatch }));
    }

    [Fact]
    public void An_owner_that_changes_its_interval_advertises_once_more_at_the_old_pace()
    {
        Given(Config with { AdvertisementIntervalCs = 10 });
        BecomeActive();
        At(5, new VrrpInput.Reconfigured(Config with { AdvertisementIntervalCs = 1000 }));
        Assert.Contains(new VrrpOutput.SendAdvertisement(100), _said);
        At(5.1, new VrrpInput.TimersDue());
        Assert.Contains(new VrrpOutput.SendAdvertisement(100), _said);
        At(5.2, new VrrpInput.TimersDue());
        Assert.Empty(_said);
    }

    [Fact]
    public void Strangers_are_alarmed_about_once_and_unicast_strangers_ignored()
    {
        Given();
        At(0, new VrrpInput.Startup());
        At(1, Advert(Local, 200));
        Assert.Contains(_said, o => o is VrrpOutput.Alarm { Kind: VrrpAlarm.OwnSourceAddress });
        Assert.Null(_router.ActiveRouter);
        At(2, Advert(Higher, 200, version: VrrpVersion.V2));
        Assert.Contains(_said, o => o is VrrpOutput.Alarm { Kind: VrrpAlarm.VersionMismatch });
        At(2, Advert(Higher, 100));
        Assert.Contains(_said, o => o is VrrpOutput.Alarm { Kind: VrrpAlarm.EqualPriority });
        At(3, Advert(Higher, 100));
        Assert.Empty(_said);

        Given(Config with { UnicastPeers = [Lower] });
        At(0, new VrrpInput.Startup());
        At(1, Advert(Higher, 200));
        Assert.Null(_router.ActiveRouter);
        At(1, Advert(Lower, 200));
        Assert.NotNull(_router.ActiveRouter);
    }

    [Fact]
    public void Fenced_waits_for_a_permit_and_ignores_higher_priorities()
    {
        Given(Config with { Fenced = true, Priority = 255 });
        At(0, new VrrpInput.Startup());
        Assert.Equal(VrrpState.Backup, _router.State);
        Assert.Null(_router.NextTimer);
        At(1, Advert(Higher, 0));
        Assert.Null(_router.NextTimer);
        At(2, new VrrpInput.Permit("lease"));
        Assert.Equal(VrrpState.Active, _router.State);
        At(3, Advert(Higher, 255));
        Assert.Equal(VrrpState.Active, _router.State);
        Assert.Contains(_said, o => o is VrrpOutput.Alarm { Kind: VrrpAlarm.UnfencedPeer });
        Assert.True(Says<VrrpOutput.Announce>());
        At(4, new VrrpInput.Revoke(Graceful: false, "deadline"));
        Assert.DoesNotContain(new VrrpOutput.SendAdvertisement(0), _said);
        Assert.True(Says<VrrpOutput.RemoveAddresses>());
    }

    [Theory]
    [InlineData(11, VrrpState.Backup)]
    [InlineData(16, VrrpState.Active)]
    public void A_holder_that_stays_active_without_its_lease_yields_to_the_next_holder_at_first(int heardAt, VrrpState state)
    {
        Given(Config with { Fenced = true });
        At(0, new VrrpInput.Startup());
        At(0, new VrrpInput.Permit("lease"));
        At(10, new VrrpInput.Reconfigured(Config));
        Assert.Equal(VrrpState.Active, _router.State);

        At(heardAt, Advert(Lower, 50));

        Assert.Equal(state, _router.State);
    }

    /// <summary>keepalived answers a lower priority at once, as this one does: together they filled the segment.</summary>
    [Fact]
    public void A_rival_that_insists_is_answered_once_an_interval()
    {
        Given(Config with { Fenced = true });
        At(0, new VrrpInput.Startup());
        At(0, new VrrpInput.Permit("lease"));
        var sent = 0;
        for (var ms = 1000; ms < 11_000; ms += 5)
        {
            At(ms / 1000.0, Advert(Higher, 200));
            sent += _said.Count(o => o is VrrpOutput.SendAdvertisement);
            At(ms / 1000.0, new VrrpInput.TimersDue());
            sent += _said.Count(o => o is VrrpOutput.SendAdvertisement);
        }
        Assert.InRange(sent, 10, 12);
        Assert.Equal(VrrpState.Active, _router.State);
    }

    [Theory]
    [InlineData(VrrpPacketError.Authentication, VrrpAlarm.Authentication, "--auth-pass")]
    [InlineData(VrrpPacketError.AuthenticationHeader, VrrpAlarm.Authentication, "AH")]
    [InlineData(VrrpPacketError.Checksum, VrrpAlarm.Checksum, "checksum")]
    [InlineData(VrrpPacketError.HopLimitNot255, VrrpAlarm.HopLimit, "255")]
    [InlineData(VrrpPacketError.Carp, VrrpAlarm.Carp, "CARP")]
    [InlineData(VrrpPacketError.TrailingData, VrrpAlarm.Malformed, "is malformed")]
    public void A_packet_that_does_not_count_is_explained_once_and_changes_nothing(VrrpPacketError refusal, VrrpAlarm kind, string says)
    {
        Given();
        BecomeActive();
        var packet = ((VrrpInput.Received)Advert(Higher, 200)).Advertisement with { Refusal = refusal };
        At(4, new VrrpInput.Received(packet));
        var alarm = Assert.IsType<VrrpOutput.Alarm>(Assert.Single(_said));
        Assert.Equal((kind, Higher), (alarm.Kind, alarm.Peer));
        Assert.Contains(says, alarm.Detail, StringComparison.Ordinal);
        Assert.Contains("Two routers may answer", alarm.Detail, StringComparison.Ordinal);
        At(5, new VrrpInput.Received(packet));
        Assert.DoesNotContain(_said, o => o is VrrpOutput.Alarm);
        Assert.Equal(VrrpState.Active, _router.State);
        Assert.Equal(refusal, _router.Heard[Higher].Advertisement.Refusal);
    }

    [Fact]
    public void Another_router_with_the_vrid_is_told_from_one_with_another_list()
    {
        Given(Config with { Addresses = [Address, VirtualAddress.Parse("192.0.2.11/24")] });
        At(0, new VrrpInput.Startup());
        At(1, Advert(Higher, 200));
        Assert.Contains(_said, o => o is VrrpOutput.Alarm { Kind: VrrpAlarm.AddressListMismatch });
        At(1, new VrrpInput.Received(
            ((VrrpInput.Received)Advert(Lower, 200)).Advertisement with { Addresses = [IPAddress.Parse("198.51.100.1")] }));
        Assert.Contains(_said, o => o is VrrpOutput.Alarm { Kind: VrrpAlarm.OtherRouter });
    }

    [Fact]
    public void An_interface_without_an_address_is_left_and_its_next_one_begins_anew()
    {
        Given();
        BecomeActive();
        At(5, new VrrpInput.LocalAddressChanged(Higher));
        Assert.Equal(new VrrpOutput.SendAdvertisement(100), Assert.Single(_said));
        At(6, new VrrpInput.InterfaceUnusable("no address"));
        Assert.True(Says<VrrpOutput.RemoveAddresses>());
        Assert.Equal((VrrpState.Initialize, false), (_router.State, _router.Started));
        At(7, new VrrpInput.Startup());
        Assert.Equal(VrrpState.Backup, _router.State);
    }

    [Fact]
    public void Excluded_addresses_move_and_are_not_advertised()
    {
        Given(Config with { Excluded = [VirtualAddress.Parse("2001:db8::10/64")] });
        BecomeActive();
        Assert.Equal(2, Assert.Single(_said.OfType<VrrpOutput.AddAddresses>()).Addresses.Count);
        Assert.Single(_router.Config.Addresses);
    }

    [Fact]
    public void Tracking_follows_keepalived_weights()
    {
        var up = new VrrpTrack { Name = "a", Weight = 10 };
        var down = new VrrpTrack { Name = "b", Weight = -20, Fall = 2 };
        Assert.Equal(110, VrrpTracking.EffectivePriority(100, [up, down]).Priority);
        down = down.Observe(false);
        Assert.True(down.Up);
        down = down.Observe(false);
        Assert.Equal(90, VrrpTracking.EffectivePriority(100, [up, down]).Priority);
        Assert.Equal(255, VrrpTracking.EffectivePriority(255, [up, down]).Priority);
        var fault = new VrrpTrack { Name = "eth0", Kind = VrrpTrackKind.Interface, Up = false };
        Assert.Equal((0, "interface eth0 is down"), VrrpTracking.EffectivePriority(255, [fault]));
        Assert.Equal(1, VrrpTracking.EffectivePriority(5, [down]).Priority);
        Assert.Equal(254, VrrpTracking.EffectivePriority(250, [up]).Priority);
    }

    [Theory]
    [InlineData(0, 0, 100)]
    [InlineData(0, 7, 0)]
    [InlineData(-10, 3, 70)]
    [InlineData(-10, -3, 130)]
    [InlineData(2, 20, 140)]
    [InlineData(-1, 253, 1)]
    [InlineData(-1, 254, 0)]
    [InlineData(int.MaxValue, int.MinValue, 0)]
    public void A_files_number_times_the_weight_is_added(int weight, int number, int priority)
    {
        var file = new VrrpTrack { Name = "/run/drain", Kind = VrrpTrackKind.File, Weight = weight };
        Assert.Equal(priority, VrrpTracking.EffectivePriority(100, [file.Read(number)]).Priority);
        Assert.Equal(100, VrrpTracking.EffectivePriority(100, [file.Read(number).Read(0)]).Priority);
    }

    [Fact]
    public void A_sync_group_stays_backup_while_one_member_hears_the_active_router()
    {
        var members = ImmutableArray.Create(VrrpRouter.Create(Config, Local),
            VrrpRouter.Create(Config with { VirtualRouterId = 52 }, Local));
        void Group(TimeSpan now, int member, VrrpInput input) => (members, _) = VrrpSyncGroup.Step(members, member, now, input);
        Group(TimeSpan.Zero, 0, new VrrpInput.Startup());
        Group(TimeSpan.Zero, 1, new VrrpInput.Startup());
        for (var second = 1; second <= 10; second++)
        {
            Group(TimeSpan.FromSeconds(second), 0, Advert(Higher, 200));
            Group(TimeSpan.FromSeconds(second), 1, new VrrpInput.TimersDue());
            Assert.All(members, m => Assert.Equal(VrrpState.Backup, m.State));
        }

        Group(members[0].NextTimer!.Value, 1, new VrrpInput.TimersDue());

        Assert.All(members, m => Assert.Equal(VrrpState.Active, m.State));
    }

    [Fact]
    public void A_sync_group_moves_together_and_waits_for_its_faulty_member()
    {
        var members = ImmutableArray.Create(VrrpRouter.Create(Config, Local),
            VrrpRouter.Create(Config with { VirtualRouterId = 52 }, Local));
        void Group(double seconds, int member, VrrpInput input) =>
            (members, _) = VrrpSyncGroup.Step(members, member, TimeSpan.FromSeconds(seconds), input);
        Group(0, 0, new VrrpInput.Startup());
        Group(0, 1, new VrrpInput.Startup());
        Group(3.61, 0, new VrrpInput.TimersDue());
        Assert.All(members, m => Assert.Equal(VrrpState.Active, m.State));
        Group(5, 1, new VrrpInput.PriorityChanged(0, "fault"));
        Assert.Equal(VrrpState.Backup, members[0].State);
        Group(9, 0, new VrrpInput.TimersDue());
        Assert.Equal(VrrpState.Backup, members[0].State);
        Group(10, 1, new VrrpInput.PriorityChanged(100, "mended"));
        Group(15, 0, new VrrpInput.TimersDue());
        Assert.All(members, m => Assert.Equal(VrrpState.Active, m.State));
    }
}
