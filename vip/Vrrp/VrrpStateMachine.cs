using System.Collections.Immutable;
using System.Net;

namespace OverlayNet.Vip.Vrrp;

/// <summary>
/// RFC 9568 §6.4 (and RFC 3768 §6.4 for version 2) as a pure function: a state, the time and an input give the next
/// state and what to do. Beyond the RFCs: preempt delay, start-up delay, tracking, announcements repeated, and fenced
/// mode, where a permit replaces the peers' silence.
/// </summary>
public static class VrrpStateMachine
{
    public static (VrrpRouter Router, ImmutableArray<VrrpOutput> Outputs) Step(VrrpRouter router, TimeSpan now, VrrpInput input)
    {
        var step = new Stepper(router, now);
        step.Handle(input);
        return (step.Router, step.Outputs.ToImmutable());
    }

    /// <summary>Addresses compare as unsigned integers in network byte order (RFC 9568 §6.4.3).</summary>
    public static int CompareAddresses(IPAddress a, IPAddress b) =>
        a.GetAddressBytes().AsSpan().SequenceCompareTo(b.GetAddressBytes());

    private sealed class Stepper(VrrpRouter router, TimeSpan now)
    {
        public VrrpRouter Router = router;
        public readonly ImmutableArray<VrrpOutput>.Builder Outputs = ImmutableArray.CreateBuilder<VrrpOutput>();

        private VrrpConfig Config => Router.Config;

        public void Handle(VrrpInput input)
        {
            switch (input)
            {
                case VrrpInput.Startup:
                    Startup();
                    break;
                case VrrpInput.Resume:
                    Router = Router with { Started = true };
                    if (Router is { State: VrrpState.Initialize, Priority: > 0 })
                        BecomeActive("kept the addresses through a restart of the daemon");
                    break;
                case VrrpInput.Shutdown shutdown:
                    Router = Router with { Started = false };
                    Leave(VrrpState.Initialize, graceful: true, shutdown.Reason);
                    break;
                case VrrpInput.Received received:
                    Receive(received.Advertisement);
                    break;
                case VrrpInput.TimersDue:
                    RunTimers();
                    break;
                case VrrpInput.PriorityChanged changed:
                    ChangePriority(changed.Priority, changed.Reason);
                    break;
                case VrrpInput.LocalAddressChanged changed:
                    Router = Router with { LocalAddress = changed.Address };
                    if (Router.State == VrrpState.Active)
                        Advertise();
                    break;
                case VrrpInput.InterfaceUnusable unusable:
                    Router = Router with { Started = false };
                    Leave(VrrpState.Initialize, graceful: true, unusable.Reason);
                    break;
                case VrrpInput.Reconfigured reconfigured:
                    Reconfigure(reconfigured.Config);
                    break;
                case VrrpInput.Healed:
                    if (Router.State == VrrpState.Active)
                        Assert();
                    break;
                case VrrpInput.Permit permit:
                    if (Router.State != VrrpState.Active && Router.Started && Router.Priority > 0)
                        BecomeActive(permit.Reason);
                    break;
                case VrrpInput.Revoke revoke:
                    if (Router.State == VrrpState.Active)
                        Leave(VrrpState.Backup, revoke.Graceful, revoke.Reason);
                    break;
                case VrrpInput.GroupBecameActive group:
                    if (Router.State == VrrpState.Backup)
                        BecomeActive(group.Reason);
                    break;
                case VrrpInput.GroupLeftActive group:
                    if (Router.State == VrrpState.Active)
                        Leave(VrrpState.Backup, graceful: true, group.Reason);
                    break;
            }
        }

        private void Startup()
        {
            if (Router.Started)
                return;
            Router = Router with { Started = true, StartupUntil = now + Config.StartupDelay };
            if (Router.Priority > 0)
                EnterFromInitialize("started");
        }

        // RFC 9568 §6.4.1: the owner goes straight to Active, everyone else listens first.
        private void EnterFromInitialize(string reason)
        {
            if (Router.Priority == VrrpPacket.OwnerPriority && !Config.Fenced && now >= Router.StartupUntil)
            {
                BecomeActive(reason);
                return;
            }

            Transition(VrrpState.Backup, reason);
            Router = Router with { ActiveAdverIntervalCs = Config.AdvertisementIntervalCs, ActiveRouter = null, PreemptAt = null };
            RestartActiveDownTimer(Later(now, Router.StartupUntil));
        }

