using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Lists;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet node</c>.</summary>
internal static class NodeCommands
{
    public static Command Create(Shell shell) => new CliCommand("node", "Manage the nodes of the cluster.", "node ls", "node drain node2")
    {
        List(shell),
        Objects.Inspect(shell, "node", NodesApi.List, NodesApi.Show, "node inspect node1"),
        Availability(shell, "drain", NodeAvailability.Drain,
            "Drain nodes: refuse new endpoints, send no new connections to their backends, and move their floating VIPs away."),
        Availability(shell, "pause", NodeAvailability.Pause, "Pause nodes: refuse new endpoints, but keep existing endpoints in service."),
        Availability(shell, "activate", NodeAvailability.Active, "Return drained or paused nodes to service."),
        Update(shell),
        Promote(shell),
        Demote(shell),
        Objects.Remove(shell, "node", NodesApi.Objects, "Permanently remove nodes from the cluster.", "node rm node3",
            force: "Remove a node even if its daemon is running or it has endpoints. The endpoints are removed too.",
            finish: ManagerChanges.DepartAsync),
    };

    private static CliCommand Update(Shell shell)
    {
        var labels = EditableList.OfLabels<Node, NodeUpdateRequest>(node => node.Labels, (request, all) => request with { Labels = all });
        // The operator sets all labels of a node, overlaynet.gateway too.
        return Objects.Update(shell, new CliCommand("update", "Add or remove node labels.", "node update --label-add zone=a node2"),
            "node", NodesApi.Objects, NodesApi.Update, [], [labels with { ReservedPrefix = null }], node => node.Name);
    }

