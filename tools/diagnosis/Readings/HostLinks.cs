using System.Net;
using System.Text.RegularExpressions;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Tools.Diagnosis.Readings;

/// <summary>Tells the interfaces on which outside clients may arrive from those of containers and virtual machines. Pure.</summary>
internal static partial class HostLinks
{
    /// <param name="except">An interface index.</param>
    public static List<string> Uplinks(NamespaceReading host, int except) =>
    [
        .. host.Addresses.Where(entry => entry.Interface != except && !entry.Address.IsIPv6LinkLocal)
            .Select(entry => host.Link(host.NameOf(entry.Interface))).OfType<Link>()
            .Where(link => link is { IsUp: true, Kind: not ("dummy" or "macvlan") } && !Inner().IsMatch(link.Name)
                && link.Alias?.StartsWith("overlaynet", StringComparison.Ordinal) != true).Select(link => link.Name).Distinct(),
    ];

    public static List<IPNetwork> InnerSubnets(NamespaceReading host) =>
    [
        .. host.Addresses.Where(entry => Inner().IsMatch(host.NameOf(entry.Interface)))
            .Select(entry => NetworkPrefix.Containing(entry.Address, entry.PrefixLength)),
    ];

    [GeneratedRegex("^(lo$|docker|br-[0-9a-f]{12}$|podman|cni|virbr|lxc|lxd)")]
    private static partial Regex Inner();
}
