using System.Net;
using System.Runtime.InteropServices;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Health;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Sync;

namespace OverlayNet.Daemon.Consul;

/// <summary>All that Consul's API can use of its node.</summary>
internal interface IConsulNode
{
    IClusterView Cluster { get; }
    IRegistryWriter Registry { get; }
    IBackendChecks Health { get; }
    IPAddress Address { get; }

    /// <inheritdoc cref="EndpointJournal.Listed"/>
    Snapshot Listed { get; }

    /// <summary>The routes to peer clusters, how often they have changed, and a task that completes at their next change.</summary>
    (PeerRoutes Current, int Changes, Task Changed) PeerRoutes { get; }

    /// <summary>Calls back after each update of the kernel.</summary>
    void OnApplied(Action callback);

    /// <summary>Completes when the kernel reflects at least this revision.</summary>
    Task ApplyThroughAsync(long revision);

    /// <summary>Answers only the domain <c>consul</c> on these sockets, and takes them over.</summary>
    void ServeDns(SafeHandle? udp, SafeHandle? tcp);
}
