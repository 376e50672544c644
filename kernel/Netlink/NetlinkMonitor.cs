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
    Rules = 32,
}

/// <summary>One thing that changed in a namespace's network configuration.</summary>
/// <param name="Removed">True when it went away, false when it is new or changed.</param>
/// <param name="Subject">A <see cref="Link"/>, <see cref="LinkAddress"/>, <see cref="Neighbour"/>, <see cref="FdbEntry"/>,
/// <see cref="Route"/>, <see cref="RoutingRule"/> or <see cref="LinkForwarding"/>.</param>
public sealed record RouteNotification(bool Removed, object Subject);

/// <summary>
/// Listens to the changes of one namespace on a thread of its own. Its socket keeps that namespace alive:
/// never point it at a container's.
/// </summary>
public sealed class NetlinkMonitor : IDisposable
{
    // RTNLGRP_* (linux/rtnetlink.h).
    private const uint GroupLink = 1, GroupNeighbour = 3, GroupAddress4 = 5, GroupRoute4 = 7, GroupAddress6 = 9, GroupRoute6 = 11,
        GroupNetconf4 = 24, GroupNetconf6 = 25, GroupRule4 = 8, GroupRule6 = 19;
    private const string Name = "netlink monitor";
    private readonly NetlinkSocket _socket;
    private readonly Action<RouteNotification> _changed;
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
    {
        _socket = socket;
        _changed = changed;
        _resync = resync;
        try
        {
            if (groups.HasFlag(RouteGroups.Links))
                socket.Join(GroupLink);
            if (groups.HasFlag(RouteGroups.Neighbours))
                socket.Join(GroupNeighbour);
            if (groups.HasFlag(RouteGroups.Addresses))
            {
                socket.Join(GroupAddress4);
                socket.Join(GroupAddress6);
            }
            if (groups.HasFlag(RouteGroups.Routes))
            {
                socket.Join(GroupRoute4);
                socket.Join(GroupRoute6);
            }
            if (groups.HasFlag(RouteGroups.Rules))
            {
                socket.Join(GroupRule4);
                socket.Join(GroupRule6);
            }
            if (groups.HasFlag(RouteGroups.Forwarding))
            {
                socket.Join(GroupNetconf4);
                socket.Join(GroupNetconf6);
            }
        }
        catch
        {
            socket.Dispose();
            throw;
        }
        _thread = Supervisor.Thread(Name, Listen, () => _disposed);
        _thread.Start();
    }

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
                if (!_socket.ReceiveNotifications(Handle))
                    return;
            }
            catch (Exception e) when (e is NetlinkOverrunException or InvalidDataException)
            {
                NetlinkMetrics.Overruns.Add(1);
                Supervisor.Guard(Name, "", _resync);
            }
        }
    }

    private void Handle(in NetlinkMessage message)
    {
        if (Parse(message) is { } notification)
            Supervisor.Guard(Name, "", () => _changed(notification));
    }

    internal static RouteNotification? Parse(in NetlinkMessage message) => message.Type switch
    {
        RouteMessageType.NewRule or RouteMessageType.DelRule => new(message.Type == RouteMessageType.DelRule, RouteRules.Parse(message)),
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
