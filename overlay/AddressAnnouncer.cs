using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Overlay;

/// <summary>
/// Tells this node's containers the MAC of each address that is new in a network, by gratuitous ARP and unsolicited neighbour
/// advertisements. One that has cached an earlier owner's MAC would send its answers there for half a minute. A container's own
/// announcement would not do: no broadcast leaves a node.
/// </summary>
internal sealed class AddressAnnouncer : IDisposable
{
    private readonly Dictionary<string, OverlayNetwork> _last = [];

    // Kept open, by the namespace's name: closing a packet socket waits for an RCU grace period, which is longer than an attach takes.
    private readonly Dictionary<string, (string Bridge, PacketSender Sender)> _senders = [];

    /// <summary>The addresses that <paramref name="after"/> has and <paramref name="before"/> has not, or not with that MAC.</summary>
    internal static List<(IPAddress Address, MacAddress Mac)> NewAddresses(OverlayNetwork before, OverlayNetwork after) =>
    [
        .. New(before.Endpoints, after.Endpoints,
            local => new[] { local.Address4, local.Address6 }.OfType<IPAddress>().Select(address => (address, local.Mac))),
        .. New(before.Remotes, after.Remotes, remote => remote.Addresses.Select(address => (address, remote.Mac))),
        .. New(before.ExtraNeighbours, after.ExtraNeighbours, extra => [(extra.Address, extra.Mac)]),
    ];

    /// <summary>Call it before the network is applied: a container that hears its own address announced logs a conflict.</summary>
    /// <param name="netns">The network's namespace; null: it is not built yet, and so nobody has cached anything.</param>
    /// <exception cref="KernelException">No socket could be opened.</exception>
    internal void Announce(OverlayNetwork network, NetworkNamespace? netns)
    {
        var before = _last.GetValueOrDefault(network.Netns);
        _last[network.Netns] = network;
        if (netns is null || before is null || ReferenceEquals(before, network) || NewAddresses(before, network) is not [_, ..] addresses
            || SenderOf(network.Netns, netns) is not { } sender)
            return;
        foreach (var (address, mac) in addresses)
            sender.TrySend(LinkAnnouncement.For(address, mac));
    }

    /// <summary>Closes the socket in a network's namespace, which would keep that alive.</summary>
    internal void Forget(string netns)
    {
        _last.Remove(netns);
        if (_senders.Remove(netns, out var open))
            open.Sender.Dispose();
    }

    public void Dispose()
    {
        foreach (var netns in _senders.Keys.ToList())
            Forget(netns);
    }

    private static IEnumerable<(IPAddress, MacAddress)> New<T>(IReadOnlyList<T> before, IReadOnlyList<T> after,
        Func<T, IEnumerable<(IPAddress, MacAddress)>> addressesOf) =>
        ReferenceEquals(before, after) ? [] : after.SelectMany(addressesOf).Except(before.SelectMany(addressesOf));

    /// <returns>Null: the bridge is missing.</returns>
    private PacketSender? SenderOf(string name, NetworkNamespace netns)
    {
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, netns);
        if (new RouteLinks(socket).Get(NetworkReconciler.BridgeName) is not { } link)
            return null;
        // Either may have been made again.
        var bridge = $"{netns.Identity}/{link.Index}";
        if (!_senders.TryGetValue(name, out var open) || open.Bridge != bridge)
        {
            open.Sender?.Dispose();
            _senders.Remove(name);
            _senders[name] = open = (bridge, netns.Run(() => new PacketSender(link.Index)));
        }
        return open.Sender;
    }
}
