using static OverlayNet.Contracts.OptionType;

namespace OverlayNet.Contracts;

/// <summary>The options of a service. docs/develop/internals/architecture.md shows how to add one.</summary>
public static class ServiceOptions
{
    public const int MaxAffinitySeconds = 86400;

    /// <summary>Of --allow-from.</summary>
    public const int MaxAllowedSubnets = 1024, MaxBackends = 256, MaxAliases = 1024, MaxPorts = 4096;

    public const int MaxReplicas = 100_000;

    /// <summary>Among <see cref="Node.Features"/>: the node's daemon knows --replicas, --node and --serve-starting.</summary>
    public const string PlacementFeature = "placement";

    /// <summary>Of --lost-after and --stop-on-client-after. With less, a missed heartbeat or an election would trigger them.</summary>
    public static DurationRange DisconnectTime { get; } = new("10s", "366d") { WholeSeconds = true, AllowsZero = true };

    public static OptionSet<Service> Set { get; } = new(new Service { Id = "", Name = "", NetworkId = "" },
    [
        new("--network", nameof(ServiceCreateRequest.Network), NetworkName, "Network to create the service in.")
        { Use = OptionUse.CreateOnly, Required = true },
        new SpecOption("--port", nameof(ServiceSpec.Ports), Ports,
            "Port to load-balance. TARGET is the port on the service VIP and on the backends. PUB also publishes the port on the nodes: " +
            "8080:80 opens port 8080 on every node, while the service VIP stays on port 80. 127.0.0.1:8080:80 or 10.0.0.0/8:8080:80 " +
            "publishes only on that address or subnet, and 5000-5099:5000-5099 is a range. PROTO is tcp (if omitted) or udp. NAME names " +
            "the DNS SRV record.")
        { Default = "all ports, none published" }.Stored((Service service) => service.Ports.Select(port => port.Spec()).ToList()),
        new SpecOption("--all-ports", nameof(ServiceSpec.AllPorts), Switch,
            "Forward every port of the service VIP, not only those given with --port; --all-ports=false turns this off.")
            .Stored((Service service) => service.AllPorts, (service, value) => service with { AllPorts = value }),
        new SpecOption("--backend", nameof(ServiceSpec.Backends), List,
            "External backend: a server outside the cluster, given by IP address or DNS name. Further options: id=, tag=, meta=, check=.")
        { ValueName = "HOST[:PORT][,weight=N]" }.Stored((Service service) => service.Backends.Select(backend => backend.Spec()).ToList()),
        new("--backend-add", nameof(ServiceUpdateRequest.AddBackends), List,
            "Add an external backend, or change the weight of an existing external backend.")
        { Use = OptionUse.UpdateOnly, ValueName = "HOST[:PORT][,weight=N]" },
        new("--backend-rm", nameof(ServiceUpdateRequest.RemoveBackends), List, "Remove an external backend.")
        { Use = OptionUse.UpdateOnly, ValueName = "HOST[:PORT]" },
        new SpecOption("--export", nameof(ServiceSpec.Export), Text,
            "Comma-separated list of the peer clusters that may use the service; '' means none.")
        { Alias = "--export-to", ValueName = "PEERS" }
            .Stored((Service service) => string.Join(',', service.Peering?.ExportedTo ?? [])),
        new("--import", nameof(ServiceSpec.Import), Text,
            "Forward the service's connections to this service of a peer cluster; '' means no import.")
        { Alias = "--import-from", ValueName = "PEER:NETWORK/SERVICE" },
        new("--failover", nameof(ServiceSpec.Failover), Text,
            "Peer clusters to fail over to when no local backend is healthy: a comma-separated list, 'nearest', or '' for no failover.")
        { ValueName = "PEERS|nearest", Default = "no failover" },
        SpecOption.Of<EndpointMode>("--endpoint-mode", nameof(ServiceSpec.EndpointMode),
            "Whether the service name resolves to the service VIP (vip) or directly to the backends (dnsrr, DNS round robin).")
            .Stored((Service service) => service.EndpointMode, (service, value) => service with { EndpointMode = value }),
        new SpecOption("--all-addresses", nameof(ServiceSpec.AllAddresses), Switch,
            "With --endpoint-mode dnsrr, give every DNS client all backends, as Swarm does and nginx needs. Programs that use glibc then " +
            "keep to one backend; --all-addresses=false gives them one address for each lookup again.")
            .Stored((Service service) => service.AllAddresses, (service, value) => service with { AllAddresses = value }),
        new SpecOption("--vip", nameof(ServiceSpec.Vip), Address4, "IPv4 address of the service VIP.")
        { Alias = "--service-vip", Default = "the next free address in the subnet", IsAllocated = true }
            .Stored((Service service) => service.Vip4?.ToString()),
        new SpecOption("--vip6", nameof(ServiceSpec.Vip6), Address6, "IPv6 address of the service VIP.")
        { Alias = "--service-vip6", Default = "the next free address in the subnet", IsAllocated = true }
            .Stored((Service service) => service.Vip6?.ToString()),
        new SpecOption("--alias", nameof(ServiceSpec.Aliases), List, "Additional DNS name for the service.")
            .Stored((Service service) => service.Aliases.ToList()),
        new SpecOption("--scheduler", nameof(ServiceSpec.Scheduler), Word,
            "Load-balancing algorithm: round robin (rr, wrr), least connections (lc, wlc), source or Maglev hash of the client address " +
            "(sh, mh), shortest expected delay (sed) or never queue (nq).")
        { Words = [.. "rr wrr lc wlc sh mh sed nq".Split(' ').Select(word => (word, word))] }
            .Stored((Service service) => service.Scheduler),
        new SpecOption("--affinity", nameof(ServiceSpec.AffinitySeconds), Seconds,
            "Session affinity: keep sending a client to the same backend for this long; 0 turns affinity off.")
        { Range = (0, MaxAffinitySeconds) }
            .Stored((Service service) => service.AffinitySeconds, (service, value) => service with { AffinitySeconds = value }),
        SpecOption.Of<BalancerKind>("--balancer", nameof(ServiceSpec.Balancer),
            "Kernel load balancer that implements the service VIP; auto follows each node's vip.balancer setting and kernel support.")
            .Stored((Service service) => service.Balancer, (service, value) => service with { Balancer = value }),
        SpecOption.Of<PublishMode>("--publish-mode", nameof(ServiceSpec.PublishMode),
            "Whether published ports are open on every node (ingress) or only on nodes that run a backend (host).")
            .Stored((Service service) => service.PublishMode, (service, mode) =>
                service with { PublishMode = mode, Ports = [.. service.Ports.Select(port => port with { Mode = mode })] }),
        SpecOption.Of<PublishPolicy>("--publish-policy", nameof(ServiceSpec.PublishPolicy),
            "Whether a published port forwards to backends on all nodes (cluster) or only on the receiving node (local). With local, a " +
            "floating VIP's ports use other nodes only while the holder has no backend.")
            .Stored((Service service) => service.PublishPolicy, (service, value) => service with { PublishPolicy = value }),
        new SpecOption("--keep-client-address", nameof(ServiceSpec.KeepClientAddress), Switch,
            "Let containers on all nodes see the address of a client of the service's published ports and floating VIP ports; " +
            "--keep-client-address=false turns this off.")
            .Stored((Service service) => service.KeepClientAddress, (service, value) => service with { KeepClientAddress = value }),
        new SpecOption("--allow-from", nameof(ServiceSpec.AllowFrom), List,
            "Accept only clients from this address or subnet on the service's published ports and floating VIP ports.")
        { Key = "allow-from", ValueName = "CIDR", Default = "all clients" }
            .Stored((Service service) => (service.AllowFrom ?? []).Select(clients => clients.ToString()).ToList()),
        new SpecOption("--prefer-local", nameof(ServiceSpec.PreferLocal), Switch,
            "Send clients to the healthy backends on their own node, and to other nodes only when there is none; --prefer-local=false " +
            "turns this off.")
            .Stored((Service service) => service.PreferLocal, (service, value) => service with { PreferLocal = value }),
        new SpecOption("--unlisted", nameof(ServiceSpec.Unlisted), Switch,
            "Leave the service out of the Consul catalog and the domain consul; --unlisted=false lists it again.")
            .Stored((Service service) => service.Unlisted, (service, value) => service with { Unlisted = value }),
        new SpecOption("--catalog-name", nameof(ServiceSpec.CatalogName), Text,
            "Name of the service in the Consul catalog, which several services may share; '' means its own name.")
        { ValueName = "NAME", Default = "its own name" }.Stored((Service service) => service.CatalogName ?? ""),
        new SpecOption("--replicas", nameof(ServiceSpec.Replicas), Number,
            "Number of backends to expect. With fewer for over a minute, the service is degraded. This starts no container; 0 turns it off.")
        { ValueName = "COUNT", Range = (0, MaxReplicas) }
            .Stored((Service service) => service.Replicas, (service, value) => service with { Replicas = value }),
        new SpecOption("--node", nameof(ServiceSpec.Nodes), List,
            "Node that the service's containers may run on. A container on another node gets no traffic, and is reported as an error.")
        { Default = "all nodes" }.Stored((Service service) => (service.Nodes ?? []).ToList()),
        new SpecOption("--serve-starting", nameof(ServiceSpec.ServeStarting), Switch,
            "While the service has no other backend, send traffic to containers whose HEALTHCHECK has not passed yet, as Compose does; " +
            "--serve-starting=false turns this off.")
            .Stored((Service service) => service.ServeStarting, (service, value) => service with { ServeStarting = value }),
        new SpecOption("--drain", nameof(ServiceSpec.DrainSeconds), Seconds,
            "Drain timeout: how long to wait for a drained backend's open connections to end.")
        { Range = (0, 86400) }
            .Stored((Service service) => service.DrainSeconds, (service, value) => service with { DrainSeconds = value }),
        new SpecOption("--slow-start", nameof(ServiceSpec.SlowStartSeconds), Seconds,
            "Time for a newly healthy backend to ramp up to its full weight; 0 turns slow start off.")
        { Range = (0, 86400) }
            .Stored((Service service) => service.SlowStartSeconds, (service, value) => service with { SlowStartSeconds = value }),
        .. HealthOptions.For("Health check for the service's backends"),
        new SpecOption("--lost-after", nameof(ServiceSpec.LostAfter), Text,
            "Treat an endpoint as lost after it and its node have been unreachable for this long; 0 means never. See --on-return.")
        { Duration = DisconnectTime }.Stored((Service service) => Duration(service.Disconnect?.LostAfterSeconds)),
        SpecOption.Of<OnReturn>("--on-return", nameof(ServiceSpec.OnReturn),
            "Whether a lost endpoint (see --lost-after) is removed to free its name and address (replace) or rejoins when its node " +
            "returns (reconcile).")
            .Stored((Service service) => service.Disconnect?.OnReturn ?? default),
        new SpecOption("--stop-on-client-after", nameof(ServiceSpec.StopOnClientAfter), Text,
            "Stop the service on any node that has been cut off from the managers for this long; 0 means never.")
        { Duration = DisconnectTime }.Stored((Service service) => Duration(service.Disconnect?.StopOnClientAfterSeconds)),
        new SpecOption("--publish-not-ready", nameof(ServiceSpec.PublishNotReady), Switch,
            "Include starting and unhealthy endpoints in DNS answers for tasks.NAME; --publish-not-ready=false excludes them.")
        { Default = "excluded" }
            .Stored((Service service) => service.PublishNotReady, (service, value) => service with { PublishNotReady = value }),
        new SpecOption("--label", nameof(ServiceSpec.Labels), Labels, "Label to set.")
            .Stored((Service service) => service.Labels, (service, value) => service with { Labels = value }),
    ]);

    private static string Duration(int? seconds) => seconds > 0 ? $"{seconds}s" : "0";
}
