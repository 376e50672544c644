using System.Net;
using OverlayNet.Kernel;

namespace OverlayNet.Tools.Import.Docker;

/// <summary>Subnets with their users, which can be searched for an overlap without going through all of them.</summary>
internal sealed class UsedSubnets
{
    // The second has every prefix that contains a used subnet.
    private readonly Dictionary<IPNetwork, string> _exact = [], _wider = [];

    public UsedSubnets(IEnumerable<(IPNetwork Subnet, string User)> used)
    {
        foreach (var (subnet, user) in used)
            Add(subnet, user);
    }

    public void Add(IPNetwork subnet, string user)
    {
        _exact.TryAdd(subnet, user);
        foreach (var prefix in Containing(subnet))
        {
            if (!_wider.TryAdd(prefix, user))
                break;
        }
    }

    /// <returns>Null: it overlaps none.</returns>
    public string? UserOf(IPNetwork subnet) => _wider.GetValueOrDefault(subnet)
        ?? Containing(subnet).Select(_exact.GetValueOrDefault).FirstOrDefault(user => user is not null);

    private static IEnumerable<IPNetwork> Containing(IPNetwork subnet) => Enumerable.Range(0, subnet.PrefixLength + 1)
        .Select(bits => NetworkPrefix.Containing(subnet.BaseAddress, subnet.PrefixLength - bits));
}
