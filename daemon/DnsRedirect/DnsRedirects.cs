using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Planners;
using OverlayNet.Dns;

namespace OverlayNet.Daemon.DnsRedirect;

/// <summary>
/// Makes this node's resolver answer Docker containers before Docker's own resolver does. It applies the tables in containers and in
/// networks in the right order; docs/decisions/docker.md explains the design.
/// </summary>
internal sealed class DnsRedirects(DaemonOptions options, TimeProvider time, ILogger logger) : IDisposable
{
    private readonly ContainerRedirects _containers =
        new(hasNodeUpstreams: options is not { Upstreams.Count: 0, DomainUpstreams.Count: 0, ResolvConf: "/etc/resolv.conf" }, time);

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
}
