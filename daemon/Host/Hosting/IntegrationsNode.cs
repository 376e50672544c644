using System.Net;
using System.Runtime.InteropServices;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Consul;
using OverlayNet.Daemon.Health;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Runtimes;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Sync;
using OverlayNet.Dns;

namespace OverlayNet.Daemon.Hosting;

/// <summary>Connects the adapters for container runtimes and Consul to the node's parts.</summary>
internal sealed class IntegrationsNode(NodeAgent agent) : IRuntimeNode, IConsulNode
{
    public IClusterView Cluster => agent.Follower;
    public IRegistryWriter Registry => agent.Registry;
    public IBackendChecks Health => agent.Health;
    public Attachments Attachments => agent.Attachments;
    public LocalEndpoints Endpoints => agent.Endpoints;
    public ContainerExits Exits => agent.Observations.Exits;
    public EventLog Events => agent.Local.Events;
    public IPAddress Address => agent.Local.Membership.Address;
    public Snapshot Listed => agent.Journal.Listed;
    public long AppliedRevision => agent.Reconciler.AppliedRevision;

    public (PeerRoutes Current, int Changes, Task Changed) PeerRoutes
    {
        get
        {
            // Read before the routes, so that neither is newer than they are.
            var (changed, changes) = (agent.PeerProber.Changed, agent.PeerProber.Changes);
            return (agent.PeerProber.Routes, changes, changed);
        }
    }

    public void SetDockerClaims(IEnumerable<RestartClaim> claims) => agent.Reserve.SetDockerClaims(claims);

    public void SetDnsNeighbours(IReadOnlyList<DnsNeighbour> neighbours) => agent.Dns.SetNeighbours(neighbours);

    public void OnApplied(Action callback) => agent.Reconciler.Applied += _ => callback();

    public Task ApplyThroughAsync(long revision) => agent.Reconciler.ApplyThroughAsync(revision);

    public void ServeDns(SafeHandle? udp, SafeHandle? tcp) =>
        agent.Dns.AddListener("consul", DnsServer.DynamicZoneOnly, udp, tcp, leaveOpen: false);
}