    private static CliCommand List(Shell shell)
    {
        var only = new Option<bool>("--managers")
        {
            Description = "List only the managers, with their etcd membership, replication lag and quorum status.",
        };
        var command = new CliCommand("ls", "List nodes, and show how many manager failures the cluster can tolerate.", "node ls",
            "node ls --filter label=zone=a", "node ls --managers --json") { only };
        var options = new ListOptions(shell, command, hasLabels: true,
            "ID", "NAME", "STATE", "AVAILABILITY", "ROLE", "ADDRESS", "DC", "VERSION");
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var (output, onlyManagers, isJson) = (parsed.InvocationConfiguration.Output, parsed.GetValue(only), shell.WantsJson(parsed));
            if (onlyManagers && options.IsFiltered(parsed))
                throw new CommandFailure(ExitCodes.BadInput, "--managers and --filter cannot be used together",
                    "use --filter role=manager");
            var body = await api.SendAsync(NodesApi.List, cancellation);
            var nodes = ApiClient.Parse(body, OverlayNetJson.Default.ListNode);
            var isForScripts = options.IsForScripts(parsed) && !isJson;
            if (!onlyManagers || isForScripts)
                await options.WriteAsync(parsed, body, () => nodes.Where(node => !onlyManagers || node.Role == NodeRole.Manager)
                    .OrderBy(node => node.Name, StringComparer.Ordinal).Select(Row));
            if (onlyManagers && isJson)
                Shell.WriteJson(output, await api.SendAsync(ManagersApi.List, cancellation));
            else if (onlyManagers && !isForScripts)
                Write(output, await api.CallAsync(ManagersApi.List, cancellation));
            else if (!isForScripts && !isJson && !options.IsFiltered(parsed) && nodes.Any(node => node.Role == NodeRole.Manager))
                await AppendManagersAsync(parsed, api, cancellation);
        });
        return command;
    }

    private static ListRow Row(Node node) => new(node.Labels,
        node.Id, node.Name, node.Unadmitted ? "unadmitted" : Text.Word(node.State), Text.Word(node.Availability),
        Text.Role(node.Role, node.Witness), node.Address.ToString(), node.Dc, Text.Or(node.Version));

    private static async Task AppendManagersAsync(ParseResult parsed, ApiClient api, CancellationToken cancellation)
    {
        try
        {
            var managers = await api.CallAsync(ManagersApi.List, cancellation);
            parsed.InvocationConfiguration.Output.WriteLine();
            Write(parsed.InvocationConfiguration.Output, managers);
        }
        catch (CommandFailure)
        {
            // The report comes from a manager; without one the list of nodes is still worth having.
            parsed.InvocationConfiguration.Error.WriteLine(
                "overlaynet: managers unreachable; this node is serving DNS and service VIPs from cached state");
        }
    }

    private static void Write(TextWriter output, ManagersReport managers)
    {
        var list = new Table("MANAGER", "REACHABLE", "STORE", "REVISION", "LAG", "HEARD", "TROUBLE");
        foreach (var manager in managers.Managers)
        {
            list.Add(manager.Name, manager.Reachable ? "yes" : "NO", manager.Leader ? "leader" : manager.Member,
                Text.Number(manager.Revision), Text.Number(manager.Lag),
                manager.SecondsSinceHeard is { } seconds ? $"{Text.Seconds(seconds)} ago" : "never", Text.Or(manager.Trouble));
        }
        list.Write(output);
        output.WriteLine($"Cluster database ({managers.Store}): {managers.Summary}.");
    }

    private static CliCommand Promote(Shell shell)
    {
        var references = Objects.References("NODE", "node", NodesApi.List, shell);
        var wait = new Option<bool>("--wait")
        {
            Description = "Wait up to 2 minutes until the new managers hold the cluster state and vote.",
        };
        var command = new CliCommand("promote", "Promote workers to managers, which replicate the cluster state.",
            "node promote node2", "node promote --wait node2") { wait, references };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            List<Node> promoted = [];
            await Objects.EachAsync(parsed, parsed.GetValue(references)!, reference => CheckPromotionAsync(api, reference, cancellation),
                async reference => promoted.Add(await api.CallAsync(NodesApi.Promote.For(reference), cancellation)));
            if (parsed.GetValue(wait))
                await ManagerChanges.WaitForVotesAsync(parsed, api, promoted, cancellation);
        });
        return command;
    }

    private static CliCommand Demote(Shell shell)
    {
        var references = Objects.References("NODE", "node", NodesApi.List, shell);
        var command = new CliCommand("demote",
            "Demote managers to workers, once the remaining managers hold the cluster state and have a quorum.", "node demote node2")
        {
            references,
        };
        shell.Action(command, async (parsed, api, cancellation) => await ManagerChanges.DepartAsync(parsed, api,
            await Objects.LookAtAllAsync(parsed, parsed.GetValue(references)!, Look(api, cancellation)),
            reference => api.SendAsync(NodesApi.Demote.For(reference), cancellation), cancellation));
        return command;
    }

    /// <summary>Promoting only the first of two would leave a cluster that needs both of its managers.</summary>
    private static async Task<byte[]> CheckPromotionAsync(ApiClient api, string reference, CancellationToken cancellation)
    {
        try
        {
            return await api.SendAsync(NodesApi.CheckPromotion.For(reference), cancellation);
        }
        catch (CommandFailure failure) when (failure.IsUnknownRoute)
        {
            return await Look(api, cancellation)(reference);
        }
    }

    private static CliCommand Availability(Shell shell, string verb, NodeAvailability availability, string description)
    {
        var references = Objects.References("NODE", "node", NodesApi.List, shell);
        var command = new CliCommand(verb, description, $"node {verb} node2") { references };
        shell.Action(command,
            (parsed, api, cancellation) => Objects.EachAsync(parsed, parsed.GetValue(references)!, Look(api, cancellation), reference =>
                api.SendAsync(NodesApi.Update.For(reference), new NodeUpdateRequest { Availability = availability }, cancellation)));
        return command;
    }

    private static Func<string, Task<byte[]>> Look(ApiClient api, CancellationToken cancellation) =>
        reference => api.SendAsync(NodesApi.Show.For(reference), cancellation);
}
