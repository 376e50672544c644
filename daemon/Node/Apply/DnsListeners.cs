using System.Net;
using System.Net.Sockets;
using Microsoft.Win32.SafeHandles;
using OverlayNet.Daemon.DnsRedirect;
using OverlayNet.Daemon.Keeper;
using OverlayNet.Dns;
using OverlayNet.Kernel;
using OverlayNet.Vip;
using OverlayNet.Vip.Ingress;

namespace OverlayNet.Daemon.Apply;

/// <summary>One address the DNS server is to listen at.</summary>
/// <param name="NetworkId">Whose clients ask there; null: the node itself.</param>
/// <param name="Netns">Name of the namespace the address is in; null: the host's.</param>
/// <param name="Port"><see cref="DnsPorts.Standard"/> or <see cref="DnsPorts.Redirected"/>.</param>
public sealed record DnsListenAddress(string? NetworkId, string? Netns, IPAddress Address, int Port = DnsPorts.Standard);

/// <summary>
/// Keeps the server's sockets as desired: taken over from the keeper where a predecessor left them, else made inside
/// the network's namespace and given to the keeper, so that a successor finds them with the queries that wait in them.
/// </summary>
internal sealed partial class DnsListeners(DnsServer server, KeeperClient keeper, DnsRedirects redirects, ILogger logger)
{
    private const string HostServerError = "another DNS server has port 53 on all of the host's addresses; limit it to its own " +
        "(dnsmasq: bind-interfaces and listen-address; see docs/reference/dns.md), or set dns.addresses to [] and restart overlaynetd";

    private readonly Dictionary<string, (SafeFileHandle Udp, SafeFileHandle Tcp)> _open = [];
    private readonly Dictionary<string, string> _identities = [];
    private readonly HashSet<string> _leftToHost = [];

    /// <summary>These names may stand for other namespaces by now.</summary>
    public void Doubt(IEnumerable<string> namespaces)
    {
        foreach (var netns in namespaces)
            _identities.Remove(netns);
    }

    /// <returns>Errors by address; those listeners are tried again at the next call.</returns>
    public IReadOnlyDictionary<string, string> Apply(IReadOnlyList<DnsListenAddress> desired)
    {
        Doubt([.. _identities.Keys.Except(desired.Select(listen => listen.Netns ?? ""))]);
        var errors = new Dictionary<string, string>();
        var wanted = new Dictionary<string, DnsListenAddress>();
        foreach (var listen in desired)
        {
            try
            {
                wanted[KeyOf(listen)] = listen;
            }
            catch (KernelException e)
            {
                errors[listen.Address.ToString()] = e.Message;
            }
        }
        foreach (var key in _open.Keys.Except(wanted.Keys).ToList())
            Close(key);
        foreach (var (key, listen) in wanted)
        {
            if (_open.ContainsKey(key))
                continue;
            // The host's server would not start again if this daemon took the port while that one is stopped. Once the port is in use
            // again, there is nothing to keep free: the server is back on all addresses, or on its own, and then the bind succeeds.
            if (_leftToHost.Contains(key) && HostServers().Count == 0)
            {
                errors[listen.Address.ToString()] = HostServerError;
                continue;
            }
            try
            {
                Open(key, listen);
            }
            catch (Exception e) when (e is SocketException or KernelException)
            {
                if (listen.Netns is null && HostServers().Exists(on => on.Equals(IPAddress.Any) || on.Equals(IPAddress.IPv6Any)))
                    _leftToHost.Add(key);
                errors[listen.Address.ToString()] = _leftToHost.Contains(key) ? HostServerError : e.Message;
            }
        }
        DropUnclaimed();
        return errors;
    }

    /// <summary>Takes over those of the desired that the predecessor left; all else that is to be done is for
    /// <see cref="Apply"/>.</summary>
    public void TakeOver(IReadOnlyList<DnsListenAddress> desired)
    {
        foreach (var listen in desired)
        {
            try
            {
                var key = KeyOf(listen);
                if (keeper.Inherited.ContainsKey(key + "/udp") && keeper.Inherited.ContainsKey(key + "/tcp"))
                    Open(key, listen);
            }
            catch (KernelException)
            {
                // Its namespace is gone: made again, or said to be missing, by the first application.
            }
        }
    }

    /// <summary>A name that changes with the namespace: sockets of one that was deleted and made again are of no use.</summary>
    private string KeyOf(DnsListenAddress listen)
    {
        if (listen.Netns is null)
            return $"dns/host/{listen.Address}";
        if (!_identities.TryGetValue(listen.Netns, out var identity))
        {
            using var netns = NamedNamespaces.OpenPinned(listen.Netns);
            _identities[listen.Netns] = identity = netns.Identity;
        }
        return $"dns/{listen.Netns}/{identity}/{listen.Address}{(listen.Port == DnsPorts.Standard ? "" : $":{listen.Port}")}";
    }

    private void Open(string key, DnsListenAddress listen)
    {
        SafeFileHandle udp, tcp;
        if (keeper.Inherited.Remove(key + "/udp", out var keptUdp) & keeper.Inherited.Remove(key + "/tcp", out var keptTcp))
        {
            (udp, tcp) = (keptUdp!, keptTcp!);
            Log.Adopted(logger, key);
        }
        else
        {
            keptUdp?.Dispose();
            keptTcp?.Dispose();
            (udp, tcp) = Make(listen);
            keeper.Put(key + "/udp", udp);
            keeper.Put(key + "/tcp", tcp);
            Log.Opened(logger, key);
        }
        _open[key] = (udp, tcp);
        server.AddListener(key, listen.NetworkId, udp, tcp, leaveOpen: true,
            listen.Port == DnsPorts.Redirected ? redirects.RelayOf(listen.NetworkId!) : null);
    }

    private static (SafeFileHandle Udp, SafeFileHandle Tcp) Make(DnsListenAddress listen)
    {
        // Free bind: a v6 address may still be tentative.
        var endPoint = new IPEndPoint(listen.Address, listen.Port);
        if (listen.Netns is null)
            return DnsSockets.Open(endPoint, freeBind: true);
        using var netns = NamedNamespaces.OpenPinned(listen.Netns);
        return netns.Run(() => DnsSockets.Open(endPoint, freeBind: true));
    }

    /// <summary>The addresses on which other processes of the host have the DNS port.</summary>
    private List<IPAddress> HostServers() => HostSockets.AddressesOnThisHost(VipPort.Udp, DnsPorts.Standard)
        .FindAll(address => !_open.ContainsKey(KeyOf(new DnsListenAddress(null, null, address))));

    private void Close(string key)
    {
        server.RemoveListener(key);
        if (!_open.Remove(key, out var sockets))
            return;
        sockets.Udp.Dispose();
        sockets.Tcp.Dispose();
        keeper.Drop(key + "/udp");
        keeper.Drop(key + "/tcp");
        Log.Closed(logger, key);
    }

    /// <summary>What the predecessor left and nobody wants any more would keep a removed network's namespace alive.</summary>
    private void DropUnclaimed()
    {
        foreach (var (name, handle) in keeper.Inherited)
        {
            handle.Dispose();
            keeper.Drop(name);
        }
        keeper.Inherited.Clear();
    }

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Information, "dns: listening on {Key}")]
        public static partial void Opened(ILogger logger, string key);

        [LoggerMessage(2, LogLevel.Information, "dns: took over the sockets for {Key} from the previous daemon process")]
        public static partial void Adopted(ILogger logger, string key);

        [LoggerMessage(3, LogLevel.Information, "dns: stopped listening on {Key}")]
        public static partial void Closed(ILogger logger, string key);
    }
}
