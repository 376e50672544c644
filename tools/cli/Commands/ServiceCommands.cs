using System.CommandLine;
using System.Text;
using System.Text.Json.Nodes;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Lists;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;
using OverlayNet.Vip.Balancers;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet service</c>.</summary>
internal static class ServiceCommands
{
    public static Command Create(Shell shell) => new CliCommand("service",
        "Manage services: DNS names and virtual IPs that load-balance across backends.",
        "service create --network app --port 80 web", "service backends web")
    {
        Make(shell),
        Update(shell),
        List(shell),
        Objects.Inspect(shell, "service", ServicesApi.List, ServicesApi.Show, "service inspect web", Network(shell), AddLimitsAsync),
        Objects.Remove(shell, "service", ServicesApi.Objects, "Remove services.", "service rm web", Network(shell),
            force: "Remove a service even if it has endpoints. The endpoints stay attached to the network."),
        Backends(shell),
        DeploymentCommands.Wait(shell, Network(shell)),
        DeploymentCommands.Rollout(shell, Network(shell)),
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
        var after = new DurationOption("--after", new("0", "366d") { WholeSeconds = true },
            "Remove only endpoints that have been unreachable for at least this long. Default: 1h.");
        var dry = new Option<bool>("--dry-run") { Description = "List the endpoints that would be removed, without removing them." };
        var command = new CliCommand("gc",
            "Remove long-unreachable endpoints on nodes that have stopped sending heartbeats.",
            "service gc --dry-run", "service gc --after 10m web") { network, after, dry, service };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var body = await api.SendAsync(ServicesApi.CollectGarbage.With(
                ("service", parsed.GetValue(service)), ("network", parsed.GetValue(network)), ("after",
                    after.ValueIn(parsed) is { } time
                        ? Text.Number((long)time.TotalSeconds)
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
            NetworksApi.List, shell);

    private static CliCommand Make(Shell shell) => Objects.Create(shell,
        new CliCommand("create", "Create a service.",
            "service create --network app --port 80 --health http:/healthz web",
            "service create --network app --port 8080:80/tcp --port dns=53/udp --alias www web",
            "service create --network app --endpoint-mode dnsrr db", "service create --network app --backend 192.0.2.31:5432 sql"),
        "Name of the service: a single DNS label, unique in its network.", ServicesApi.Create, ServiceOptions.Set,
        name => new ServiceCreateRequest { Name = name, Network = "" }, service => service.Id);

    private static CliCommand Update(Shell shell) => Objects.Update(shell,
        new CliCommand("update", "Update a service. Omitted options keep their current values; an empty value ('') clears a list.",
            "service update --port-add 443 web", "service update --scheduler lc --drain 60 web",
            "service update --backend-add 192.0.2.32:5432 sql"),
        "service", ServicesApi.Objects, ServicesApi.Update, ServiceOptions.Set.All, ObjectLists.OfServices(), service => service.Id,
        Network(shell), ServiceWarnings.Of);

    private static CliCommand List(Shell shell)
    {
        var network = Objects.ReferenceOption("--network",
            "List only the services of this network. Default: all networks.", NetworksApi.List, shell);
        var command = new CliCommand("ls", "List services.", "service ls", "service ls --network app --json",
            "service ls --filter label=team=shop --quiet") { network };
        var options = new ListOptions(shell, command, hasLabels: true,
            "ID", "NAME", "NETWORK", "MODE", "VIP", "PORTS", "BACKENDS", "SCHEDULER");
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var body = await api.SendAsync(ServicesApi.List.With(("network", parsed.GetValue(network))), cancellation);
            await options.WriteAsync(parsed, body, () => RowsAsync(api, ApiClient.Parse(body, ServicesApi.List.Response!), cancellation));
        });
        return command;
    }

    private static async Task<IEnumerable<ListRow>> RowsAsync(ApiClient api, List<Service> services, CancellationToken cancellation)
    {
        var snapshot = await SnapshotAsync(api, services, cancellation);
        var networks = snapshot.Networks.ToDictionary(network => network.Id, network => network.Name);
        var floating = api.IsForPeer || !services.Exists(EffectiveSchedulers.MayDiffer) ? []
            : (await api.CallAsync(VipsApi.List, cancellation)).SelectMany(vip => vip.ServiceIds()).ToHashSet();
        var byIpvs = snapshot.Nodes.Where(node => !node.Witness)
            .ToLookup(node => node.Features.Contains(BalancerNames.Ipvs), node => node.Name);
        var rows = new List<ListRow>();
        foreach (var backends in ServiceBackends.OfAll(snapshot).OrderBy(one => one.Service.Name, StringComparer.Ordinal))
        {
            var service = backends.Service;
            // Only the daemon knows which of a peer's nodes it cannot reach.
            var unreachable = service.Peering is not { Imported: true } ? 0
                : (await api.CallAsync(ServicesApi.Backends.For(service.Id), cancellation))
                    .Count(one => one is { Origin: BackendOrigin.Import, State: EndpointState.Unreachable, Weight: > 0 });
            rows.Add(new(service.Labels,
                service.Id, service.Name, networks.GetValueOrDefault(service.NetworkId, service.NetworkId),
                Text.Word(service.EndpointMode), Text.Or(Text.Join(service.Vip4, service.Vip6)),
                string.Join(", ", service.Ports.Select(Text.Port).Concat(service.ForwardsEveryPort() ? ["all"] : [])),
                $"{Math.Max(0, backends.Healthy - unreachable)}/{backends.Total}",
                EffectiveSchedulers.Describe(service, floating.Contains(service.Id), byIpvs[true].Any() ? [.. byIpvs[false]] : null)));
        }
        return rows;
    }

    /// <summary>Adds where a service cannot keep the client's address, which depends on other objects.</summary>
    private static async Task<byte[]> AddLimitsAsync(ApiClient api, byte[] body, CancellationToken cancellation)
    {
        var json = JsonNode.Parse(body)!;
        if ((bool?)json["keepClientAddress"] != true)
            return body;
        var service = ApiClient.Parse(body, ServicesApi.Show.Response!);
        var snapshot = await SnapshotAsync(api, [service], cancellation);
        var backends = ServiceBackends.Of(snapshot, service);
        var limits = ClientAddresses.NotKept(backends, snapshot.Nodes).Select(limit => limit.Where)
            .Append(ClientAddresses.PerhapsNotKept(backends, snapshot));
        json["clientAddressNotKept"] = new JsonArray([.. limits.OfType<string>().Select(limit => (JsonNode)limit)]);
        return Encoding.UTF8.GetBytes(json.ToJsonString());
    }

    /// <summary>A peer cluster serves these lists, but not its whole snapshot.</summary>
    private static async Task<RegistrySnapshot> SnapshotAsync(ApiClient api, List<Service> services, CancellationToken cancel) => new()
    {
        ClusterId = "",
        ClusterDomain = "",
        Networks = await api.CallAsync(NetworksApi.List, cancel),
        Nodes = await api.CallAsync(NodesApi.List, cancel),
        Services = services,
        Endpoints = await api.CallAsync(EndpointsApi.List, cancel),
    };

    private static CliCommand Backends(Shell shell)
    {
        var reference = Objects.Reference("SERVICE", "service", ServicesApi.List, shell);
        var network = Network(shell);
        var command = new CliCommand("backends",
            "List a service's backends with their state, weight, share of connections and health check results.",
            "service backends web", "service backends --json web") { network, reference };
        shell.Read(command,
            parsed => ServicesApi.Backends.For(parsed.GetValue(reference)!).With(("network", parsed.GetValue(network))),
            (parsed, body) => BackendsView.Write(parsed.InvocationConfiguration.Output,
                ApiClient.Parse(body, OverlayNetJson.Default.ListBackendReport)));
        return command;
    }
}
