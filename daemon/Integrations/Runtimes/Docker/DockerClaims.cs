using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>Tells the address reserve which containers Docker has, stopped ones included, and which addresses they ask for.</summary>
internal sealed class DockerClaims(IRuntimeNode agent, ContainerConnections connections, NetworkBindings bindings)
{
    // Connecting a stopped container to a network causes no event.
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(100);
    private readonly ChangeSignal _due = new();

    public void Refresh() => _due.Set();

    public Loop Watch(Func<bool> isConnected) =>
        new("docker claims", Period, stop => ReportAsync(isConnected, stop)) { WakeOn = () => [_due.Next], MinPause = Pause };

    private async Task ReportAsync(Func<bool> isConnected, CancellationToken stop)
    {
        try
        {
            if (isConnected() && agent.Cluster.Synced)
                agent.SetDockerClaims([.. (await connections.ListAsync(stop)).Select(ClaimOf).OfType<RestartClaim>()]);
        }
        catch (DockerException)
        {
            // The last list stays in force until the event stream reconnects. DockerFollower reports the failure.
        }
    }

    private RestartClaim? ClaimOf(ContainerConnection connection)
    {
        var (snapshot, settings) = (agent.Cluster.Current, connection.Endpoint);
        // Docker records the network's id at the container's first start, and keeps it when the network is created again.
        var network = bindings.Find(settings.NetworkID is { Length: > 0 } id ? id : connection.NetworkName) is { } bound
            ? snapshot.Networks.GetValueOrDefault(bound)
            : snapshot.Find(Kinds.Network, DnsLabel.From(connection.NetworkName)).Value;
        // Swarm chooses its tasks' addresses, and moves them between nodes.
        if (network is null || network.Labels.ContainsKey(RuntimeLabels.SwarmNetwork))
            return null;
        var (ip, ip6) = (Address(settings.IPAMConfig?.IPv4Address), Address(settings.IPAMConfig?.IPv6Address));
        return new RestartClaim(network.Id, connection.ContainerId, ip, ip6) { IsDocker = true, IsNew = connection.IsNew };
    }

    private static IPAddress? Address(string? text) => IPAddress.TryParse(text, out var address) ? address : null;
}
