using System.Net;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Balancers;

/// <summary>Which conntrack entries of a network have to be read. Each includes the ones before it.</summary>
internal enum FlowScope
{
    None,

    /// <summary>UDP and ICMP in the network's own namespace.</summary>
    Network,

    /// <summary>UDP and ICMP in the containers too.</summary>
    Containers,

    /// <summary>TCP too.</summary>
    Connections,
}

/// <summary>
/// Decides whether a tracked flow still agrees with one network's services, and keeps the drain deadlines. The services in
/// <see cref="VipNetwork.Services"/> are those that nftables translates. Does not touch the kernel.
/// </summary>
internal sealed class FlowRules(VipNetwork initial)
{
    // Reading a namespace's entries walks the kernel's whole table, so searches that can only find a ping are collected for this long.
    private static readonly TimeSpan PingSearchDelay = TimeSpan.FromSeconds(1);
    private readonly Dictionary<IPAddress, Target> _targets = [];
    private readonly Dictionary<(IPAddress Vip, IPAddress Server), DateTimeOffset> _deadlines = [];

    // Drained backends that are still listed, after their deadline.
    private readonly HashSet<(IPAddress Vip, IPAddress Server)> _expired = [];

    // VIPs that have gone since the flows were read last.
    private readonly HashSet<IPAddress> _removed = [];
    private HashSet<IPAddress>? _kept, _answersDirectly, _containerVips;
    private DateTimeOffset? _pingSearchAt;

    internal VipNetwork Network { get; private set; } = initial with { Services = [], OtherServices = [] };

    internal DateTimeOffset? NextDue => _deadlines.Count == 0 ? null : _deadlines.Values.Min();

    /// <summary>Takes the next state. Services that are the same objects at the same places cost nothing.</summary>
    /// <returns>The entries that the change, or a deadline, may have made stale.</returns>
    internal FlowScope Update(VipNetwork next, DateTimeOffset now)
    {
        var scope = FlowScope.None;
        if (!ReferenceEquals(next, Network))
        {
            var gone = new Dictionary<IPAddress, Target>();
            foreach (var (vip, _) in Differing(Network, next))
            {
                if (_targets.Remove(vip, out var old))
                    gone[vip] = old;
            }
            foreach (var (vip, target) in Differing(next, Network))
            {
                _targets[vip] = target;
                scope = Max(scope, Changed(vip, gone.Remove(vip, out var old) ? old : null, target, now));
            }
            foreach (var (vip, old) in gone)
                scope = Max(scope, Changed(vip, old, null, now));
            if ((next.IngressOnly && !Network.IngressOnly) || (next.Entrance?.Protocol == VipPort.Udp && MasqueradesMore(next)))
                scope = Max(scope, FlowScope.Network);
            (Network, _kept, _answersDirectly, _containerVips) = (next, null, null, null);
        }
        scope = Expire(now) ? FlowScope.Connections : _pingSearchAt <= now ? FlowScope.Containers : scope;
        if (scope >= FlowScope.Containers)
            _pingSearchAt = null;
        return scope;
    }

    /// <summary>Starts the deadline of a flow that an earlier process left on a backend that drains or has gone.</summary>
    internal void Adopt(TrackedFlow flow, DateTimeOffset now)
    {
        if (!flow.HasDestinationNat || Entrance.VipOf(flow.Original, Network) is not { } vip)
            return;
        if (_targets.TryGetValue(vip, out var target) && !IsKept(target, flow.Reply.Source) && !_expired.Contains((vip, flow.Reply.Source)))
            _deadlines.TryAdd((vip, flow.Reply.Source), now.AddSeconds(target.Service.DrainSeconds));
    }

