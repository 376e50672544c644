using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Planners;
using OverlayNet.Dns;

namespace OverlayNet.Daemon.DnsRedirect;

/// <summary>
/// Makes this node's resolver answer containers before Docker's or podman's resolver does. It applies the tables in containers and in
/// networks in the right order; docs/develop/decisions/docker.md explains the design.
/// </summary>
internal sealed class DnsRedirects(DaemonOptions options, TimeProvider time, ILogger logger) : IDisposable
{
    private readonly ContainerRedirects _containers =
        new(hasNodeUpstreams: () => options is not { Upstreams.Count: 0, DomainUpstreams.Count: 0, HasResolvConf: false }, time);

    private readonly NetworkRedirects _networks = new(time, logger);
    private readonly RedirectSelection _selection = new();
    private HashSet<string> _seen = [];

    private UninspectedContainers Uninspected => field ??= new(_containers, time);

    /// <inheritdoc cref="RedirectSelection.NoteBridgeChange"/>
    public bool NoteBridgeChange() => _selection.NoteBridgeChange();

    /// <summary>Those of the candidates that need a redirect.</summary>
    public List<RedirectedContainer> Select(IReadOnlyList<RedirectedContainer> candidates)
    {
        var selected = _selection.Select(candidates);
        // The saved snapshot, with which a daemon starts, may lack its newest containers.
        _containers.RemoveFromUnbridged(candidates.Where(container => container.MayBeOnBridge && !_seen.Contains(container.Netns))
            .ExceptBy(selected.Select(container => container.Netns), container => container.Netns));
        _seen = [.. candidates.Select(container => container.Netns)];
        return selected;
    }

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

    /// <inheritdoc cref="UninspectedContainers.Apply"/>
    public List<PendingClient> ApplyInspections(IReadOnlyList<RedirectedContainer> candidates) => Uninspected.Apply(candidates);

    public void Dispose()
    {
        _containers.Dispose();
        _networks.Dispose();
    }
}
