using System.Net;
using System.Net.Sockets;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;
using OverlayNet.Overlay;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>
/// Corrects a running container's default route after a connect or disconnect, in the two cases that <see cref="GatewayChoice"/> cannot
/// decide: Docker has moved the route to one of its own networks because of that network's name, or an overlay network has the highest
/// gw-priority, which Docker does not tell a driver. A missed event is not made up for, since a later correction would itself move the
/// route unasked.
/// </summary>
internal sealed partial class DefaultRouteKeeper(
    DockerEndpoints endpoints, ContainerConnections connections, NetworkBindings bindings, SandboxPins pins, ILogger logger)
{
    public void OnEvent(DockerEvent entry, CancellationToken stop)
    {
        if (entry is not { Type: "network", Action: "connect" or "disconnect", Actor: { ID: var networkId, Attributes: { } attributes } }
            || attributes.GetValueOrDefault("container") is not { Length: > 0 } id)
            return;
        // Endpoints get this label once their container runs. The choice that Docker makes for a starting container stands.
        if ((entry.Action == "connect" && bindings.Find(networkId) is not null)
            || endpoints.All.Any(endpoint => endpoint.Labels.GetValueOrDefault(RuntimeLabels.DockerContainer) == id))
            Supervisor.Begin("docker", id, () => CorrectAsync(id, networkId, stop));
    }

    private async Task CorrectAsync(string containerId, string networkId, CancellationToken stop)
    {
        try
        {
            var container = await connections.RoutingAsync(containerId, stop);
            var networks = (container?.Networks ?? []).Select(entry => Describe(entry.Key, entry.Value)).ToList();
            if (networks.Count > 1 && container?.SandboxKey is { Length: > 0 } sandbox)
            {
                DefaultRouteSwitch.Move(pins.PathOf(sandbox), [.. networks.SelectMany(network => network.Gateways)], (own, displaced) =>
                {
                    var marked = networks.ConvertAll(network => network with { WasDisplaced = network.Gateways.Any(displaced.Contains) });
                    return Gateways(marked, marked.Find(network => network.Id == networkId), own);
                });
            }
        }
        catch (Exception e) when (e is DockerException or KernelException or OperationCanceledException)
        {
            Log.Failed(logger, containerId, e.Reason());
        }
    }

    /// <summary>The gateways that the default routes are to have. Each IP family has its own route, and its own holder. Pure.</summary>
    /// <inheritdoc cref="Holder"/>
    internal static IEnumerable<IPAddress> Gateways(IReadOnlyList<Candidate> networks, Candidate? joined, IReadOnlyList<IPAddress> own) =>
        from family in new[] { AddressFamily.InterNetwork, AddressFamily.InterNetworkV6 }
        let able = networks.Where(network => network.Gateways.Any(gateway => gateway.AddressFamily == family)).ToList()
        from gateway in Holder(able, joined, [.. own.Where(gateway => gateway.AddressFamily == family)])?.Gateways ?? []
        where gateway.AddressFamily == family
        select gateway;

    /// <summary>The overlay network that is to have the default route. Null: the route stays where it is. Pure.</summary>
    /// <param name="joined">Null after a disconnect.</param>
    /// <param name="own">Gateways of the default routes that OverlayNet has added.</param>
    internal static Candidate? Holder(IReadOnlyList<Candidate> networks, Candidate? joined, IReadOnlyList<IPAddress> own)
    {
        var best = networks.Where(network => network.Gateways.Count > 0).GroupBy(network => network.Priority).MaxBy(group => group.Key)
            ?.ToList() ?? [];
        var previous = best.Find(network => network.Gateways.Intersect(own).Any());
        var holder = (best, joined) switch
        {
            ([var only], _) => only,
            (_, null) => previous,
            (_, { IsOverlay: true }) => null,
            // What Docker had chosen before (moby: libnetwork/sandbox.go, Endpoint.Less), unless that choice was corrected too.
            // A resync that has seen the new route first has deleted ours.
            _ => previous ?? best.Where(network => network != joined && network is { IsKnownToDocker: true, WasDisplaced: false })
                .OrderByDescending(network => network.Gateways.Count).ThenBy(network => network.Name, StringComparer.Ordinal)
                .FirstOrDefault(),
        };
        return holder is { IsOverlay: true } ? holder : null;
    }

    private Candidate Describe(string name, RoutedEndpoint endpoint)
    {
        var overlay = bindings.Find(endpoint.NetworkID ?? "") is { } id ? endpoints.Snapshot.Networks.GetValueOrDefault(id) : null;
        List<IPAddress> reported =
            [.. new[] { endpoint.Gateway, endpoint.IPv6Gateway }.Where(text => text is { Length: > 0 }).Select(IPAddress.Parse!)];
        List<IPAddress> gateways = overlay is null ? reported
            : overlay.Internal ? []
            : [.. new[] { overlay.Gateway4, overlay.Gateway6 }.OfType<IPAddress>()];
        return new Candidate(endpoint.NetworkID, name, endpoint.GwPriority, gateways, overlay is not null, reported.Count > 0);
    }

    /// <summary>One of a container's networks.</summary>
    /// <param name="Gateways">None for an internal network.</param>
    /// <param name="IsKnownToDocker">Docker has a gateway for it.</param>
    /// <param name="WasDisplaced">The default route has been moved from it to an overlay network before.</param>
    internal sealed record Candidate(string? Id, string Name, int Priority, IReadOnlyList<IPAddress> Gateways, bool IsOverlay,
        bool IsKnownToDocker, bool WasDisplaced = false);

    private static partial class Log
    {
        [LoggerMessage(31, LogLevel.Debug, "docker: container {Container}: the default route was left as Docker set it: {Reason}")]
        public static partial void Failed(ILogger logger, string container, string reason);
    }
}