    /// <param name="task">The container that tracks the flow; null: the network's own namespace does.</param>
    /// <param name="isFirst">This namespace has not been read before, so it may have flows to VIPs that were never known.</param>
    internal bool IsStale(TrackedFlow flow, VipTask? task, bool isFirst)
    {
        var (asked, server) = (flow.Original, flow.Reply.Source);
        if (Entrance.VipOf(asked, Network) is not { } vip)
            return IsStaleReversed(flow);
        var target = _targets.GetValueOrDefault(vip);
        if (flow.HasDestinationNat && _expired.Contains((vip, server)) && !IsKept(target, server))
            return true;
        if (!asked.IsConnectionless)
            return false;
        if (target is null)
            return flow.HasDestinationNat && (_removed.Contains(vip) || (isFirst && WasBalanced(flow, task)));
        var isFromOutside = task is null && !Network.IsInSubnet(asked.Source);
        // What a container routes from outside the subnet gets no reply unless the container translates it.
        if (!flow.HasDestinationNat && target.IsTranslated)
            return task is null || IsTranslatedInContainers(vip) || !Network.IsInSubnet(flow.Reply.Destination);
        if (!flow.HasDestinationNat)
            return task is null ? isFromOutside && Network.HostAccess : !task.Has(asked.Source);
        // Masqueraded with the node's own address, which went with its last container.
        if (isFromOutside && Network.IngressOnly && Network.IsInSubnet(flow.Reply.Destination))
            return true;
        return !target.Servers[server].Any(one => one.KeepsDatagrams(server.AddressFamily)
            && (asked.IsIcmp || target.Service.TargetOf(asked.Protocol, asked.DestinationPort, one) == flow.Reply.SourcePort)
            && (flow.HasSourceNat || !isFromOutside || AnswersDirectly(one, server)));
    }

    /// <summary>Every namespace has been read: what only mattered for that is forgotten.</summary>
    internal void Settle()
    {
        _removed.Clear();
        _expired.RemoveWhere(pair => _targets.GetValueOrDefault(pair.Vip)?.Servers.Contains(pair.Server) != true);
    }

    /// <summary>
    /// A backend's late reply, after its flow was deleted, begins an egress flow. Where the published port has the backend's own number,
    /// that flow then takes the client's packets too. Egress of the other containers from such a port is left alone.
    /// </summary>
    private bool IsStaleReversed(TrackedFlow flow) =>
        Network.Entrance?.Protocol == VipPort.Udp && flow is { HasSourceNat: true, HasDestinationNat: false, Original.Source: var server }
        && Network.IsInSubnet(server) && Entrance.VipOf(flow.Reply, Network) is { } vip && _targets.TryGetValue(vip, out var target)
        && (target.Servers.Contains(server)
            ? !target.Servers[server].Any(one => one.KeepsDatagrams(server.AddressFamily))
            : !Network.Tasks.Any(task => task.Has(server)));

    /// <summary>
    /// Whether a backend can answer an outside client that is not masqueraded. On another node it needs the return path. On this one, it
    /// cannot from a published UDP port if its default route is on another network; the view's task then lacks the address.
    /// </summary>
    private bool AnswersDirectly(RealServer server, IPAddress address) => server.Local
        ? Network.Entrance?.Protocol != VipPort.Udp || (_answersDirectly ??= [.. Network.Tasks.SelectMany(AddressesOf)]).Contains(address)
        : server.HasReturnPath && Network.Entrance?.Protocol is not null;

    /// <summary>Whether a container that stays has lost an address in the view, so that its clients are now masqueraded.</summary>
    private bool MasqueradesMore(VipNetwork next) => Network.Tasks.Join(next.Tasks, task => task.EndpointId, task => task.EndpointId,
        (old, task) => !AddressesOf(old).All(task.Has)).Contains(true);

    private bool IsTranslatedInContainers(IPAddress vip) => Network.ContainerServices is not { } services
        || (_containerVips ??= [.. services.SelectMany(service => service.Addresses)]).Contains(vip);

    private static IEnumerable<IPAddress> AddressesOf(VipTask task) => new[] { task.Address4, task.Address6 }.OfType<IPAddress>();

    /// <summary>Tells a flow to a former VIP from a DNS redirect, and from a container's own port forwarding.</summary>
    private bool WasBalanced(TrackedFlow flow, VipTask? task) =>
        Network.Entrance is null && Network.IsInSubnet(flow.Original.Destination) && task?.Has(flow.Original.Destination) != true
        && !flow.Reply.Source.Equals(flow.Original.Destination) && !IPAddress.IsLoopback(flow.Reply.Source);

