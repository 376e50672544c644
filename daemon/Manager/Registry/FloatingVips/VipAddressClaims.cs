using System.Globalization;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Daemon.Registry;

/// <summary>Keeps floating addresses unique, and quarantines a released address while its holder may still use it.</summary>
internal static class VipAddressClaims
{
    public static FloatingVip ChangeAddresses(Draft draft, FloatingVip before, FloatingVip after)
    {
        var (old, fresh) = (FloatingVipRules.AddressesOf(before), FloatingVipRules.AddressesOf(after));
        if (!FamiliesOf(before).SetEquals(FamiliesOf(after)))
            throw Refuse.Invalid("invalid-field", "addresses", string.Join(", ", after.Addresses),
                "the address families (IPv4, IPv6) of an existing floating VIP cannot be changed",
                "keep the same address families, or create another floating VIP in the same --sync-group");
        foreach (var address in fresh.Except(old))
            ClaimAddress(draft, after, address);
        var gone = old.Except(fresh).ToList();
        Release(draft, before, gone, mayBeHeld: true);
        // Only this floating VIP's own holder can still answer for them, so it may take them back at once.
        var givenUp = before.GivenUp.Where(entry => entry.Value > draft.NowUnixMs && !fresh.Contains(IPAddress.Parse(entry.Key)))
            .ToDictionary();
        foreach (var address in gone)
            givenUp[address.ToString()] = QuarantineEnd(draft, before);
        return after with { GivenUp = givenUp };
    }

    public static void ClaimAddress(Draft draft, FloatingVip vip, IPAddress address)
    {
        var snapshot = draft.Snapshot;
        if (snapshot.Nodes.Values.FirstOrDefault(node => node.Address.Equals(address) || node.HostAddress.Equals(address))
            is { } owner)
            throw Refuse.Conflict("address-taken", "addresses", address.ToString(), $"this is the address of node '{owner.Name}'",
                "choose an unused address in the hosts' subnet");
        if (snapshot.NetworkContaining(address) is { } network)
            throw Refuse.Conflict("address-in-network", "addresses", address.ToString(),
                $"the address is inside overlay network '{network.Name}'",
                "choose an address in the hosts' subnet");
        var (taken, quarantinedUntil) = draft.State.VipAddresses[address];
        if (taken is not null)
            throw Refuse.Conflict("address-taken", "addresses", address.ToString(),
                $"floating VIP '{snapshot.Vips.GetValueOrDefault(taken)?.Name ?? taken}' already has this address",
                "choose another address, or remove that floating VIP first").HeldBy(Kinds.Vip.Key(taken));
        // By the moment it is known whose rest it is: another VIP may have had the address since.
        if (quarantinedUntil > draft.NowUnixMs && vip.GivenUp.GetValueOrDefault(address.ToString()) != quarantinedUntil)
            throw Refuse.Conflict(VipQuarantine.ErrorCode, "addresses", address.ToString(),
                "the address was released recently and is quarantined, because its last holder may still be using it",
                string.Create(CultureInfo.InvariantCulture,
                    $"try again in {Math.Ceiling((quarantinedUntil - draft.NowUnixMs) / 1000.0):0} s"));
        draft.GuardUnchanged(Keys.VipAddress(address));
        draft.Mark(Keys.VipAddress(address), vip.Id);
    }

    // Whoever holds the VIP may still answer for them.
    public static void Release(Draft draft, FloatingVip vip, IEnumerable<IPAddress> addresses, bool mayBeHeld)
    {
        foreach (var address in addresses)
        {
            if (mayBeHeld)
                draft.Mark(Keys.VipAddress(address), VipAddressTable.QuarantinedUntil(QuarantineEnd(draft, vip)));
            else
                draft.Release(Keys.VipAddress(address));
        }
    }

    private static long QuarantineEnd(Draft draft, FloatingVip vip) => draft.NowUnixMs + (long)Quarantine(vip).TotalMilliseconds;

    private static TimeSpan Quarantine(FloatingVip vip) => vip.Mode == FloatingVipMode.Vrrp ? FloatingVipRules.PlainChange :
        FloatingVipRules.LongestTtl + (vip.StoreLoss == StoreLoss.HoldAll ? FloatingVipRules.MaxHold : TimeSpan.Zero);

    private static HashSet<AddressFamily> FamiliesOf(FloatingVip vip) =>
        [.. vip.Addresses.Select(text => VirtualAddress.Parse(text).Address.AddressFamily)];
}
