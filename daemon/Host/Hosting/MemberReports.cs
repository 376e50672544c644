using OverlayNet.Contracts;
using OverlayNet.Daemon.Api;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Diagnosis;
using OverlayNet.Daemon.Metrics;

namespace OverlayNet.Daemon.Hosting;

/// <summary>Lists the parts that contribute to a member's <c>status</c>, <c>doctor</c> and metrics, and gives each what it reads.</summary>
internal sealed class MemberReports
{
    private readonly Member _member;
    private readonly DaemonOptions _options;
    private readonly SyncFindings _sync;
    private readonly IdentityFindings _identity;
    private readonly NodeMetrics _metrics;

    public MemberReports(Member member, DaemonOptions options)
    {
        (_member, _options) = (member, options);
        var (agent, local) = (member.Agent, member.Local);
        Services = new NodeServices(member.Integrations, agent.Reconciler, agent.Plane, agent.Heartbeat, agent.Health,
            new DnsReports(local, agent.Dns), new HostFindings(local, options, agent.Host, agent.Heartbeat, agent.Sysctls, agent.Features),
            new TunnelFindings(local, agent.TunnelKeys, agent.KeyRotation, agent.PeerProber), new PeerFindings(local, agent.PeerProber),
            new VipExplainer(local, agent.FloatingVips), member.Projects, agent.Policy);
        Status = new StatusBuilder(local, agent.Heartbeat, agent.Reconciler, agent.Plane, agent.Journal, agent.PeerProber,
            agent.Reachability, agent.Features);
        _sync = new SyncFindings(local, agent.Heartbeat, agent.Reconciler, agent.Plane, agent.Journal);
        _identity = new IdentityFindings(local, options, agent.Registry.Session, agent.Heartbeat);
        _metrics = new(local, agent.Reconciler, agent.Plane, agent.Journal, agent.Dns, agent.Health, Services.Vips, agent.Features);
    }

    public NodeServices Services { get; }
    public StatusBuilder Status { get; }

    public IReadOnlyList<PartStatus> Parts(string? dockerPluginError, IReadOnlyList<ListenerFailure> listeners)
    {
        var (agent, applied) = (_member.Agent, Services.Reconciler.AppliedRevision);
        return
        [
            .. agent.Plane.Parts.Select(
                part => part.Name == "dns" ? UpstreamFindings.Apply(part, agent.Dns.Outages, agent.Follower.Current) : part),
            Services.Vips.Part(),
            _sync.Part(applied),
            .. _identity.Part(applied),
            .. _member.Recovery.Parts(applied),
            .. DiskAndClock.Part(_options.State),
            .. Services.Tunnel.Part(applied),
            .. Services.Peers.Parts(applied),
            LoopHealth.Part(applied),
            .. new[] { _member.Docker?.Status(dockerPluginError), _member.Podman?.Status(), _member.Consul.Status }.OfType<PartStatus>(),
            .. listeners.Select(failure => failure.Part with { Revision = applied }),
            .. DamagedFiles.Parts(_options.State),
        ];
    }

    public DoctorReport Examine(string? dockerPluginError, IReadOnlyList<ListenerFailure> listeners)
    {
        var (local, dns) = (_member.Local, _member.Agent.Dns);
        return Doctor.Examine(local.Membership.NodeName,
            ("kernel.features", Services.Host.Features),
            ("registry.lag", _sync.Lag),
            ("identity", _identity.All),
            ("recovery", _member.Recovery.All),
            ("host.underlay", Services.Host.Underlay),
            ("host.forwarding", Services.Host.Forwarding),
            (UpstreamFindings.Check.Id, () => UpstreamFindings.Of(dns.Outages, dns.DumpUpstreams().Count, local.Follower.Current)
                .Concat(UpstreamFindings.OfRejecting(dns.RejectingUpstreams, dns.Outages))),
            ("dns.search-list", Services.Host.SearchDomains),
            ("tunnel", Services.Tunnel.All),
            ("peers", Services.Peers.All),
            ("health", () => SummaryFindings.Of(SummaryView.Of(local.Follower), local.Time.GetUtcNow())),
            ("desired-state", _sync.DesiredState),
            ("state.slow-disk", () => DiskAndClock.Disk(_options.State, local.Membership.Role == NodeRole.Manager)),
            ("clock.certificate", () => DiskAndClock.Clock(_options.State, local.Time.GetUtcNow())),
            ("withdrawals", _sync.PendingChanges),
            ("daemon.loops", LoopHealth.Examine),
            (ListenerFailure.Check.Id, () => listeners.Select(failure => failure.Finding)),
            ("catalog", _member.Consul.Examine),
            ("docker", () => _member.Docker?.Examine(dockerPluginError) ?? []),
            ("podman", () => _member.Podman?.Examine() ?? []));
    }

    public void WriteMetrics(MetricsPage metrics, Exposition page)
    {
        var (local, prober) = (_member.Local, _member.Agent.PeerProber);
        var snapshot = local.Follower.Current;
        _metrics.Write(page, snapshot);
        metrics.OfCatalog(page, snapshot, prober.Routes);
        SummaryMetrics.Write(page, SummaryView.Of(local.Follower));
        ReachabilityMetrics.Write(page, _member.Agent.Reachability.Table, snapshot);
        MulticastMetrics.Write(page, snapshot, local.Membership.NodeId);
        new TunnelMetrics(local, prober, Services.Tunnel, Services.Peers).Write(page);
        MetricsPage.OfManager(page, _member.Registry);
        RecoveryMetrics.Write(page, _member.Identity, _member.Manager);
    }
}
