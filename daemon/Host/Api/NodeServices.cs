using OverlayNet.Daemon.Apply;
using OverlayNet.Daemon.Diagnosis;
using OverlayNet.Daemon.Health;
using OverlayNet.Daemon.Policy;
using OverlayNet.Daemon.Runtimes;
using OverlayNet.Daemon.Runtimes.Docker;
using OverlayNet.Daemon.Sync;

namespace OverlayNet.Daemon.Api;

/// <summary>What the routes of a member's own socket work on.</summary>
internal sealed record NodeServices(
    IRuntimeNode Runtimes, Reconciler Reconciler, DataPlane Plane, Heartbeat Heartbeat, IBackendChecks Health, DnsReports Dns,
    HostFindings Host, TunnelFindings Tunnel, PeerFindings Peers, VipExplainer Vips, ProjectInventory Projects, PolicyMonitor Policy);
