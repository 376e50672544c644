using OverlayNet.Kernel.Loops;

namespace OverlayNet.Kernel.Netlink;

/// <summary>What to listen to.</summary>
[Flags]
public enum RouteGroups
{
    None = 0,
    Links = 1,
    Neighbours = 2,
    Addresses = 4,
    Routes = 8,
    All = Links | Neighbours | Addresses | Routes,

    /// <summary>The forwarding sysctls.</summary>
    Forwarding = 16,
}

/// <summary>One thing that changed in a namespace's network configuration.</summary>
/// <param name="Removed">True when it went away, false when it is new or changed.</param>
/// <param name="Subject">A <see cref="Link"/>, <see cref="LinkAddress"/>, <see cref="Neighbour"/>, <see cref="FdbEntry"/>,
/// <see cref="Route"/> or <see cref="LinkForwarding"/>.</param>
public sealed record RouteNotification(bool Removed, object Subject);

/// <summary>
/// Listens to the changes of one namespace on a thread of its own. Its socket keeps that namespace alive:
/// never point it at a container's.
/// </summary>
public sealed class NetlinkMonitor : IDisposable
{
    // RTNLGRP_* (linux/rtnetlink.h).
    private const uint GroupLink = 1, GroupNeighbour = 3, GroupAddress4 = 5, GroupRoute4 = 7, GroupAddress6 = 9, GroupRoute6 = 11;
    private const uint GroupNetconf4 = 24, GroupNetconf6 = 25;

    // NFNLGRP_NFTABLES (linux/netfilter/nfnetlink.h).
    private const uint GroupNfTables = 7;
    private const string Name = "netlink monitor";

    private static readonly (RouteGroups Wanted, uint[] Numbers)[] Groups =
    [
        (RouteGroups.Links, [GroupLink]),
        (RouteGroups.Neighbours, [GroupNeighbour]),
        (RouteGroups.Addresses, [GroupAddress4, GroupAddress6]),
        (RouteGroups.Routes, [GroupRoute4, GroupRoute6]),
        (RouteGroups.Forwarding, [GroupNetconf4, GroupNetconf6]),
    ];

    private readonly NetlinkSocket _socket;
    private readonly NetlinkHandler _handle;
    private readonly Action _resync;
    private readonly Thread _thread;
    private volatile bool _disposed;

    /// <summary>Starts listening; what changes after this returns is heard.</summary>
    /// <param name="netns">The namespace; null: the calling thread's.</param>
    /// <param name="changed">Called for every change, on the monitor's thread.</param>
    /// <param name="resync">Called when changes were lost (or could not be read): look at everything again.</param>
    /// <exception cref="KernelException">The socket could not be made.</exception>
    public NetlinkMonitor(NetworkNamespace? netns, RouteGroups groups, Action<RouteNotification> changed, Action resync)
        : this(NetlinkSocket.Open(NetlinkProtocol.Route, netns), groups, changed, resync)
    {
    }

    internal NetlinkMonitor(NetlinkSocket socket, RouteGroups groups, Action<RouteNotification> changed, Action resync)
        : this(socket, Groups.Where(group => groups.HasFlag(group.Wanted)).SelectMany(group => group.Numbers),
            (in message) =>
            {
                if (Parse(message) is { } notification)
                    Supervisor.Guard(Name, "", () => changed(notification));
            }, resync)
    {
    }

    private NetlinkMonitor(NetlinkSocket socket, IEnumerable<uint> groups, NetlinkHandler handle, Action resync)
    {
        _socket = socket;
        _handle = handle;
        _resync = resync;
        try
        {
            foreach (var group in groups)
                socket.Join(group);
        }
        catch
        {
            socket.Dispose();
            throw;
        }
        _thread = Supervisor.Thread(Name, Listen, () => _disposed);
        _thread.Start();
    }

    /// <summary>Listens for nftables transactions, which include those of iptables-nft.</summary>
    /// <param name="changed">Called after each one, and when notifications were lost.</param>
    /// <exception cref="KernelException">The socket could not be made.</exception>
    public static NetlinkMonitor OfRuleset(NetworkNamespace? netns, Action changed) =>
        new(NetlinkSocket.Open(NetlinkProtocol.Netfilter, netns), [GroupNfTables], (in message) =>
        {
            if (message.Type == (NfTablesType.Subsystem | NfTablesType.NewGeneration))
                Supervisor.Guard(Name, "", changed);
        }, changed);

    /// <summary>Stops listening; no callback runs after it returns (unless it is called from one).</summary>
    public void Dispose()
    {
        if (_disposed)
            return;
        _disposed = true;
        _socket.Stop();
        if (_thread != Thread.CurrentThread)
            _thread.Join();
        _socket.Dispose();
    }

    private void Listen()
    {
        while (true)
        {
            try
            {
                if (!_socket.ReceiveNotifications(_handle))
                    return;
            }
            catch (Exception e) when (e is NetlinkOverrunException or InvalidDataException)
            {
                NetlinkMetrics.Overruns.Add(1);
                Supervisor.Guard(Name, "", _resync);
            }
        }
    }

    internal static RouteNotification? Parse(in NetlinkMessage message) => message.Type switch
    {
        // A port that leaves its bridge is announced as an AF_BRIDGE link deletion: the link itself lives on.
        RouteMessageType.NewLink or RouteMessageType.DelLink => new RouteNotification(
            message.Type == RouteMessageType.DelLink
                && message.Header<LinkHeader>().Family == Libc.AF_UNSPEC, RouteLinkCodec.Parse(message)),
        RouteMessageType.NewAddr or RouteMessageType.DelAddr =>
            new RouteNotification(message.Type == RouteMessageType.DelAddr, RouteAddresses.Parse(message)),
        RouteMessageType.NewNeigh or RouteMessageType.DelNeigh => new RouteNotification(
            message.Type == RouteMessageType.DelNeigh,
            message.Header<NeighbourHeader>().Family == Libc.AF_BRIDGE ? RouteFdb.Parse(message) : RouteNeighbours.Parse(message)),
        RouteMessageType.NewRoute or RouteMessageType.DelRoute =>
            new RouteNotification(message.Type == RouteMessageType.DelRoute, RouteRoutes.Parse(message)),
        RouteMessageType.NewNetconf when RouteNetconf.Parse(message) is { } forwarding => new RouteNotification(false, forwarding),
        _ => null,
    };
}
