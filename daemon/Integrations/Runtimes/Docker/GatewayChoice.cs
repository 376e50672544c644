using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>
/// Decides whether a network offers Docker a gateway. Docker moves the default route whenever a network with a gateway sorts before the
/// others, so a running container that has a default route is offered none. A starting container is offered all of them: Docker then
/// chooses by gw-priority and name, and not by the random order in which it joins the networks.
/// </summary>
internal sealed class GatewayChoice(DockerApi docker, ContainerConnections connections)
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(3);

    /// <param name="sandbox">Path of the container's network namespace.</param>
    public async Task<bool> KeepsDefaultRouteAsync(string sandbox)
    {
        if (MacsIfRouted(sandbox) is not { } macs)
            return false;
        // Before Docker 28 only a running container has a namespace. Since then a starting one has too, and only the API can tell.
        if (!docker.Exists)
            return true;
        using var timeout = new CancellationTokenSource(Timeout);
        try
        {
            return (await connections.ListAsync(timeout.Token))
                .Exists(entry => entry.IsRunning && macs.Contains(entry.Endpoint.MacAddress));
        }
        catch (Exception e) when (e is DockerException or OperationCanceledException)
        {
            // dockerd serves its API only after it has started the containers that have a restart policy.
            return false;
        }
    }

    /// <returns>The MAC addresses of the namespace's links. Null: it does not exist yet, or has no default route.</returns>
    private static HashSet<string>? MacsIfRouted(string sandbox)
    {
        try
        {
            using var netns = NetworkNamespace.Open(sandbox);
            using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, netns);
            return new RouteRoutes(socket).Dump().Exists(route => route is { Type: RouteType.Unicast, Destination.PrefixLength: 0 })
                ? [.. new RouteLinks(socket).Dump().Where(link => link.Mac is not null).Select(link => $"{link.Mac}")]
                : null;
        }
        catch (KernelException)
        {
            return null;
        }
    }
}
