using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Tools.Capture.Cluster;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Capture.Selections;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture.Live;

/// <summary>What a link is called as a capture point.</summary>
/// <param name="Order">Points are listed from the containers outwards.</param>
internal sealed record PointPlan(string Name, string Description, int Order)
{
    public bool IsContainer => Order == 0;

    public bool IsPromiscuous { get; init; }

    /// <summary>The object's packets cannot be captured without it.</summary>
    public bool IsEssential { get; init; }
}

/// <summary>Decides which links are capture points, from a scope, the registry and the host's addresses. Pure.</summary>
internal sealed class PointPlanner(CaptureScope scope, ClusterView view, string nodeId, IReadOnlyList<LinkAddress> hostAddresses)
{
    public const string Underlay = "underlay";
    private const string PortPrefix = "ve";
    private readonly ILookup<int, LinkAddress> _addresses = hostAddresses.ToLookup(address => address.Interface);
    private readonly Node? _self = view.Node(nodeId);

    private bool IsNetworkHere { get; } = scope.Network is { } network && Selection.HasEndpointsOn(view, network.Id, nodeId);

    /// <summary>The pinned namespace of each tap that is needed; null for the host's.</summary>
    public IEnumerable<(TapKind Kind, string? Netns)> Taps
    {
        get
        {
            if (scope.Network is { } network)
                yield return (TapKind.Network, ObjectNames.Netns(nodeId, network));
            if (scope.HasVxlan && (scope.Network?.Encrypted ?? view.Snapshot.Networks.Any(one => one.Encrypted)))
                yield return (TapKind.WireGuard, ObjectNames.TunnelNetns(nodeId));
            if (scope.HasVxlan || scope.HostFilter is not null)
                yield return (TapKind.Host, null);
        }
    }

    /// <summary>Whether the object's packets can pass that namespace now. None pass a node that has left the cluster.</summary>
    public bool Needs(TapKind kind) => Taps.Any(tap => tap.Kind == kind) && (kind == TapKind.Host ? _self is not null : IsNetworkHere);

    /// <summary>A container's port whose endpoint is not in the registry, because it is not there yet or has been removed.</summary>
    public bool IsUnknownPort(TapKind kind, Link link) =>
        kind == TapKind.Network && IsPort(link) && !view.EndpointsByPort.Contains(link.Name);

    /// <returns>Null: the link is not captured.</returns>
    public PointPlan? Plan(Tap tap, Link link) => tap.Kind switch
    {
        TapKind.Network => InNetwork(link, scope.Network!),
        TapKind.WireGuard => link.Name == ObjectNames.TunnelDevice(nodeId, 0) || link.Name == ObjectNames.TunnelDevice(nodeId, 1)
            ? new("wireguard", "WireGuard device of this node, decrypted", 3) { IsEssential = IsNetworkHere && scope.Network!.Encrypted }
            : null,
        _ => OnHost(link, tap.Present.Any(one => IsUnderlay(one.Link))),
    };

    private static bool IsPort(Link link) => link.Name.StartsWith(PortPrefix, StringComparison.Ordinal);

    private static PointPlan Uplink(Network network) =>
        new($"{network.Name}/uplink", $"link between network {network.Name} and the host", 2);

    private PointPlan? InNetwork(Link link, Network network) => scope.OnlyLinks?.Contains(link.Name) == false ? null : link.Name switch
    {
        ObjectNames.Tunnel =>
            new($"{network.Name}/vxlan", $"VXLAN device of network {network.Name}, VNI {Text.Number(network.Vni)}, before encapsulation", 1)
            { IsEssential = IsNetworkHere },
        ObjectNames.Uplink => Uplink(network),
        _ when link.Name.StartsWith(ObjectNames.PeerLinkPrefix, StringComparison.Ordinal) =>
            new($"{network.Name}/{link.Name}", $"link between network {network.Name} and a peer cluster", 2),
        _ when IsPort(link) && (view.EndpointsByPort[link.Name].FirstOrDefault()?.Name ?? link.Name) is var name =>
            new(name, $"{CaptureInterface.PortDescription} of endpoint {name} in network {network.Name}", 0),
        _ => null,
    };

    // With the node's address on a loopback or dummy interface, its traffic may leave through any other.
    private bool IsUnderlay(Link link) => link.CarriesTraffic
        && _addresses[link.Index].Any(address => address.Address.Equals(_self?.HostAddress));

    private bool HasGlobalAddress(int link) => _addresses[link].Any(address => !address.Address.IsIPv6LinkLocal);

    private PointPlan? OnHost(Link link, bool hasUnderlay)
    {
        if (IsUnderlay(link))
            return new(Underlay, "underlay interface of this node", 4) { IsPromiscuous = true, IsEssential = true };
        // Containers and the host itself reach a floating VIP of this node without passing its segment.
        if (link.Flags.HasFlag(LinkFlags.Loopback))
            return scope.SegmentAddress is null ? null : new(link.Name, "loopback interface of this node", 5);
        if (link.Name.StartsWith(ObjectNames.TransitPrefix + ObjectNames.ShortId(nodeId), StringComparison.Ordinal))
            return scope.SegmentAddress is not null
                && view.Snapshot.Networks.FirstOrDefault(one => link.Name == ObjectNames.TransitLink(nodeId, one)) is { } network
                ? Uplink(network)
                : null;
        // A macvlan's frames pass its parent, which is captured if it has an address too.
        if (link.Kind == "dummy" || (link is { Kind: "macvlan", LinkNetnsId: null } && link.Name != scope.SegmentInterface
            && HasGlobalAddress(link.Parent)))
            return null;
        var isSegment = scope.SegmentInterface is { } name ? link.Name == name : scope.SegmentAddress is { } vip
            && _addresses[link.Index].Any(address => NetworkPrefix.Containing(address.Address, address.PrefixLength).Contains(vip));
        // The route to another node, or its route back, need not use the interface that has this node's address.
        var isRouted = link.IsUp && (HasGlobalAddress(link.Index) || (!hasUnderlay && link.Master == 0 && _addresses.Contains(link.Index)));
        return isSegment || isRouted
            ? new(link.Name, $"interface {link.Name} of this node", 5) { IsPromiscuous = isSegment, IsEssential = isSegment }
            : null;
    }
}