    /// <summary>
    /// Whether connections to a backend may go on without a deadline. If the VIP or port no longer lists it, they may as long as some
    /// service does: the service has then only changed its address or ports.
    /// </summary>
    private bool IsKept(Target? target, IPAddress server) => target?.Servers.Contains(server) == true
        ? target.Servers[server].Any(one => !one.Drains)
        : (_kept ??=
        [
            .. Network.Services.Concat(Network.OtherServices).SelectMany(service => service.RealServers).Where(one => !one.Drains)
                .SelectMany(one => new[] { one.Address4, one.Address6 }).OfType<IPAddress>(),
        ]).Contains(server);

    private bool Expire(DateTimeOffset now)
    {
        if (!(NextDue <= now))
            return false;
        foreach (var pair in _deadlines.Where(entry => entry.Value <= now).Select(entry => entry.Key).ToList())
        {
            _deadlines.Remove(pair);
            _expired.Add(pair);
        }
        return true;
    }

    private FlowScope Changed(IPAddress vip, Target? old, Target? next, DateTimeOffset now)
    {
        if (ReferenceEquals(old?.Service, next?.Service) && old?.IsTranslated == next?.IsTranslated)
            return FlowScope.None;
        foreach (var servers in _deadlines.Count + _expired.Count == 0 ? [] : next?.Servers.AsEnumerable() ?? [])
        {
            if (servers.Any(server => !server.Drains) && !_deadlines.Remove((vip, servers.Key)))
                _expired.Remove((vip, servers.Key));
        }
        if (old is null)
        {
            if (next!.Service.BalancedPorts is var ports && (ports.Count == 0 || ports.Any(port => port.Protocol == VipPort.Udp)))
                return FlowScope.Containers;
            _pingSearchAt ??= now + PingSearchDelay;
            return FlowScope.None;
        }
        if (next is null)
            _removed.Add(vip);
        var isStale = old.IsTranslated != next?.IsTranslated || !old.Service.BalancedPorts.SequenceEqual(next.Service.BalancedPorts);
        var drain = TimeSpan.FromSeconds((next ?? old).Service.DrainSeconds);
        foreach (var servers in old.Servers)
        {
            var successors = next?.Servers[servers.Key] ?? [];
            if (servers.Any(server => !server.Drains) && successors.All(server => server.Drains))
                _deadlines.TryAdd((vip, servers.Key), now + drain);
            isStale |= servers.Any(server => server.KeepsDatagrams(vip.AddressFamily) && !successors.Any(
                successor => successor.KeepsDatagrams(vip.AddressFamily)
                    && (successor.Port, successor.Local, successor.HasReturnPath) == (server.Port, server.Local, server.HasReturnPath)));
        }
        return isStale ? FlowScope.Containers : FlowScope.None;
    }

    /// <summary>The VIPs of one state's services, less those that the other state has at the same place.</summary>
    private static IEnumerable<(IPAddress Vip, Target Target)> Differing(VipNetwork one, VipNetwork other) =>
        Differing(one.Services, other.Services, isTranslated: true)
            .Concat(one.Entrance is null ? Differing(one.OtherServices, other.OtherServices, isTranslated: false) : []);

    private static IEnumerable<(IPAddress, Target)> Differing(IReadOnlyList<VipService> one, IReadOnlyList<VipService> other,
        bool isTranslated) =>
        one.Where((service, place) => place >= other.Count || !ReferenceEquals(service, other[place]))
            .SelectMany(service => service.Addresses, (service, vip) => (vip, new Target(service, vip, isTranslated)));

    private static FlowScope Max(FlowScope one, FlowScope other) => one > other ? one : other;

    /// <summary>A service in the address family of one of its VIPs.</summary>
    private sealed class Target(VipService service, IPAddress vip, bool isTranslated)
    {
        internal VipService Service => service;

        internal bool IsTranslated => isTranslated;

        internal ILookup<IPAddress, RealServer> Servers => field ??= service.RealServers
            .Where(server => server.AddressIn(vip.AddressFamily) is not null).ToLookup(server => server.AddressIn(vip.AddressFamily)!);
    }
}
