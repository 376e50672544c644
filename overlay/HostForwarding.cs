using System.Globalization;
using System.Net.Sockets;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Overlay;

/// <summary>
/// Turns forwarding on for our traffic without making the host a router. Pure.
/// <para>
/// The kernel treats any value but 0 as on, and every other program writes 1. So we write 2, and the value itself says whose it is: while
/// it is 2, only our traffic may be forwarded, and removal may turn it off. When Docker, libvirt or the operator writes 1, it is theirs.
/// </para>
/// <para>
/// IPv4 is turned on link by link and <c>ip_forward</c> stays 0. Docker sets its DROP policy only when it finds 0 there. IPv6 has one
/// switch
/// for all links; its per-link setting only chooses between host and router behaviour, and is left as it was.
/// </para>
/// </summary>
internal sealed class HostForwarding
{
    internal const string All4 = "net/ipv4/ip_forward", All6 = "net/ipv6/conf/all/forwarding";
    private const int Off = 0, On = 1, Ours = 2;
    private readonly Dictionary<(AddressFamily, int), int> _values = [];
    private readonly HostLinks _links;
    private readonly Func<string, string?> _read;

    /// <param name="read">Reads a sysctl of the host.</param>
    /// <param name="ipv4">What to do for this family.</param>
    /// <param name="ipv6">The same.</param>
    internal HostForwarding(HostLinks links, IEnumerable<LinkForwarding> values, Func<string, string?> read, Need ipv4, Need ipv6)
    {
        (_links, _read) = (links, read);
        foreach (var value in values)
            _values[(value.Family, value.Interface)] = value.Value;
        Plan4(ipv4);
        Plan6(ipv6);
    }

    /// <summary>Links that forward IPv4 only because of us, now or after <see cref="Enable"/>.</summary>
    internal List<string> Guarded4 { get; } = [];

    /// <summary>The links that may route IPv6 while it is on only because of us; null: it is not.</summary>
    internal List<string>? Routers6 { get; private set; }

    /// <summary>Sysctls to write before the firewall rules are changed, in order.</summary>
    internal List<(string Name, string Value)> Disable { get; } = [];

    /// <summary>Sysctls to write once the firewall rules are in place, in order.</summary>
    internal List<(string Name, string Value)> Enable { get; } = [];

    private void Plan4(Need need)
    {
        var all = need.TakesOver ? Off : Value4(LinkForwarding.All);
        if (need.TakesOver)
            Disable.Add((All4, Text(Off)));
        foreach (var link in _links.Routed)
        {
            var name = $"net/ipv4/conf/{link.Name}/forwarding";
            var value = need.TakesOver ? Off : Value4(link.Index);
            // Turning ip_forward on sets every link to 1, so ours was written just after that, from an older reading.
            if (value == Ours && all == On)
            {
                Disable.Add((name, Text(On)));
                continue;
            }
            // On a router, a link that does not forward is the operator's choice.
            if (value == Off && all == Off && need.Wanted)
                Enable.Add((name, Text(Ours)));
            else if (value != Ours)
                continue;
            if (need.Wanted || need.Shared)
                Guarded4.Add(link.Name);
            else
                Disable.Add((name, Text(Off)));
        }
        Enable.AddRange(_links.Transits.Where(link => need.Wanted && (need.TakesOver || Value4(link.Index) == Off))
            .Select(link => ($"net/ipv4/conf/{link.Name}/forwarding", Text(On))));
    }

    private void Plan6(Need need)
    {
        var all = Value6(LinkForwarding.All);
        if (all != Ours && !need.TakesOver && !(all == Off && need.Wanted))
            return;
        var links = (
            from link in _links.All.Select(link => (link.Name, link.Index)).Append((Name: "default", Index: LinkForwarding.Default))
            let was = Value6(link.Index)
            where was is not null
            select (link.Name, Was: was.Value, Value: need.TakesOver || was == Ours ? Off : was.Value)).ToList();
        // Since Linux 6.17 a single link can route.
        var forced = _links.Routed.Select(link => link.Name).Where(link => _read(Name6(link, "force_forwarding")) == "1").ToList();
        if (!need.Wanted && !need.Shared)
        {
            // This turns every link's settings off too.
            Disable.Add((All6, Text(Off)));
            Disable.AddRange(links.Where(link => link.Value != Off).Select(link => (Name6(link.Name, "forwarding"), Text(link.Value))));
            Disable.AddRange(forced.Select(link => (Name6(link, "force_forwarding"), Text(On))));
            return;
        }
        Routers6 = forced;
        // Turning forwarding on deletes the routes from router advertisements, except on links with accept_ra 2.
        var listening =
            all == Ours ? [] : _links.Routed.Select(link => Name6(link.Name, "accept_ra")).Where(name => _read(name) == "1").ToList();
        Enable.AddRange(listening.Select(name => (name, "2")));
        if (all != Ours)
            Enable.Add((All6, Text(Ours)));
        Enable.AddRange(links.Where(link => all != Ours || link.Was == Ours)
            .Select(link => (Name6(link.Name, "forwarding"), Text(link.Value))));
        Enable.AddRange(listening.Select(name => (name, "1")));
    }

    private int? Value4(int link) => _values.TryGetValue((AddressFamily.InterNetwork, link), out var value) ? value : null;

    private int? Value6(int link) => _values.TryGetValue((AddressFamily.InterNetworkV6, link), out var value) ? value : null;

    private static string Name6(string link, string setting) => $"net/ipv6/conf/{link}/{setting}";

    private static string Text(int value) => value.ToString(CultureInfo.InvariantCulture);

    /// <param name="Wanted">A network of this node has egress in this family.</param>
    /// <param name="Shared">Another daemon on this host has networks: nothing is turned off.</param>
    /// <param name="TakesOver">Forwarding is on for all links, and the operator has said that an earlier release did that.</param>
    internal readonly record struct Need(bool Wanted, bool Shared = false, bool TakesOver = false);
}
