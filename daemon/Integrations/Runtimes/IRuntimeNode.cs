using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Sync;
using OverlayNet.Dns;

namespace OverlayNet.Daemon.Runtimes;

/// <summary>All that the adapters for Docker, podman and CNI can use of their node.</summary>
internal interface IRuntimeNode
{
    IClusterView Cluster { get; }
    IRegistryWriter Registry { get; }
    Attachments Attachments { get; }
    LocalEndpoints Endpoints { get; }
    ContainerExits Exits { get; }
    EventLog Events { get; }
    long AppliedRevision { get; }

    /// <inheritdoc cref="AddressReserve.SetDockerClaims"/>
    void SetDockerClaims(IEnumerable<RestartClaim> claims);

    /// <inheritdoc cref="DnsServer.SetNeighbours"/>
    void SetDnsNeighbours(IReadOnlyList<DnsNeighbour> neighbours);
}