        private void RunTimers()
        {
            if (Router.AnnounceTimer is { } announceAt && now >= announceAt)
                RepeatAnnouncement();
            if (Router.AdverTimer is { } adverAt && now >= adverAt)
                Advertise();
            if (Router.ActiveDownTimer is { } downAt && now >= downAt)
                BecomeActive(TakeOverReason());
        }

        private string TakeOverReason() => (Router.ActiveRouter, Router.PreemptAt) switch
        {
            (null, _) => "no advertisement received from an active VRRP router",
            ({ } active, null) => $"no advertisement from {active.Source} for {ActiveDownInterval().TotalSeconds:0.###} s",
            ({ } active, _) => $"preempted {active.Source}, which has the lower priority {active.Priority}",
        };

        private void Receive(VrrpAdvertisement advertisement)
        {
            Remember(advertisement);
            if (Router.State == VrrpState.Initialize || !Acceptable(advertisement))
                return;
            if (Router.State == VrrpState.Backup)
                ReceiveAsBackup(advertisement);
            else
                ReceiveAsActive(advertisement);
        }

        private void Remember(VrrpAdvertisement advertisement)
        {
            var heard = Router.Heard;
            foreach (var (source, router) in heard)
                if (now - router.At > VrrpRouter.HeardFor)
                    heard = heard.Remove(source);
            if (heard.Count >= VrrpRouter.MaxHeard && !heard.ContainsKey(advertisement.Source))
                return;
            Router = Router with { Heard = heard.SetItem(advertisement.Source, new HeardRouter(advertisement, now)) };
        }

        private void ReceiveAsBackup(VrrpAdvertisement advertisement)
        {
            if (advertisement.Priority == VrrpPacket.ReleasePriority)
            {
                Router = Router with { PreemptAt = null };
                if (!Config.Fenced)
                    Router = Router with { ActiveDownTimer = Later(now, Router.StartupUntil) + Skew() };
                return;
            }

            var lower = advertisement.Priority < Router.Priority && (Config.Preempt || Router.Priority == VrrpPacket.OwnerPriority);
            if (lower)
            {
                Router = Router with { ActiveRouter = advertisement, PreemptAt = Router.PreemptAt ?? now + Config.PreemptDelay };
                if (now >= Router.PreemptAt && now >= Router.StartupUntil)
                    return;
            }
            else
                Router = Router with { ActiveRouter = advertisement, PreemptAt = null };

            Router = Router with { ActiveAdverIntervalCs = FollowedInterval(advertisement) };
            RestartActiveDownTimer(now);
        }

        private void ReceiveAsActive(VrrpAdvertisement advertisement)
        {
            if (Config.Fenced)
            {
                // The lease says who is right; neighbours that believed the other sender are told again.
                if (advertisement.Priority != VrrpPacket.ReleasePriority)
                    Insist();
                return;
            }

            if (advertisement.Priority == VrrpPacket.ReleasePriority)
            {
                // The sender was Active too, so neighbours may have learnt its MAC address. The advertisement is never left out:
                // the other Backups take over after their skew time.
                if (!Insist())
                    Advertise();
                return;
            }

            var loses = advertisement.Priority > Router.Priority || now < Router.YieldsUntil ||
                (advertisement.Priority == Router.Priority && CompareAddresses(advertisement.Source, Router.LocalAddress) > 0);
            if (!loses)
            {
                // Two Active Routers have met: the other believes us after one packet, the neighbours after an announcement.
                Insist();
                return;
            }

            // The winner may not have heard this router yet, and announces the addresses only if it does (keepalived's
            // higher_prio_send_advert). Priority 0 would make other Backups take over in turns while the winner hears nobody.
            Advertise();
            Leave(VrrpState.Backup, graceful: false, $"{advertisement.Source} advertises priority {advertisement.Priority}");
            Router = Router with { ActiveRouter = advertisement, ActiveAdverIntervalCs = FollowedInterval(advertisement) };
            RestartActiveDownTimer(now);
        }

