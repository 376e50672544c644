using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Balancers.Nft;

/// <summary>
/// Flows that connection tracking keeps on a server after the maps left it: they may go on until a deadline, UDP flows to a removed server
/// not at all (nothing would ever tell the sender).
/// </summary>
internal sealed class FlowKeeper(TimeProvider time)
{
    internal readonly record struct Pair(IPAddress Vip, IPAddress Server);

    private readonly Dictionary<(string Network, Pair Pair), DateTimeOffset> _deadlines = [];

    // Pairs with a deadline whose server is still listed, such as a stopping container, and may have UDP flows.
    private readonly HashSet<(string Network, Pair Pair)> _watched = [];

    /// <summary>The next deadline.</summary>
    internal DateTimeOffset? Next => _deadlines.Count == 0 ? null : _deadlines.Values.Min();

    internal void Begin(string network, IPAddress vip, IPAddress server, int drainSeconds) =>
        _deadlines.TryAdd((network, new Pair(vip, server)), time.GetUtcNow() + TimeSpan.FromSeconds(drainSeconds));

    internal void Cancel(string network, IPAddress vip, IPAddress server) => _deadlines.Remove((network, new Pair(vip, server)));

    internal void WatchForRemoval(string network, Pair pair) => _watched.Add((network, pair));

    /// <summary>The watched pairs of a network whose server has been removed; they are not watched after this call.</summary>
    internal HashSet<Pair> TakeRemoved(VipNetwork network)
    {
        var removed = _watched.Where(key => key.Network == network.Id && _deadlines.ContainsKey(key) && !IsListed(key.Pair, network))
            .Select(key => key.Pair).ToHashSet();
        _watched.RemoveWhere(key => !_deadlines.ContainsKey(key) || (key.Network == network.Id && removed.Contains(key.Pair)));
        return removed;
    }

    /// <summary>The pairs of a network whose time is over; they are forgotten with this call.</summary>
    internal HashSet<Pair> TakeDue(string network)
    {
        var now = time.GetUtcNow();
        var due = _deadlines.Where(entry => entry.Key.Network == network && entry.Value <= now).Select(entry => entry.Key.Pair).ToHashSet();
        foreach (var pair in due)
            _deadlines.Remove((network, pair));
        return due;
    }

    internal void Forget(string network)
    {
        foreach (var key in _deadlines.Keys.Where(key => key.Network == network).ToList())
            _deadlines.Remove(key);
    }

    /// <summary>Ends flows: all of the due pairs, and UDP ones of the removed.</summary>
    internal static int Cut(NetworkNamespace netns, VipNetwork network, HashSet<Pair> due, HashSet<Pair> removed)
    {
        using var conntrack = Conntrack.Open(netns);
        return conntrack.Delete([.. conntrack.List().Where(flow => flow.HasDestinationNat && PairOf(flow, network) is { } pair
            && (due.Contains(pair) || flow.Original.Protocol != VipPort.Tcp && removed.Contains(pair)))]);
    }

    /// <summary>Null for a published port's flow where VIPs are looked at, and the other way round.</summary>
    internal static Pair? PairOf(TrackedFlow flow, VipNetwork network)
    {
        var asked = flow.Original;
        if (network.PublishedProtocol is not { } protocol)
            return new Pair(asked.Destination, flow.Reply.Source);
        var family = asked.Destination.AddressFamily == AddressFamily.InterNetwork ? NfFamily.IPv4 : NfFamily.IPv6;
        return asked.Protocol != protocol
            || (family == NfFamily.IPv4 ? network.Subnet4 : network.Subnet6)?.Contains(asked.Destination) == true
            ? null
            : new Pair(NftSchema.Of(asked.DestinationPort, family), flow.Reply.Source);
    }

    private static bool IsListed(Pair pair, VipNetwork network) => network.Services.Any(service => service.Addresses.Contains(pair.Vip)
        && service.RealServers.Any(server => pair.Server.Equals(server.Address4) || pair.Server.Equals(server.Address6)));
}
