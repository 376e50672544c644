using System.Net.Sockets;
using OverlayNet.Daemon.Planners;
using OverlayNet.Dns;

namespace OverlayNet.Daemon.DnsRedirect;

/// <summary>
/// podman reports a container's <c>--dns</c> only after its process has started. Until then the container has no redirect, so its
/// queries for external names are held, and relayed if it then gets one.
/// </summary>
internal sealed class UninspectedContainers(ContainerRedirects redirects, TimeProvider time)
{
    private Dictionary<string, Inspection> _byNetns = [];

    /// <summary>Releases the queries of containers that have been inspected. Call it once their redirects are installed.</summary>
    /// <returns>The clients that still wait.</returns>
    public List<PendingClient> Apply(IReadOnlyList<RedirectedContainer> candidates)
    {
        var (before, waiting) = (_byNetns, candidates.Where(container => container.UninspectedAddresses.Count > 0).ToList());
        _byNetns = waiting.DistinctBy(container => container.Netns)
            .ToDictionary(container => container.Netns, container => before.GetValueOrDefault(container.Netns) ?? new Inspection(time));
        foreach (var inspection in before.Values.Except(_byNetns.Values))
            inspection.Complete();
        return
        [
            .. from container in waiting
               let inspection = _byNetns[container.Netns]
               from address in container.UninspectedAddresses
               select new PendingClient(address, type => OpenResolverAsync(inspection, container.Links[0], type)),
        ];
    }

    private async Task<ClientResolver?> OpenResolverAsync(Inspection inspection, RedirectLink link, SocketType type)
    {
        await inspection.WaitAsync();
        return await redirects.OpenResolverAsync(link.NetworkId, link.Address, type);
    }
}