        // RFC 9568 §7.1: what needs the configuration. A v2 interval that differs is dropped (RFC 3768 §7.1), a v3 one is followed.
        private bool Acceptable(VrrpAdvertisement advertisement)
        {
            var source = advertisement.Source;
            if (source.Equals(Router.LocalAddress))
                return Refuse(VrrpAlarm.OwnSourceAddress, source,
                    "received a VRRP advertisement with this node's own source address; " +
                        "check for a network loop or a duplicate IP address");
            // The others change as well, a moment earlier or later.
            if (Router.Former is { } former && now < former.Until)
                return Understands(Config, advertisement) || Understands(former.Config, advertisement);
            if (advertisement.Refusal != VrrpPacketError.None)
            {
                var (kind, detail) = VrrpRefusals.Of(advertisement, Config);
                return Refuse(kind, source, detail);
            }
            if (Config.UnicastPeers.Count > 0 && !Config.UnicastPeers.Contains(source))
                return Refuse(VrrpAlarm.UnknownPeer, source,
                    VrrpRefusals.Text(advertisement, Config, "the sender is not a configured unicast peer",
                        "add the sender with --partner, or stop the sender"));
            if (advertisement.Version != Config.Version)
                return Refuse(VrrpAlarm.VersionMismatch, source, VrrpRefusals.Text(advertisement, Config,
                    $"the sender uses VRRP version {(int)advertisement.Version}, but this node uses version {(int)Config.Version}",
                    "configure the same version on both routers"));
            if (advertisement.IntervalCs != Config.AdvertisementIntervalCs)
            {
                Raise(VrrpAlarm.IntervalMismatch, source, $"the peer advertises every {advertisement.IntervalCs * 10} ms, this node " +
                    $"every {Config.AdvertisementIntervalCs * 10} ms; configure the same VRRP advertisement interval on both");
                if (Config.Version == VrrpVersion.V2)
                    return false;
            }

            if (advertisement.Priority == VrrpPacket.OwnerPriority && Config.IsOwner)
                Raise(VrrpAlarm.SecondOwner, source,
                    "two VRRP routers have priority 255; use 255 only on the router that owns the addresses");
            else if (advertisement.Priority == Config.Priority && !Config.Fenced && !Config.AllowsEqualPriority)
                Raise(VrrpAlarm.EqualPriority, source,
                    $"this node and the peer both have priority {Config.Priority}, so the higher IP address wins; " +
                        "give each node a different priority");
            var addresses = advertisement.Addresses.ToHashSet();
            if (!Config.SharesAddressWith(advertisement))
                Raise(VrrpAlarm.OtherRouter, source, $"another virtual router uses " +
                    $"VRID {Config.VirtualRouterId}, for {string.Join(", ", advertisement.Addresses)}; " +
                        "change the VRID of one of the two routers");
            else if (!addresses.SetEquals(Config.Addresses.Select(a => a.Address)))
                Raise(VrrpAlarm.AddressListMismatch, source,
                    $"the peer advertises {string.Join(", ", advertisement.Addresses)}, this " +
                        $"node {string.Join(", ", Config.Addresses.Select(a => a.Address))}; configure the same addresses on both");
            if (Config.Fenced && Router.State == VrrpState.Active && advertisement.Priority != VrrpPacket.ReleasePriority)
                Raise(VrrpAlarm.UnfencedPeer, source,
                    $"a VRRP router advertises priority {advertisement.Priority} but does not hold this floating VIP's lease; " +
                    "stop that router, or change its VRID");
            return true;
        }

        private static bool Understands(VrrpConfig config, VrrpAdvertisement advertisement) =>
            advertisement.Refusal == VrrpPacketError.None && advertisement.Version == config.Version
            && (config.UnicastPeers.Count == 0 || config.UnicastPeers.Contains(advertisement.Source))
            && (config.Version == VrrpVersion.V3 || advertisement.IntervalCs == config.AdvertisementIntervalCs);

        private bool Refuse(VrrpAlarm kind, IPAddress peer, string detail)
        {
            Raise(kind, peer, detail);
            return false;
        }

        private void Raise(VrrpAlarm kind, IPAddress peer, string detail)
        {
            if (Router.Raised.Contains((kind, peer)) || Router.Raised.Count >= VrrpRouter.MaxRaised)
                return;
            Router = Router with { Raised = Router.Raised.Add((kind, peer)) };
            Outputs.Add(new VrrpOutput.Alarm(kind, peer, detail));
        }

        private void ChangePriority(int priority, string reason)
        {
            if (priority == Router.Priority)
                return;
            Router = Router with { Priority = priority };
            if (priority == 0)
                Leave(VrrpState.Initialize, graceful: true, reason);
            else if (Router.State == VrrpState.Initialize && Router.Started)
                EnterFromInitialize(reason);
        }

