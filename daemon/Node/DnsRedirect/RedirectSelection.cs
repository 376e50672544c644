using System.Net;
using OverlayNet.Daemon.Planners;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.DnsRedirect;

/// <summary>Finds the containers that have a resolver of their runtime besides ours. It caches what it reads.</summary>
internal sealed class RedirectSelection
{
    private Dictionary<(string, string?), bool> _hasDockerResolver = [];
    private Dictionary<(string, string?), IReadOnlyList<IPAddress>> _bridgeAddresses = [];
    private HostBridges? _bridges;
    private volatile bool _dependsOnBridges;
    private int _bridgesChanged;

    /// <summary>Notes that a bridge of the host has other ports or addresses. Any thread may call it.</summary>
    /// <returns>Whether the selection may change.</returns>
    public bool NoteBridgeChange()
    {
        Interlocked.Exchange(ref _bridgesChanged, 1);
        return _dependsOnBridges;
    }

    /// <exception cref="KernelException">The host's links cannot be read.</exception>
    public List<RedirectedContainer> Select(IReadOnlyList<RedirectedContainer> candidates)
    {
        _hasDockerResolver = Update(_hasDockerResolver,
            candidates.Where(container => container is { IsAttachedByDocker: false, MayHaveDockerResolver: true }), HasDockerResolver);
        var others = candidates.Where(container => container.MayBeOnBridge && !IsDockers(container)).ToList();
        _dependsOnBridges = others.Count > 0;
        if (Interlocked.Exchange(ref _bridgesChanged, 0) == 1)
            (_bridges, _bridgeAddresses) = (null, []);
        _bridgeAddresses = Update(_bridgeAddresses, others, container => (_bridges ??= new HostBridges()).AddressesFor(container));
        return
        [
            .. candidates.Where(IsDockers).Select(container => container with { OwnServers = [] }),
            .. others.Select(container => container with { BridgeAddresses = _bridgeAddresses[KeyOf(container)] })
                .Where(container => container.OtherServers.Any()),
        ];
    }

    private static (string, string?) KeyOf(RedirectedContainer container) => (container.Netns, container.NetnsIdentity);

    private static Dictionary<(string, string?), T> Update<T>(Dictionary<(string, string?), T> known,
        IEnumerable<RedirectedContainer> containers, Func<RedirectedContainer, T> read) => containers.DistinctBy(KeyOf)
            .ToDictionary(KeyOf, container => known.TryGetValue(KeyOf(container), out var value) ? value : read(container));

    private static bool HasDockerResolver(RedirectedContainer container)
    {
        try
        {
            using var sandbox = Sandbox.Open(container, netns => new DockerSandbox(container, netns));
            return sandbox?.HasDockerResolver() == true;
        }
        catch (KernelException)
        {
            // The container has ended meanwhile.
            return false;
        }
    }

    private bool IsDockers(RedirectedContainer container) =>
        container.IsAttachedByDocker || _hasDockerResolver.GetValueOrDefault(KeyOf(container));
}
