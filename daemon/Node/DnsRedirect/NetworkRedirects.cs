using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Daemon.Planners;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Daemon.DnsRedirect;

/// <summary>Keeps <see cref="NetworkTables"/> in the networks that have Docker containers on this node, and sends their heartbeats.</summary>
internal sealed partial class NetworkRedirects : IDisposable
{
    private readonly ILogger _logger;
    private readonly ITimer _heartbeats;
    private readonly BackgroundCloser _closer = new();

    // By network ID. Pending is null until this daemon process has written the tables.
    private readonly ConcurrentDictionary<string, (NetworkTables Tables, HashSet<IPAddress>? Pending)> _networks = new();
    private HashSet<string> _withoutTables = [];
    private bool _warned;

    public NetworkRedirects(TimeProvider time, ILogger logger)
    {
        _logger = logger;
        _heartbeats = Supervisor.Timer("dns heartbeats", SendHeartbeats, NetworkTables.HeartbeatInterval, time);
    }

    /// <summary>Takes redirected queries back from Docker's resolver, and changes nothing else.</summary>
    /// <inheritdoc cref="Apply"/>
    public void Resume(IReadOnlyDictionary<string, string> namespaces, IEnumerable<RedirectLink> links)
    {
        foreach (var link in links.Where(link => namespaces.ContainsKey(link.NetworkId)))
            _networks[link.NetworkId] = (new NetworkTables(namespaces[link.NetworkId], link.Subnet, link.Gateway), null);
        SendHeartbeats();
    }

    /// <param name="namespaces">The namespace names of all networks on this node, by network ID.</param>
    /// <param name="links">The attachments of all Docker containers.</param>
    /// <param name="pending">Those of containers that have no redirect yet.</param>
    /// <param name="compared">IDs of the networks that are compared with the kernel even if nothing has changed.</param>
    /// <returns>Errors by namespace name.</returns>
    public Dictionary<string, string> Apply(IReadOnlyDictionary<string, string> namespaces, IEnumerable<RedirectLink> links,
        IEnumerable<RedirectLink> pending, IReadOnlySet<string> compared)
    {
        var errors = new Dictionary<string, string>();
        var used = links.DistinctBy(link => link.NetworkId).ToDictionary(link => link.NetworkId);
        var addresses = pending.ToLookup(link => link.NetworkId, link => link.Address);
        foreach (var id in _networks.Keys.Where(id => !used.ContainsKey(id) || !namespaces.ContainsKey(id)))
            _networks.TryRemove(id, out _);
        _withoutTables = [.. _withoutTables.Where(id => namespaces.ContainsKey(id) && !used.ContainsKey(id))];
        foreach (var (id, name) in namespaces)
        {
            try
            {
                if (used.TryGetValue(id, out var link))
                    Ensure(id, new NetworkTables(name, link.Subnet, link.Gateway), [.. addresses[id]], compared.Contains(id));
                // Once for every network: the previous daemon process may have been killed before it removed the tables.
                else if (_withoutTables.Add(id))
                    Use(name, NetworkTables.Remove);
            }
            catch (Exception e) when (e is KernelException or IOException)
            {
                errors[name] = e.Reason();
            }
        }
        return errors;
    }

    public void Dispose()
    {
        _heartbeats.Dispose();
        _closer.Dispose();
    }

    private void Ensure(string id, NetworkTables tables, HashSet<IPAddress> pending, bool compared)
    {
        var whole = compared || !_networks.TryGetValue(id, out var known) || known.Tables != tables || known.Pending is null;
        if (!whole && _networks[id].Pending!.SetEquals(pending))
            return;
        _networks[id] = (tables, null);
        Use(tables.Netns, kernel =>
        {
            tables.EnsureCatch(kernel, pending);
            if (whole)
                EnsureFallback(tables, kernel);
        });
        _networks[id] = (tables, pending);
    }

    /// <summary>The netdev family of nftables is optional, and DNS works without it while the daemon runs.</summary>
    private void EnsureFallback(NetworkTables tables, NfTables kernel)
    {
        try
        {
            tables.EnsureFallback(kernel);
        }
        catch (NetlinkException e)
        {
            if (!_warned)
                Log.NoFallback(_logger, tables.Netns, e.Message);
            _warned = true;
        }
    }

    private void Use(string name, Action<NfTables> operation)
    {
        using var netns = NamedNamespaces.OpenPinned(name);
        new LingeringSocket(_closer).Use(netns, operation);
    }

    private void SendHeartbeats()
    {
        foreach (var (tables, _) in _networks.Values)
        {
            try
            {
                tables.SendHeartbeat();
            }
            catch (Exception e) when (e is KernelException or SocketException)
            {
                // The network is being removed or repaired.
            }
        }
    }

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Warning,
            "dns: namespace {Netns}: Docker containers will not fall back to Docker's resolver while overlaynetd is down: {Reason}")]
        public static partial void NoFallback(ILogger logger, string netns, string reason);
    }
}
