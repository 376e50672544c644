using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet service</c>.</summary>
internal static class ServiceCommands
{
    public const string ListPath = "/v1/services";
    private static readonly string[] Schedulers = ["rr", "wrr", "lc", "wlc", "sh", "mh", "sed", "nq"];

    public static Command Create(Shell shell) => new CliCommand("service",
        "Manage services: DNS names and virtual IPs that load-balance across backends.",
        "service create --network app --port 80 web", "service backends web")
    {
        Make(shell),
        Update(shell),
        List(shell),
        Objects.Inspect(shell, "service", ListPath, "service inspect web", Network(shell)),
        Objects.Remove(shell, "service", ListPath, "Remove services.", "service rm web", Network(shell),
            force: "Remove a service even if it has endpoints. The endpoints stay attached to the network."),
        Backends(shell),
        PeerCommands.Export(shell, Network(shell)),
        PeerCommands.Import(shell),
        CollectGarbage(shell),
    };

    private static CliCommand CollectGarbage(Shell shell)
    {
        var service = new Argument<string?>("SERVICE")
        {
            Description = "Remove only this service's endpoints. Default: all endpoints.",
            Arity = ArgumentArity.ZeroOrOne,
        };
        var network = Network(shell);
        var after = Inputs.Number("--after", 0, 366 * 86400,
            "Remove only endpoints that have been unreachable for at least this many seconds. Default: 3600.", "SECONDS");
        var dry = new Option<bool>("--dry-run") { Description = "List the endpoints that would be removed, without removing them." };
        var command = new CliCommand("gc",
            "Remove long-unreachable endpoints on nodes that have stopped sending heartbeats.",
            "service gc --dry-run", "service gc --after 600 web") { network, after, dry, service };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var body = await api.PostAsync("/v1/services/gc" + Text.Query(
                ("service", parsed.GetValue(service)), ("network", parsed.GetValue(network)), ("after",
                    parsed.GetValue(after) is { } seconds
                        ? Text.Number(seconds)
                        : null), ("dry-run", parsed.GetValue(dry) ? "true" : null)), cancellation);
            if (shell.WantsJson(parsed))
            {
                Shell.WriteJson(parsed.InvocationConfiguration.Output, body);
                return;
            }
            foreach (var endpoint in ApiClient.Parse(body, OverlayNetJson.Default.ListEndpoint))
                parsed.InvocationConfiguration.Output.WriteLine(endpoint.Name);
        });
        return command;
    }

    private static Option<string?> Network(Shell shell) =>
        Objects.ReferenceOption("--network",
            "Network of the service, needed only if the service's name is ambiguous. Default: search all networks.",
            NetworkCommands.ListPath, shell);

    private static CliCommand Make(Shell shell)
    {
        var name = new Argument<string>("NAME") { Description = "Name of the service: a single DNS label, unique in its network." };
        var network = Objects.ReferenceOption("--network", "Network to create the service in.", NetworkCommands.ListPath, shell);
        network.Required = true;
        var settings = new Settings(update: false);
        var command = new CliCommand(
            "create", "Create a service.",
            "service create --network app --port 80 --health http:/healthz web",
            "service create --network app --port 8080:80/tcp --port dns=53/udp --alias www web",
            "service create --network app --endpoint-mode dnsrr db", "service create --network app --backend 192.0.2.31:5432 sql")
        {
            network,
        };
        settings.AddTo(command);
        command.Arguments.Add(name);
        shell.Creation(command, ListPath, parsed => new ServiceCreateRequest
        {
            Name = parsed.GetValue(name)!,
            Network = parsed.GetValue(network)!,
            Ports = Given(parsed, settings.Ports),
            EndpointMode = Word<EndpointMode>(parsed.GetValue(settings.Mode)) ?? EndpointMode.Vip,
            Vip = parsed.GetValue(settings.Vip),
            Vip6 = parsed.GetValue(settings.Vip6),
            Aliases = Given(parsed, settings.Aliases),
            Scheduler = parsed.GetValue(settings.Scheduler)?.ToLowerInvariant(),
            AffinitySeconds = parsed.GetValue(settings.Affinity) ?? 0,
            Balancer = Word<BalancerKind>(parsed.GetValue(settings.Balancer)) ?? BalancerKind.Auto,
            PublishMode = Word<PublishMode>(parsed.GetValue(settings.Publish)) ?? PublishMode.Ingress,
            PublishPolicy = Word<PublishPolicy>(parsed.GetValue(settings.Policy)) ?? PublishPolicy.Cluster,
            DrainSeconds = parsed.GetValue(settings.Drain),
            SlowStartSeconds = parsed.GetValue(settings.SlowStart) ?? 0,
            Health = settings.Health.Words(parsed),
            LostAfter = parsed.GetValue(settings.LostAfter),
            OnReturn = Word<OnReturn>(parsed.GetValue(settings.OnReturn)),
            StopOnClientAfter = parsed.GetValue(settings.StopOnClientAfter),
            PublishNotReady = parsed.GetValue(settings.NotReady),
            Backends = Given(parsed, settings.Backends),
            Export = parsed.GetValue(settings.Export),
            Import = parsed.GetValue(settings.Import),
            Failover = parsed.GetValue(settings.Failover),
            Labels = Inputs.LabelsOf(parsed.GetValue(settings.Labels)),
        }, OverlayNetJson.Default.ServiceCreateRequest, OverlayNetJson.Default.Service, service => service.Id);
        return command;
    }

    private static CliCommand Update(Shell shell)
    {
        var reference = Objects.Reference("SERVICE", "service", ListPath, shell);
        var network = Network(shell);
        var settings = new Settings(update: true);
        var command = new CliCommand("update", "Update a service. Omitted options keep their current values.",
            "service update --port 80 --port 443 web", "service update --scheduler lc --drain 60 web",
            "service update --backend-add 192.0.2.32:5432 sql") { network };
        settings.AddTo(command);
        var add = Inputs.Texts("--backend-add",
            $"Add an external backend, or change the weight of an existing external backend. {HelpText.Unchanged}",
            "HOST[:PORT][,weight=N]");
        var remove = Inputs.Texts("--backend-rm", $"Remove an external backend. {HelpText.Unchanged}", "HOST[:PORT]");
        command.Options.Add(add);
        command.Options.Add(remove);
        command.Arguments.Add(reference);
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var body = await api.PatchAsync(Objects.PathOf(ListPath, parsed.GetValue(reference)!, parsed, network), new ServiceUpdateRequest
            {
                Ports = Given(parsed, settings.Ports),
                PublishMode = Word<PublishMode>(parsed.GetValue(settings.Publish)),
                EndpointMode = Word<EndpointMode>(parsed.GetValue(settings.Mode)),
                Vip = parsed.GetValue(settings.Vip),
                Vip6 = parsed.GetValue(settings.Vip6),
                Aliases = Given(parsed, settings.Aliases),
                Scheduler = parsed.GetValue(settings.Scheduler)?.ToLowerInvariant(),
                AffinitySeconds = parsed.GetValue(settings.Affinity),
                Balancer = Word<BalancerKind>(parsed.GetValue(settings.Balancer)),
                PublishPolicy = Word<PublishPolicy>(parsed.GetValue(settings.Policy)),
                DrainSeconds = parsed.GetValue(settings.Drain),
                SlowStartSeconds = parsed.GetValue(settings.SlowStart),
                Health = settings.Health.Words(parsed),
                LostAfter = parsed.GetValue(settings.LostAfter),
                OnReturn = Word<OnReturn>(parsed.GetValue(settings.OnReturn)),
                StopOnClientAfter = parsed.GetValue(settings.StopOnClientAfter),
                PublishNotReady = parsed.GetValue(settings.NotReady),
                Backends = Given(parsed, settings.Backends) is [""] ? [] : Given(parsed, settings.Backends),
                AddBackends = Given(parsed, add),
                RemoveBackends = Given(parsed, remove),
                Export = parsed.GetValue(settings.Export),
                Import = parsed.GetValue(settings.Import),
                Failover = parsed.GetValue(settings.Failover),
                Labels = Inputs.LabelsOf(parsed.GetValue(settings.Labels)),
            }, OverlayNetJson.Default.ServiceUpdateRequest, cancellation);
            shell.WriteId(parsed, body, OverlayNetJson.Default.Service, service => service.Id);
        });
        return command;
    }

    private static CliCommand List(Shell shell)
    {
        var network = Objects.ReferenceOption("--network",
            "List only the services of this network. Default: all networks.", NetworkCommands.ListPath, shell);
        var command = new CliCommand("ls", "List services.", "service ls", "service ls --network app --json",
            "service ls --quiet") { network };
        var options = new ListOptions(shell, "ID", "NAME", "NETWORK", "MODE", "VIP", "PORTS", "BACKENDS", "SCHEDULER");
        options.AddTo(command);
        command.Aliases.Add("list");
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var output = parsed.InvocationConfiguration.Output;
            var body = await api.GetAsync(ListPath + Text.Query(("network", parsed.GetValue(network))), cancellation);
            if (shell.WantsJson(parsed))
            {
                Shell.WriteJson(output, body);
                return;
            }
            var networks = (await api.GetAsync(NetworkCommands.ListPath, OverlayNetJson.Default.ListNetwork, cancellation)).ToDictionary(
                n => n.Id, n => n.Name);
            var endpoints = (await api.GetAsync(EndpointCommands.ListPath, OverlayNetJson.Default.ListEndpoint, cancellation)).SelectMany(
                e => e.Served(), (e, id) => (Id: id, State: e.StateFor(id))).ToLookup(e => e.Id, e => e.State);
            var list = options.List();
            foreach (var service in ApiClient.Parse(body, OverlayNetJson.Default.ListService).OrderBy(service => service.Name,
                StringComparer.Ordinal))
            {
                var members = endpoints[service.Id].Concat(
                    service.Backends.SelectMany(
                        backend => backend.Servers.Select(
                            server => backend.DrainingSinceUnixMs == 0 ? server.State : EndpointState.Draining))).ToList();
                members.AddRange((service.Peering?.ImportedServers() ?? [])
                    .Select(server => server.Weight > 0 ? EndpointState.Healthy : EndpointState.Draining));
                list.Add(
                    service.Id, service.Name, networks.GetValueOrDefault(service.NetworkId, service.NetworkId),
                    Text.Word(service.EndpointMode), Text.Or(Text.Join(service.Vip4, service.Vip6)),
                    Text.Or(string.Join(", ", service.Ports.Select(Text.Port)), "all"),
                    $"{members.Count(state => state is EndpointState.Healthy or EndpointState.Recovering)}/{members.Count}",
                    service.Scheduler);
            }
            options.Write(parsed, list);
        });
        return command;
    }

    private static CliCommand Backends(Shell shell)
    {
        var reference = Objects.Reference("SERVICE", "service", ListPath, shell);
        var network = Network(shell);
        var command = new CliCommand("backends",
            "List a service's backends with their state, weight, share of connections and health check results.",
            "service backends web", "service backends --json web") { network, reference };
        shell.Read(command,
            parsed => $"{ListPath}/{Text.Escape(parsed.GetValue(reference)!)}/backends{Text.Query(("network", parsed.GetValue(network)))}",
            (parsed, body) => BackendsView.Write(parsed.InvocationConfiguration.Output,
                ApiClient.Parse(body, OverlayNetJson.Default.ListBackendReport)));
        return command;
    }


    private static List<string>? Given(ParseResult parsed, Option<string[]> option) =>
        parsed.GetValue(option) is { Length: > 0 } values ? [.. values] : null;

    private static T? Word<T>(string? word) where T : struct, Enum => word is null ? null : Enum.Parse<T>(word, ignoreCase: true);

    /// <summary>What both create and update take.</summary>
    private sealed class Settings(bool update)
    {
        public Option<string[]> Ports { get; } = Inputs.Ports(
            "Port to load-balance. TARGET is the port on the service VIP and on the backends. PUB also publishes the port on the nodes: " +
                "8080:80 opens port 8080 on every node, while the service VIP stays on port 80. PROTO is tcp (if omitted) or udp. NAME " +
                $"names the DNS SRV record. {HelpText.ListDefault(update, "all ports, none published")}");
        public Option<string?> Mode { get; } = Inputs.Word("--endpoint-mode",
            "Whether the service name resolves to the service VIP (vip) or directly to the backends (dnsrr, DNS round robin). " +
                $"{HelpText.Default(update, "vip")}", "vip", "dnsrr");
        public Option<string?> Vip { get; } = Inputs.Address("--vip",
            $"IPv4 address of the service VIP. {HelpText.Default(update, "the next free address in the subnet")}",
            System.Net.Sockets.AddressFamily.InterNetwork);
        public Option<string?> Vip6 { get; } = Inputs.Address("--vip6",
            $"IPv6 address of the service VIP. {HelpText.Default(update, "the next free address in the subnet")}",
            System.Net.Sockets.AddressFamily.InterNetworkV6);
        public Option<string?> Publish { get; } = Inputs.Word("--publish-mode",
            "Whether published ports are open on every node (ingress) or only on nodes that run a backend (host). " +
                $"{HelpText.Default(update, "ingress")}", "ingress", "host");
        public Option<string[]> Aliases { get; } = Inputs.Texts("--alias",
            $"Additional DNS name for the service. {HelpText.ListDefault(update)}", "NAME");
        public Option<string?> Scheduler { get; } = Inputs.Word("--scheduler",
            "Load-balancing algorithm: round robin (rr, wrr), least connections (lc, wlc), source or Maglev hash of the client address " +
                $"(sh, mh), shortest expected delay (sed) or never queue (nq). {HelpText.Default(update, Defaults.Service.Scheduler)}",
            Schedulers);
        public Option<int?> Affinity { get; } = Inputs.Number("--affinity", 0, 86400,
            "Session affinity: keep sending a client to the same backend for this many seconds; 0 turns affinity off. " +
                $"{HelpText.Default(update, Defaults.Service.AffinitySeconds)}",
            "SECONDS");
        public Option<string?> Balancer { get; } = Inputs.Word("--balancer",
            "Kernel load balancer that implements the service VIP; auto follows each node's vip.balancer setting and kernel support. " +
                $"{HelpText.Default(update, "auto")}", "auto", "ipvs", "nft", "ebpf");
        public Option<int?> Drain { get; } = Inputs.Number(
            "--drain", 0, 86400,
            "Drain timeout: how long to wait for a drained backend's open connections to end, in seconds. " +
                $"{HelpText.Default(update, Defaults.Service.DrainSeconds)}", "SECONDS");
        public Option<int?> SlowStart { get; } = Inputs.Number(
            "--slow-start", 0, 86400,
            "Time for a newly healthy backend to ramp up to its full weight, in seconds; 0 turns slow start off. " +
                $"{HelpText.Default(update, Defaults.Service.SlowStartSeconds)}", "SECONDS");
        public Option<string?> Policy { get; } = Inputs.Word(
            "--publish-policy",
            "Whether a published port forwards to backends on all nodes (cluster) or only on the receiving node (local, which preserves " +
                $"the client address). {HelpText.Default(update, "cluster")}", "cluster", "local");
        public HealthOptions Health { get; } = new("Health check for the service's backends",
            update ? HealthOptions.Replaced : "Default: none.", value => HelpText.Default(update, value));
        public Option<string?> LostAfter { get; } = Inputs.Text(
            "--lost-after",
            "Treat an endpoint as lost after it and its node have been unreachable for this long (with a unit: 90s, 10m, 2h); 0 means " +
                $"never. See --on-return. {HelpText.Default(update, 0)}", "DURATION");
        public Option<string?> OnReturn { get; } = Inputs.Word("--on-return",
            "Whether a lost endpoint (see --lost-after) is removed to free its name and address (replace) or rejoins when its node " +
                $"returns (reconcile). {HelpText.Default(update, "reconcile")}", "replace", "reconcile");
        public Option<string?> StopOnClientAfter { get; } = Inputs.Text("--stop-on-client-after",
            "Stop the service on any node that has been cut off from the managers for this long (with a unit: 90s, 10m, 2h); 0 means " +
                $"never. {HelpText.Default(update, 0)}", "DURATION");
        public Option<bool?> NotReady { get; } = new("--publish-not-ready")
        {
            Description = "Include starting and unhealthy endpoints in DNS answers for tasks.NAME; --publish-not-ready=false excludes " +
                $"them. {HelpText.Default(update, "excluded")}",
        };
        public Option<string?> Export { get; } = Inputs.Text("--export",
            $"Comma-separated list of the peer clusters that may use the service; '' means none. {HelpText.Default(update, "none")}",
            "PEERS");
        public Option<string?> Import { get; } = Inputs.Text("--import",
            $"Forward the service's connections to this service of a peer cluster; '' means no import. {HelpText.Default(update, "none")}",
            "PEER:NETWORK/SERVICE");
        public Option<string?> Failover { get; } =
            Inputs.Text("--failover",
                "Peer clusters to fail over to when no local backend is healthy: a comma-separated list, 'nearest', or '' for no " +
                    $"failover. {HelpText.Default(update, "no failover")}", "PEERS|nearest");
        public Option<string[]> Backends { get; } = Inputs.Texts(
            "--backend",
            $"External backend: a server outside the cluster, given by IP address or DNS name. {HelpText.ListDefault(update)}",
            "HOST[:PORT][,weight=N]");
        public Option<string[]> Labels { get; } = Inputs.Labels(description: $"Label to set. {HelpText.ListDefault(update)}");

        public void AddTo(Command command)
        {
            foreach (var option in new Option[] { Vip, Vip6, Publish, Ports, Mode, Aliases, Scheduler, Affinity, Balancer, Drain, SlowStart,
                Policy, LostAfter, OnReturn, StopOnClientAfter, NotReady, Backends, Export, Import, Failover, Labels })
                command.Options.Add(option);
            Health.AddTo(command);
        }
    }
}