        private void Reconfigure(VrrpConfig config)
        {
            var before = Config;
            var delta = Router.Priority == 0 ? 0 : Router.Priority - before.Priority;
            if (!Router.Raised.IsEmpty)
                Outputs.Add(new VrrpOutput.AlarmsCleared());
            Router = Router with { Config = config.Validate(), Raised = [], Former = (before, now + VrrpRouter.FormerFor) };
            if (Router.Priority != 0)
                Router = Router with { Priority = config.IsOwner ? config.Priority : Math.Clamp(config.Priority + delta, 1, 254) };
            if (Router.State == VrrpState.Backup)
                RestartActiveDownTimer(Later(now, Router.StartupUntil));
            if (Router.State != VrrpState.Active)
                return;
            if (before.Fenced && !config.Fenced)
                Router = Router with { YieldsUntil = now + VrrpRouter.FormerFor };
            var gone = before.Owned.Except(config.Owned).ToArray();
            var come = config.Owned.Except(before.Owned).ToArray();
            if (gone.Length > 0)
                Outputs.Add(new VrrpOutput.RemoveAddresses(gone));
            // With the first address of a subnet the kernel may take off the others of that subnet.
            if (gone.Length > 0 || come.Length > 0)
                Outputs.Add(new VrrpOutput.AddAddresses(gone.Length > 0 ? config.Owned : come));
            Assert();
            // Once more at the old pace: should the others miss the first, they wait no longer than that.
            Router = Router with
            {
                AdverTimer = now + VrrpTimers.FromCentiseconds(Math.Min(before.AdvertisementIntervalCs, config.AdvertisementIntervalCs))
            };
        }

        private void BecomeActive(string reason)
        {
            Transition(VrrpState.Active, reason);
            Router = Router with { ActiveDownTimer = null, ActiveRouter = null, PreemptAt = null, YieldsUntil = null };
            Advertise();
            Outputs.Add(new VrrpOutput.AddAddresses(Config.Owned));
            Outputs.Add(new VrrpOutput.Announce(Config.Announcements.Count));
            Router = Router with { AnnounceTimer = now + Config.Announcements.RepeatDelay };
        }

        // The priority-0 advertisement goes first, while the address and the right to use it are still there.
        private void Leave(VrrpState to, bool graceful, string reason)
        {
            var wasActive = Router.State == VrrpState.Active;
            if (wasActive && graceful)
                Outputs.Add(new VrrpOutput.SendAdvertisement(VrrpPacket.ReleasePriority));
            if (wasActive)
                Outputs.Add(new VrrpOutput.RemoveAddresses(Config.Owned));
            Router = Router with { AdverTimer = null, AnnounceTimer = null, ActiveDownTimer = null, PreemptAt = null, ActiveRouter = null };
            if (Router.State != to)
                Transition(to, reason);
            if (to == VrrpState.Backup)
                RestartActiveDownTimer(now);
        }

        private void Advertise()
        {
            Outputs.Add(new VrrpOutput.SendAdvertisement((byte)Router.Priority));
            Router = Router with { AdverTimer = now + VrrpTimers.FromCentiseconds(Config.AdvertisementIntervalCs) };
        }

        private bool Insist()
        {
            if (now - Router.AssertedAt < VrrpTimers.FromCentiseconds(Config.AdvertisementIntervalCs))
                return false;
            Router = Router with { AssertedAt = now };
            Assert();
            return true;
        }

        private void Assert()
        {
            Advertise();
            Outputs.Add(new VrrpOutput.Announce(1));
            Router = Router with { AnnounceTimer = now + Config.Announcements.RepeatDelay };
        }

        private void RepeatAnnouncement()
        {
            var refresh = Config.Announcements.RefreshInterval;
            Outputs.Add(new VrrpOutput.Announce(Config.Announcements.Count));
            Router = Router with { AnnounceTimer = refresh > TimeSpan.Zero ? now + refresh : null };
        }

        private void Transition(VrrpState to, string reason)
        {
            Outputs.Add(new VrrpOutput.Transition(Router.State, to, reason));
            Router = Router with { State = to, LastTransitionAt = now, LastTransitionReason = reason };
        }

        // A fenced Backup waits for a permit, not for silence.
        private void RestartActiveDownTimer(TimeSpan from) =>
            Router = Router with { ActiveDownTimer = Config.Fenced ? null : from + ActiveDownInterval() };

        private int FollowedInterval(VrrpAdvertisement advertisement) =>
            Config.Version == VrrpVersion.V3 ? advertisement.IntervalCs : Config.AdvertisementIntervalCs;

        private TimeSpan Skew() => VrrpTimers.SkewTime(Config.Version, Router.Priority, Router.ActiveAdverIntervalCs);

        private TimeSpan ActiveDownInterval() =>
            VrrpTimers.ActiveDownInterval(Config.Version, Router.Priority, Router.ActiveAdverIntervalCs);

        private static TimeSpan Later(TimeSpan a, TimeSpan b) => a > b ? a : b;
    }
}
