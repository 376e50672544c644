using System.Net;
using OverlayNet.Daemon.Planners;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Daemon.FloatingVips;

/// <summary>The floating VIPs that the previous process held, and that this one may continue to hold. Not thread-safe.</summary>
internal sealed class InheritedVips
{
    private readonly HashSet<IPAddress> _addresses;
    private List<FloatingVipPlan> _plain;

    /// <param name="addresses">What the host had when this process started.</param>
    /// <param name="isOurs">Whether the daemon has added an address.</param>
    public InheritedVips(IReadOnlyList<FloatingVipPlan> plans, IReadOnlyList<Link> links, IReadOnlyList<LinkAddress> addresses,
        Func<LinkAddress, bool> isOurs)
    {
        _addresses = [.. addresses.Select(address => address.Address)];
        var ours = addresses.Where(isOurs).ToLookup(address => address.Interface);
        _plain = [.. plans.Where(plan => plan is { Fenced: false, Unfit: null } && plan.Members.All(CanResume))];

        bool CanResume(VrrpMember member) => Named(member.AddressInterface ?? member.Interface) is { } link
            && (member.AddressInterface is null || link.Parent == Named(member.Interface)?.Index)
            && VrrpRestart.CanResume(member.Config, ours[link.Index]);

        Link? Named(string name) => links.FirstOrDefault(link => link.Name == name);
    }

    public static InheritedVips None => new([], [], [], _ => false);

    /// <summary>The sets in plain VRRP whose addresses, routes and macvlans stay in place.</summary>
    public IReadOnlyList<FloatingVipPlan> Plain => _plain;

    /// <summary>Whether a set that starts now continues the previous process's.</summary>
    public bool Resumes(FloatingVipPlan plan) => plan.Fenced
        ? plan.HasLease && plan.Gate.Addresses.Count(_addresses.Remove) > 0
        : _plain.Exists(kept => kept.Set == plan.Set);

    /// <summary>The sets in plain VRRP have had their one chance to resume.</summary>
    /// <returns>What <see cref="Plain"/> was.</returns>
    public IReadOnlyList<FloatingVipPlan> ForgetPlain() => Interlocked.Exchange(ref _plain, []);
}
