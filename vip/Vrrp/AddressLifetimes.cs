using System.Collections.Immutable;
using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Vrrp;

/// <summary>
/// The addresses that one virtual router has added, and their lifetime in the kernel. The kernel removes those of a process that has
/// ended, and what is left of the lifetime tells a successor how long ago that was. Call from the router's thread.
/// </summary>
internal sealed class AddressLifetimes : IDisposable
{
    private static readonly TimeSpan MinRenewalInterval = TimeSpan.FromMilliseconds(400);

    // Renewals all wait for the kernel's rtnl lock. One at a time, they block one thread of the pool at most.
    private static readonly SemaphoreSlim Turn = new(1, 1);
    private readonly NetlinkSocket _socket = NetlinkSocket.Open(NetlinkProtocol.Route);
    private readonly RouteAddresses _addresses;
    private readonly Lock _lock = new();
    private readonly List<LinkAddress> _added = [];
    private ImmutableHashSet<IPAddress> _restored = [];

    // 0: for ever.
    private volatile int _seconds;
    private volatile bool _isRenewing;
    private TimeSpan _renewedAt;

    public AddressLifetimes() => _addresses = new RouteAddresses(_socket);

    /// <summary>The process has stood still for so long that the kernel may have removed the addresses.</summary>
    public bool HaveExpired => _seconds > 0 && BootClock.Now >= _renewedAt + TimeSpan.FromSeconds(_seconds);

    /// <inheritdoc cref="VrrpInterface.Add"/>
    public void Add(IEnumerable<LinkAddress> addresses, TimeSpan? lifetime)
    {
        lock (_lock)
        {
            (_seconds, _renewedAt) = (RoundUp(lifetime), BootClock.Now);
            foreach (var address in addresses)
            {
                _addresses.Replace(WithLifetime(address));
                if (!_added.Contains(address))
                    _added.Add(address);
            }
        }
    }

    /// <exception cref="NetlinkException">The kernel refused.</exception>
    public void Remove(IReadOnlyCollection<LinkAddress> addresses)
    {
        lock (_lock)
        {
            _added.RemoveAll(addresses.Contains);
            foreach (var address in addresses)
                _addresses.DeleteIfThere(address);
        }
    }

    /// <summary>Renews on another thread, because advertisements must go on while something else has the rtnl lock.</summary>
    public void BeginRenewal(TimeSpan lifetime)
    {
        if (RoundUp(lifetime) == _seconds && (_isRenewing || BootClock.Now < _renewedAt + MinRenewalInterval))
            return;
        (_seconds, _renewedAt, _isRenewing) = (RoundUp(lifetime), BootClock.Now, true);
        Supervisor.Begin("vrrp addresses", "", () => Task.Run(RenewAsync));
    }

    /// <summary>The addresses that renewals have found missing, and added again, since the last call.</summary>
    public IReadOnlySet<IPAddress> TakeRestored() => Interlocked.Exchange(ref _restored, []);

    public void Dispose()
    {
        lock (_lock)
        {
            _added.Clear();
            _socket.Dispose();
        }
    }

    private async Task RenewAsync()
    {
        await Turn.WaitAsync();
        try
        {
            lock (_lock)
                _added.ForEach(Renew);
        }
        catch (KernelException)
        {
            // The interface is going away, which the router learns from its tracking.
        }
        finally
        {
            _isRenewing = false;
            Turn.Release();
        }
    }

    // The kernel has no request that only changes an address, and a replacement would hide that another program has removed it.
    private void Renew(LinkAddress address)
    {
        try
        {
            _addresses.Add(WithLifetime(address));
            ImmutableInterlocked.Update(ref _restored, restored => restored.Add(address.Address));
        }
        catch (NetlinkException e) when (e.AlreadyExists)
        {
            _addresses.Replace(WithLifetime(address));
        }
    }

    // A virtual address must not become the source of the node's own connections: IPv6 ones are deprecated from the start.
    private LinkAddress WithLifetime(LinkAddress address)
    {
        TimeSpan? lifetime = _seconds > 0 ? TimeSpan.FromSeconds(_seconds) : null;
        var isIPv6 = address.Address.AddressFamily == System.Net.Sockets.AddressFamily.InterNetworkV6;
        return address with { ValidLifetime = lifetime, PreferredLifetime = isIPv6 ? TimeSpan.Zero : lifetime };
    }

    private static int RoundUp(TimeSpan? lifetime) => lifetime is { } value ? (int)Math.Max(1, Math.Ceiling(value.TotalSeconds)) : 0;
}
