using OverlayNet.Kernel.Loops;

namespace OverlayNet.Kernel.Netlink;

/// <summary>
/// Reports that something changed in one netlink multicast group of the calling thread's namespace, without saying what. For callers
/// that compare with the kernel anyway. Listens on a thread of its own.
/// </summary>
public sealed class ChangeListener : IDisposable
{
    // RTNLGRP_TC (linux/rtnetlink.h) and NFNLGRP_NFTABLES (linux/netfilter/nfnetlink.h).
    private const uint GroupTrafficControl = 4, GroupNfTables = 7;
    private readonly NetlinkSocket _socket;
    private readonly Action _changed;
    private readonly Thread _thread;
    private volatile bool _disposed;

    private ChangeListener(string name, NetlinkProtocol protocol, uint group, Action changed)
    {
        _changed = changed;
        _socket = NetlinkSocket.Open(protocol);
        try
        {
            _socket.Join(group);
        }
        catch
        {
            _socket.Dispose();
            throw;
        }
        _thread = Supervisor.Thread(name, Listen, () => _disposed);
        _thread.Start();
    }

    /// <summary>Listens for changes of qdiscs and filters.</summary>
    /// <exception cref="KernelException">The socket could not be made.</exception>
    public static ChangeListener OfTrafficControl(Action changed) =>
        new("tc listener", NetlinkProtocol.Route, GroupTrafficControl, changed);

    /// <summary>Listens for nftables transactions.</summary>
    /// <exception cref="KernelException">The socket could not be made.</exception>
    public static ChangeListener OfNfTables(Action changed) => new("nft listener", NetlinkProtocol.Netfilter, GroupNfTables, changed);

    /// <summary>Stops listening; no callback runs after it returns.</summary>
    public void Dispose()
    {
        if (_disposed)
            return;
        _disposed = true;
        _socket.Stop();
        _thread.Join();
        _socket.Dispose();
    }

    private void Listen()
    {
        while (true)
        {
            try
            {
                if (!_socket.ReceiveNotifications(static (in NetlinkMessage _) => { }))
                    return;
            }
            catch (Exception e) when (e is NetlinkOverrunException or InvalidDataException)
            {
                // A lost notification is a change like any other.
            }
            _changed();
        }
    }
}
