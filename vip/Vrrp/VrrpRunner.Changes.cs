using OverlayNet.Kernel;

namespace OverlayNet.Vip.Vrrp;

/// <summary>What changes under running virtual routers: their settings, and what others do to the interfaces.</summary>
public sealed partial class VrrpRunner
{
    // A DHCP client may take the old address off before it has the new one.
    private static readonly TimeSpan AddressTimeout = TimeSpan.FromSeconds(1);
    private readonly Dictionary<int, TimeSpan> _withoutAddress = [];
    private readonly Dictionary<int, MacAddress?> _macs = [];

    /// <summary>Takes new settings, one a member; interfaces, VRIDs and families stay, and so does the state. Safe from any
    /// thread.</summary>
    /// <param name="between">Run when the addresses that go are gone, before those that come are there.</param>
    public void Reconfigure(IReadOnlyList<VrrpConfig> configs, Action? between = null) => Post(() =>
    {
        for (var i = 0; i < _routers.Length; i++)
        {
            if (_routers[i].State == VrrpState.Active
                && _routers[i].Config.Owned.Except(configs[i].Owned).ToArray() is { Length: > 0 } gone)
                _interfaces[i].Remove(gone, all: false);
        }
        between?.Invoke();
        for (var i = 0; i < _routers.Length; i++)
        {
            var config = configs[i] with { Fenced = _routers[i].Config.Fenced };
            _interfaces[i].Reconfigure(config);
            if (_routers[i].Started && _interfaces[i].PrimaryAddress(config.Owned, _routers[i].LocalAddress) is { } source
                && !source.Equals(_routers[i].LocalAddress))
                Step(i, new VrrpInput.LocalAddressChanged(source));
            Step(i, new VrrpInput.Reconfigured(config));
            if (_routers[i].State == VrrpState.Active)
                Route(i);
        }
    });

    /// <summary>Looks at the interfaces again, because something there has changed. Safe from any thread.</summary>
    public void Look() => Post(() =>
    {
        // After a sleep the deadline may be past: what was owned then must not be put back.
        RunTimers();
        for (var i = 0; i < _routers.Length; i++)
        {
            if (!_routers[i].Started)
                continue;
            try
            {
                LookAt(i);
            }
            catch (KernelException e)
            {
                Step(i, new VrrpInput.InterfaceUnusable(e.Message));
            }
        }
    });

    // Idempotent: what is there already stays.
    private void Route(int member)
    {
        foreach (var problem in _interfaces[member].Routing.Set(_routers[member].Config.Routes, _routers[member].Config.Rules))
            _observer?.Invoke(member, new VrrpOutput.Alarm(VrrpAlarm.RouteMissing, _routers[member].LocalAddress, problem));
    }

    private void LookAt(int member)
    {
        var router = _routers[member];
        var seen = _interfaces[member].Look(router.Config.Owned, router.LocalAddress);
        if (seen.Primary is null)
        {
            if (!_withoutAddress.TryAdd(member, BootClock.Now) && BootClock.Now >= _withoutAddress[member] + AddressTimeout)
                Step(member, new VrrpInput.InterfaceUnusable("the interface has no source address for VRRP advertisements"));
            return;
        }
        _withoutAddress.Remove(member);
        if (!seen.Primary.Equals(router.LocalAddress))
            Step(member, new VrrpInput.LocalAddressChanged(seen.Primary));

        var moved = _macs.TryGetValue(member, out var mac) && mac != seen.Mac;
        _macs[member] = seen.Mac;
        if (_routers[member].State != VrrpState.Active)
            return;
        if (seen.Ahead.Count > 0)
        {
            // The node's own address was added after them. Added again, they stop being the source of its connections.
            _interfaces[member].Remove(seen.Ahead, all: false);
            _interfaces[member].Add(seen.Ahead, AddressLifetime(member));
        }
        if (seen.Missing.Count > 0)
        {
            // With a fence the next renewal gives them their time.
            _interfaces[member].Add(seen.Missing, _leaseLifetime is null ? AddressLifetime(member) : TimeSpan.FromSeconds(1));
            var text = $"{string.Join(", ", seen.Missing)} was removed " +
                $"from {_config[member].AddressInterface ?? _config[member].Interface} by another program, and restored; "
                + "configure the network manager to keep the address (systemd-networkd: KeepConfiguration=yes)";
            _observer?.Invoke(member, new VrrpOutput.Alarm(VrrpAlarm.AddressesRemoved, router.LocalAddress, text));
            Step(member, new VrrpInput.Healed("the floating VIP's addresses were restored"));
        }
        else if (moved)
        {
            Step(member, new VrrpInput.Healed("the interface's MAC address changed"));
        }
        // They go with a link that was down, or with their source address.
        Route(member);
    }
}
