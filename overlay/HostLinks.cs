using System.Net;
using System.Text.RegularExpressions;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Overlay;

/// <summary>The host's links, sorted by what its firewall needs to know about them. Pure.</summary>
internal sealed partial class HostLinks(IReadOnlyList<Link> links, IReadOnlyList<LinkAddress> addresses)
{
    /// <summary>What the default names of Docker's and podman's bridges start with.</summary>
    internal static readonly string[] RuntimePrefixes = ["docker", "br-", "podman", "cni-podman"];

    private readonly Dictionary<int, Link> _byIndex = links.ToDictionary(link => link.Index);

    internal IEnumerable<Link> All => links;

    /// <summary>Links that can receive routed packets: not the loopback, ports of bridges and bonds, or our own.</summary>
    internal IEnumerable<Link> Routed => links.Where(link => !link.Flags.HasFlag(LinkFlags.Loopback) && OwnerOf(link) is null
        && _byIndex.GetValueOrDefault(link.Master)?.Kind is not ("bridge" or "bond" or "team"));

    /// <summary>The links to the networks of every daemon on this host.</summary>
    internal IEnumerable<Link> Transits => links.Where(link => OwnerOf(link) is not null);

    /// <summary>Short ids of the nodes that have such a link.</summary>
    internal IEnumerable<string> Owners => links.Select(OwnerOf).OfType<string>().Distinct().Order(StringComparer.Ordinal);

    internal IEnumerable<Link> Bridges => links.Where(link => link.Kind == "bridge");

    /// <summary>Links that only look like a runtime's bridge by their prefix, such as <c>br-lan</c>.</summary>
    internal IEnumerable<Link> Lookalikes => Routed.Where(link => !RuntimeBridge().IsMatch(link.Name)
        && Array.Exists(RuntimePrefixes, prefix => link.Name.StartsWith(prefix, StringComparison.Ordinal)));

    /// <summary>VNIs of other programs' VXLAN devices on a port.</summary>
    internal IEnumerable<int> OtherVnis(int port) =>
        links.Where(link => link.Vxlan?.Port == port).Select(link => link.Vxlan!.Vni).Distinct().Order();

    /// <summary>Bridges that lead only to this host's containers and virtual machines, not to a LAN.</summary>
    internal IEnumerable<Link> LocalBridges(IPAddress nodeAddress)
    {
        var wired = links.Where(link => link.Kind is not ("veth" or "tun" or "dummy")).Select(link => link.Master).ToHashSet();
        var underlay = Having(nodeAddress);
        return Bridges.Where(bridge => !wired.Contains(bridge.Index) && bridge != underlay);
    }

    /// <summary>The link with an address, other than the loopback; null: there is none.</summary>
    internal Link? Having(IPAddress address) => addresses.Where(entry => entry.Address.Equals(address))
        .Select(entry => _byIndex.GetValueOrDefault(entry.Interface))
        .FirstOrDefault(link => link?.Flags.HasFlag(LinkFlags.Loopback) == false);

    private static string? OwnerOf(Link link) =>
        link.Kind == "veth" && TransitName().Match(link.Name) is { Success: true } name ? name.Groups[1].Value : null;

    [GeneratedRegex("^" + TransitReconciler.OutsidePrefix + "([0-9a-z]{6})[0-9a-f]{6}x?$")]
    private static partial Regex TransitName();

    [GeneratedRegex("^(docker[0-9]+|docker_gwbridge|br-[0-9a-f]{12}|(cni-)?podman[0-9]+)$")]
    private static partial Regex RuntimeBridge();
}
