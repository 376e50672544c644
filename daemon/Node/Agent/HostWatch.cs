using System.Net;
using System.Security.Cryptography;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Daemon.Agent;

/// <param name="Mtu">The underlay's, in bytes.</param>
internal sealed record HostState(int Mtu, bool UsesIPv6, IReadOnlyList<IPNetwork> Routes, IReadOnlyList<IPNetwork> Lans,
    IReadOnlyList<IPAddress> NameServers);

/// <summary>Keeps the last reading of the host's MTU, routes and name servers.</summary>
/// <param name="kernelVersion">See <see cref="Overlay.OverlayMonitor.HostVersion"/>.</param>
internal sealed class HostWatch(NodeContext local, DaemonOptions options, Func<long> kernelVersion)
{
    // For what the kernel changes without a notification.
    private static readonly TimeSpan ResyncPeriod = TimeSpan.FromSeconds(45);

    private volatile HostState _current = Read(local, options);
    private long _readAt = local.Time.GetTimestamp(), _kernelReadAt;
    private (long Version, object Nodes, IPAddress Address, bool HasIPv6)? _kernelInputs;

    /// <summary>Something has changed that plans depend on.</summary>
    public event Action? Changed;

    public HostState Current => _current;

    /// <summary>A network's MTU on this node, in bytes.</summary>
    public int MtuOf(Network network) => NetworkMtu.Of(local.Follower.Current, network, local.Membership.Address, _current.Mtu);

    public void RefreshIfOlder(TimeSpan maxAge)
    {
        if (local.Time.GetElapsedTime(_readAt) < maxAge)
            return;
        _readAt = local.Time.GetTimestamp();
        var inputs = (kernelVersion(), (object)local.Follower.Current.Nodes, local.Membership.HostAddress, HostIPv6.IsEnabledOn("default"));
        var isSame = inputs.Equals(_kernelInputs) && local.Time.GetElapsedTime(_kernelReadAt) < ResyncPeriod;
        var (before, host) = (_current, isSame ? _current with { NameServers = ReadNameServers(options) } : Read(local, options));
        if (!isSame)
            (_kernelInputs, _kernelReadAt) = (inputs, _readAt);
        var hasSameServers = host.NameServers.SequenceEqual(before.NameServers);
        _current = hasSameServers ? host with { NameServers = before.NameServers } : host;
        if (!hasSameServers || (host.Mtu, host.UsesIPv6) != (before.Mtu, before.UsesIPv6))
            Changed?.Invoke();
    }

    private static HostState Read(NodeContext local, DaemonOptions options)
    {
        var self = local.Membership;
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route);
        var others = local.Follower.Current.DataNodes.Where(node => node.Id != self.NodeId).OrderBy(one => one.Id, StringComparer.Ordinal);
        // Every node follows this MTU, so a link that is away for a moment must not change it.
        var mtu = UnderlayMtu.Read(socket, self.HostAddress, others.Select(node => node.Address))
            ?? local.Follower.Current.Nodes.GetValueOrDefault(self.NodeId)?.UnderlayMtu ?? UnderlayMtu.Default;
        var routes = HostFacts.Routes(socket);
        return new HostState(mtu, HostIPv6.IsInUse(socket), routes, HostFacts.Lans(socket, routes), ReadNameServers(options));
    }

    private static IReadOnlyList<IPAddress> ReadNameServers(DaemonOptions options) => HostFacts.NameServers(options.ResolvConf,
        options.Upstreams.Concat(options.DomainUpstreams.SelectMany(one => one.Upstreams)), options.ResolverAddresses);
}
