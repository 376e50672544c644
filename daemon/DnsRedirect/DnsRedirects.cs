using System.Net;
using System.Net.Sockets;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Planners;
using OverlayNet.Dns;
using OverlayNet.Dns.Forward;

namespace OverlayNet.Daemon.DnsRedirect;

/// <summary>
/// Makes this node's resolver answer Docker containers before Docker's own resolver does. It applies the tables in containers and in
/// networks in the right order; docs/decisions/docker.md explains the design.
/// </summary>
internal sealed class DnsRedirects(DaemonOptions options, TimeProvider time, ILogger logger) : IDisposable
{
    private const string HostResolvConf = "/etc/resolv.conf";
    private readonly ContainerRedirects _containers = new(() => ReplacedServers(options), time);
    private readonly NetworkRedirects _networks = new(time, logger);

    /// <inheritdoc cref="ContainerRedirects.Select"/>
    public List<RedirectedContainer> Select(IReadOnlyList<RedirectedContainer> candidates) => _containers.Select(candidates);

    /// <summary>For the listener that gets a network's redirected queries.</summary>
    public OpenClientResolver RelayOf(string networkId) => (client, type) => _containers.OpenResolverAsync(networkId, client, type);

    /// <summary>Serves the redirects that the previous daemon process installed.</summary>
    /// <inheritdoc cref="NetworkRedirects.Apply"/>
    public void Resume(IReadOnlyDictionary<string, string> namespaces, IReadOnlyList<RedirectedContainer> containers)
    {
        _containers.Resume(containers);
        _networks.Resume(namespaces, containers.SelectMany(container => container.Links));
    }

    /// <inheritdoc cref="NetworkRedirects.Apply"/>
    /// <returns>Errors by namespace.</returns>
    public Dictionary<string, string> Apply(IReadOnlyDictionary<string, string> namespaces, IReadOnlyList<RedirectedContainer> containers,
        IReadOnlySet<string> compared)
    {
        var errors = _containers.Apply(containers, compared);
        var pending = _containers.Pending.ToHashSet();
        foreach (var (netns, error) in _networks.Apply(namespaces, containers.SelectMany(one => one.Links), pending, compared))
            errors[netns] = error;
        _containers.Settle(pending);
        return errors;
    }

    public void Dispose()
    {
        _containers.Dispose();
        _networks.Dispose();
    }

    /// <summary>
    /// Docker forwards to the host's name servers. If this node is configured to use others, containers' queries to the host's go to
    /// this node's resolver instead. Docker asks a server on a loopback address from the host's namespace, which is out of reach.
    /// </summary>
    private static List<IPAddress> ReplacedServers(DaemonOptions options) =>
        options is { Upstreams.Count: 0, DomainUpstreams.Count: 0, ResolvConf: HostResolvConf } ? [] :
        [
            .. new[] { HostResolvConf, options.ResolvConf }.Distinct().SelectMany(HostNameServers.In).Distinct()
                .Where(server => server.AddressFamily == AddressFamily.InterNetwork && !IPAddress.IsLoopback(server)),
        ];
}
