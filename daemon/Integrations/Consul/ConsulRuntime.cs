using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Registry;
using OverlayNet.Dns;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Consul;

/// <summary>What a member runs in place of a Consul agent: its registrations, their checks, and listeners beside the host's.</summary>
internal sealed class ConsulRuntime(IConsulNode agent, DaemonOptions options, TimeProvider time, ILoggerFactory loggers)
{
    public IConsulNode Agent => agent;
    public TimeProvider Time => time;

    public bool AllowsScripts => options.ConsulScriptChecks;

    public RegistrationStore Store { get; } = new(options.State, time);

    public ConsulTokens Tokens { get; } = new(time);

    public CatalogSync Sync => field ??= new CatalogSync(agent, Store, time);

    /// <summary>Why consul.dnsListen could not be opened.</summary>
    public string? DnsProblem { get; private set; }

    /// <summary>Null: there is nothing to report.</summary>
    public PartStatus? Status => Problem is var problem && problem is null && Store.All.IsEmpty ? null : new PartStatus
    {
        Name = "consul",
        Revision = agent.Cluster.Committed.Revision,
        Ok = problem is null,
        LastError = problem,
        Detail = $"{Store.All.Keys.Count(id => id != Registration.NodeChecks)} registered instances, " +
            $"{Store.All.Values.Sum(one => one.Checks.Count(check => check.State.Status == RegisteredCheck.Critical))} critical checks",
    };

    private string? Problem => options is { ConsulListen: not null, ConsulTokenFile: { } file } && ConsulTokens.Read(file) is null
        ? $"consul.tokenFile: {file} is missing, empty or unreadable, so every request is refused"
        : Sync.Problem is { } problem ? $"the catalog is not up to date: {problem}" : null;

    public IEnumerable<Finding> Examine() =>
    [
        .. CatalogRules.SharedNames(agent.Cluster.Committed)
            .Select(shared => DoctorChecks.CatalogSharedName.Found(shared.Name, shared.Message, null, shared.Remedy)),
        .. Tokens.RecentRefusals.Select(reason => DoctorChecks.CatalogRefused.Found("consul",
            $"in the last 5 minutes, this node's Consul API has refused a client, because {reason}", null,
            "give the client a token from 'overlaynet catalog-token create', or stop it")),
    ];

    public void Start(LoopGroup loops)
    {
        // Without the API nobody could deregister a host service. A container's registration ends with the container.
        Store.Load(one => one.Service.NodeId == agent.Cluster.NodeId
            && (options.ConsulListen is not null || one.Service.EndpointId is not null));
        ListenForDns();
        var relay = new BackendHealthRelay(agent, Store, time);
        agent.OnApplied(relay.ToBackends);
        agent.Health.Reported += relay.FromBackend;
        // Also without the API: it removes what a restore brings back.
        loops.Start(Sync.Loop);
        new ContainerApi(this, options.ResolverAddresses, loggers).Start(loops);
        if (options.ConsulListen is not null || !Store.All.IsEmpty)
            loops.Start(new CheckRunner(Store, () => agent.Cluster.Current, AllowsScripts, time).Watch(loops.Stopping), relay.Loop,
                new HostNameResolver(Store, () => agent.Address, time).Loop, new ConsulExpiry(agent, Store, time).Loop);
    }

    private void ListenForDns()
    {
        if (options.ConsulDnsListen is not { } address)
            return;
        if (options.ConsulListen is null)
        {
            DnsProblem = "it needs the setting consul.listen too";
            return;
        }
        try
        {
            var (udp, tcp) = DnsSockets.Open(address);
            agent.ServeDns(udp, tcp);
        }
        catch (SocketException e)
        {
            DnsProblem = e.Message;
        }
    }
}
