using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Deployment;
using OverlayNet.Tools.Lists;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet endpoint</c>.</summary>
internal static class EndpointCommands
{
    public static Command Create(Shell shell) =>
        new CliCommand("endpoint",
            "Manage endpoints (containers attached to a network).", "endpoint ls --service web", "endpoint drain web1")
        {
            List(shell),
            Objects.Inspect(shell, "endpoint", EndpointsApi.List, EndpointsApi.Show, "endpoint inspect web1", Network(shell)),
            DrainCommand.Create(shell, Network(shell)),
            State(shell, "activate", EndpointState.Healthy, "Resume sending new connections to drained endpoints."),
            Update(shell),
            SetWeight(shell),
            SetHealth(shell),
            Check(shell),
            EndpointOtelCommands.Connections(shell, Network(shell)),
            EndpointOtelCommands.Otel(shell, Network(shell)),
            Objects.Remove(shell, "endpoint", EndpointsApi.Objects, "Remove endpoints and their network interfaces.", "endpoint rm web1",
                Network(shell)),
        };

    private static Option<string?> Network(Shell shell) =>
        Objects.ReferenceOption("--network",
            "Network of the endpoint, needed only if the endpoint's name is ambiguous. Default: search all networks.",
            NetworksApi.List, shell);

    private static CliCommand List(Shell shell)
    {
        var network = Objects.ReferenceOption("--network",
            "List only the endpoints of this network. Default: all networks.", NetworksApi.List, shell);
        var service = Objects.ReferenceOption("--service",
            "List only the endpoints of this service. Default: no filter.", ServicesApi.List, shell);
        var node = Objects.ReferenceOption("--node", "List only the endpoints on this node. Default: all nodes.", NodesApi.List, shell);
        var all = new Option<bool>("--all", "-a")
        {
            Description = "Also list the endpoints that hold each node's own address in a network.",
        };
        var command = new CliCommand("ls", "List endpoints.", "endpoint ls", "endpoint ls --service web --json",
            "endpoint ls --filter state=unhealthy --node node2") { network, service, node, all };
        var options = new ListOptions(shell, command, hasLabels: true,
            "ID", "NAME", "NETWORK", "SERVICE", "NODE", "ADDRESS", "MAC", "STATE", "WEIGHT");
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var body = await api.SendAsync(EndpointsApi.List.With(
                ("network", parsed.GetValue(network)), ("service", parsed.GetValue(service)), ("node", parsed.GetValue(node))),
                    cancellation);
            await options.WriteAsync(parsed, body, () => RowsAsync(api, ApiClient.Parse(body, OverlayNetJson.Default.ListEndpoint)
                .Where(endpoint => endpoint.Kind == EndpointKind.Container || parsed.GetValue(all)), cancellation));
        });
        return command;
    }

    private static async Task<IEnumerable<ListRow>> RowsAsync(ApiClient api, IEnumerable<Endpoint> endpoints,
        CancellationToken cancellation)
    {
        var nodes = (await api.CallAsync(NodesApi.List, cancellation)).ToDictionary(n => n.Id);
        var networks = (await api.CallAsync(NetworksApi.List, cancellation)).ToDictionary(n => n.Id, n => n.Name);
        var services = (await api.CallAsync(ServicesApi.List, cancellation)).ToDictionary(s => s.Id, s => s.Name);
        return endpoints.OrderBy(endpoint => endpoint.Name, StringComparer.Ordinal).Select(endpoint =>
        {
            var backend = new Backend(endpoint, nodes.GetValueOrDefault(endpoint.NodeId));
            return new ListRow(endpoint.Labels,
                endpoint.Id, endpoint.Name, networks.GetValueOrDefault(endpoint.NetworkId, endpoint.NetworkId),
                Text.Or(string.Join(", ", endpoint.Served().Select(id => services.GetValueOrDefault(id, id)))),
                backend.NodeName, Text.Or(Text.Join(endpoint.Address4, endpoint.Address6)), endpoint.Mac,
                RuntimeStates.Display(backend.State, backend.Runtime), Text.Number(endpoint.Weight));
        });
    }

    private static CliCommand Update(Shell shell) => Objects.RequireChange(Objects.Update(shell,
        new CliCommand("update", "Add or remove an endpoint's labels. A container that restarts gets a new endpoint, without them.",
            "endpoint update --label-add track=canary web1"),
        "endpoint", EndpointsApi.Objects, EndpointsApi.Update, [],
        [EditableList.OfLabels<Endpoint, EndpointUpdateRequest>(one => one.Labels, (request, labels) => request with { Labels = labels })],
        endpoint => endpoint.Name, Network(shell)), "give --label-add or --label-rm");

    private static CliCommand State(Shell shell, string verb, EndpointState state, string description)
    {
        var references = Objects.References("ENDPOINT", "endpoint", EndpointsApi.List, shell);
        var network = Network(shell);
        var local = LocalContainers.Option();
        var command = new CliCommand(verb, description, $"endpoint {verb} web1") { network, local, references };
        shell.Action(command, async (parsed, api, cancellation) => await Objects.EachAsync(parsed,
            await LocalContainers.ReferencesAsync(api, parsed.GetValue(references)!, parsed.GetValue(local), parsed.GetValue(network),
                cancellation),
            May(api, parsed, network, cancellation), reference => api.SendAsync(EndpointsApi.Update.For(reference, parsed, network),
                new EndpointUpdateRequest { State = state }, cancellation)));
        return command;
    }

    private static CliCommand Check(Shell shell)
    {
        var status = new Argument<string>("STATUS") { Description = "Health status to report: pass, warn (counts as passing) or fail." };
        status.Validators.Add(result =>
        {
            if (result.Tokens is [{ Value: not ("pass" or "warn" or "fail") } token])
                result.AddError(Inputs.Complaint($"STATUS '{token.Value}' is unknown", "use pass, warn or fail"));
        });
        var reference = Objects.Reference("ENDPOINT", "endpoint", EndpointsApi.List, shell);
        var note = Inputs.Text("--note", "Free-text explanation to record with the status. Default: none.", "TEXT");
        var command = new CliCommand("check", "Report the health of an endpoint on this node that has a TTL health check.",
            "endpoint check pass web1", "endpoint check fail web1 --note 'queue is full'") { note, status, reference };
        shell.Action(command,
            (parsed, api, cancellation) => api.SendAsync(EndpointsApi.ReportCheck.For(parsed.GetValue(reference)!), new CheckWord
            {
                Status = parsed.GetValue(status)!,
                Note = parsed.GetValue(note)
            }, cancellation));
        return command;
    }

    private static CliCommand SetHealth(Shell shell)
    {
        var reference = Objects.Reference("ENDPOINT", "endpoint", EndpointsApi.List, shell);
        var network = Network(shell);
        var health = new SpecFlags(HealthOptions.For("Health check for this endpoint ('none' restores the service's check)"), update: true);
        var command = new CliCommand(
            "set-health", "Override the service's health check for one endpoint.", "endpoint set-health --health http:8080/ready web1",
            "endpoint set-health --health-interval 1s web1", "endpoint set-health --health none web1")
        {
            network, reference,
        };
        health.AddTo(command);
        command.Validators.Add(result =>
        {
            if (!health.IsGiven(result))
                result.AddError(Inputs.Complaint("no health check option is given", "give --health or one of the --health-* options"));
        });
        shell.Action(command,
            (parsed, api, cancellation) =>
                Objects.EachAsync(parsed, [parsed.GetValue(reference)!], May(api, parsed, network, cancellation), name =>
                    api.SendAsync(EndpointsApi.Update.For(name, parsed, network),
                        new EndpointUpdateRequest { Health = health.Fill(new ServiceUpdateRequest(), parsed).Health }, cancellation)));
        return command;
    }

    private static CliCommand SetWeight(Shell shell)
    {
        var reference = Objects.Reference("ENDPOINT", "endpoint", EndpointsApi.List, shell);
        var network = Network(shell);
        var weight = Inputs.NumberArgument("WEIGHT", 0, 65535,
            "Load-balancing weight relative to the service's other backends; 0 means no new connections.");
        var command = new CliCommand("set-weight", "Set an endpoint's load-balancing weight.", "endpoint set-weight web1 3") { network,
            reference, weight };
        command.Validators.Add(result =>
        {
            if (result.GetResult(weight) is not { Tokens.Count: > 0 })
                result.AddError(Inputs.Complaint("WEIGHT is missing", "give a weight, as in 'overlaynet endpoint set-weight web1 3'"));
        });
        shell.Action(command,
            (parsed, api, cancellation) =>
                Objects.EachAsync(parsed, [parsed.GetValue(reference)!], May(api, parsed, network, cancellation), name =>
                    api.SendAsync(EndpointsApi.Update.For(name, parsed, network),
                        new EndpointUpdateRequest { Weight = parsed.GetValue(weight) }, cancellation)));
        return command;
    }

    /// <summary>Whether there is such an endpoint, and whether this node may change it.</summary>
    public static Func<string, Task<byte[]>> May(ApiClient api, ParseResult parsed, Option<string?> network,
        CancellationToken cancellation) =>
            reference => Objects.MayRemoveAsync(api, EndpointsApi.Objects, reference, parsed, network, force: false, cancellation);
}
