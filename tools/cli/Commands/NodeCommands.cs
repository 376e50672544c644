using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet node</c>.</summary>
internal static class NodeCommands
{
    public static Command Create(Shell shell) => new CliCommand("node", "Manage the nodes of the cluster.", "node ls", "node drain node2")
    {
        List(shell),
        Objects.Inspect(shell, "node", NodesApi.Objects, "node inspect node1"),
        Availability(shell, "drain", NodeAvailability.Drain,
            "Drain nodes: refuse new endpoints, send no new connections to their backends, and move their floating VIPs away."),
        Availability(shell, "pause", NodeAvailability.Pause, "Pause nodes: refuse new endpoints, but keep existing endpoints in service."),
        Availability(shell, "activate", NodeAvailability.Active, "Return drained or paused nodes to service."),
        Label(shell),
        Promote(shell),
        Demote(shell),
        Objects.Remove(shell, "node", NodesApi.Objects, "Permanently remove nodes from the cluster.", "node rm node3",
            force: "Remove a node even if its daemon is running or it has endpoints. The endpoints are removed too.",
            finish: ManagerChanges.DepartAsync),
    };

    private static CliCommand Label(Shell shell)
    {
        var reference = Objects.Reference("NODE", "node", NodesApi.List, shell);
        var add = Inputs.Labels("--label-add", $"Add a label to the node, or change a label's value. {HelpText.Unchanged}");
        var remove = Inputs.Texts("--label-rm", $"Remove the label with this key from the node. {HelpText.Unchanged}", "KEY");
        var command = new CliCommand("update",
            "Add or remove node labels.", "node update --label-add zone=a node2") { add, remove, reference };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var node = parsed.GetValue(reference)!;
            var labels = (await api.CallAsync(NodesApi.Show.For(node), cancellation)).Labels.ToDictionary();
            if (parsed.GetValue(remove)?.FirstOrDefault(key => !labels.Remove(key)) is { } unknown)
                throw new CommandFailure(ExitCodes.BadInput, $"--label-rm '{unknown}': the node has no such label",
                    "list the node's labels with 'overlaynet node inspect'");
            foreach (var (key, value) in Inputs.LabelsOf(parsed.GetValue(add)) ?? [])
                labels[key] = value;
            var body = await api.SendAsync(NodesApi.Update.For(node), new() { Labels = labels }, cancellation);
            shell.WriteId(parsed, body, OverlayNetJson.Default.Node, node => node.Name);
        });
        return command;
    }

    private static CliCommand List(Shell shell)
    {
        var command = new CliCommand("ls",
            "List nodes, and show how many manager failures the cluster can tolerate.", "node ls", "node ls --json",
            "node ls --managers --json");
        command.Aliases.Add("list");
        var only = new Option<bool>("--managers")
        {
            Description = "List only the managers, with their etcd membership, replication lag and quorum status.",
        };
        command.Add(only);
        var options = new ListOptions(shell, "ID", "NAME", "STATE", "AVAILABILITY", "ROLE", "ADDRESS", "DC", "VERSION");
        options.AddTo(command);
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var output = parsed.InvocationConfiguration.Output;
            var nodes = await api.SendAsync(NodesApi.List, cancellation);
            var list = ApiClient.Parse(nodes, OverlayNetJson.Default.ListNode);
            if (options.IsForScripts(parsed) && !shell.WantsJson(parsed))
            {
                options.Write(parsed, Nodes(options, list.Where(node => !parsed.GetValue(only) || node.Role == NodeRole.Manager)));
                return;
            }
            byte[]? managers = null;
            try
            {
                if (parsed.GetValue(only) || (!shell.WantsJson(parsed) && list.Any(node => node.Role == NodeRole.Manager)))
                    managers = await api.SendAsync(ManagersApi.List, cancellation);
            }
            catch (CommandFailure) when (!parsed.GetValue(only))
            {
                // It comes from a manager; without one the list of nodes is still worth having.
            }
            if (shell.WantsJson(parsed))
                Shell.WriteJson(output, parsed.GetValue(only) ? managers! : nodes);
            else
                Print(output, parsed.InvocationConfiguration.Error, list, Nodes(options, list).Table,
                    managers is null ? null : ApiClient.Parse(managers, ManagersJson.Default.ManagersReport), parsed.GetValue(only));
        });
        return command;
    }

    private static Listing Nodes(ListOptions options, IEnumerable<Node> nodes)
    {
        var list = options.List();
        foreach (var node in nodes.OrderBy(node => node.Name, StringComparer.Ordinal))
            list.Add(node.Id, node.Name, node.Unadmitted ? "unadmitted" : Text.Word(node.State), Text.Word(node.Availability),
                Text.Role(node.Role, node.Witness), node.Address.ToString(), node.Dc, Text.Or(node.Version));
        return list;
    }

    private static void Print(TextWriter output, TextWriter error, List<Node> nodes, Table table, ManagersReport? managers,
        bool onlyManagers)
    {
        if (!onlyManagers)
            table.Write(output);
        if (managers is null)
        {
            if (nodes.Any(node => node.Role == NodeRole.Manager))
                error.WriteLine("overlaynet: managers unreachable; this node is serving DNS and service VIPs from cached state");
            return;
        }
        if (!onlyManagers)
            output.WriteLine();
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
