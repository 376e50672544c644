using OverlayNet.Contracts;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using static OverlayNet.Contracts.OverlayNetJson;

namespace OverlayNet.Daemon.Api;

/// <summary>The routes that can take a manager away. All of them go through <see cref="Managers.ManagerRemoval"/>.</summary>
internal static class DepartureRoutes
{
    public static IReadOnlyList<ApiRoute> All { get; } =
    [
        new("POST", "/v1/nodes/{ref}/demote", Access.Manage, "Demote a manager to worker",
            call => DepartAsync(call, call.Route("ref"),
                (id, check) => call.Registry.Nodes.SetRoleAsync(id, NodeRole.Worker, call.By, call.Aborted, check)),
            null, Default.Node),
        new("DELETE", "/v1/nodes/{ref}", Access.Manage, "Remove a node and the endpoints on it",
            call => RemoveAsync(call, call.Route("ref"), call.Flag("force")), null, Default.Node,
            Query: [new("force", "true: remove the node even if its daemon is running or it has endpoints", IsFlag: true)]),
        new("POST", "/v1/nodes/{id}/leave", Access.OwnNode, "Internal: remove the calling node from the cluster", call =>
        {
            call.MayActFor(call.Route("id"));
            return RemoveAsync(call, call.Route("id"), force: true);
        }, null, Default.Node),
        new("GET", "/v1/managers/departure", Access.Manage,
            "Check that several nodes can be demoted or removed together, and list them in a safe order", PlanAsync, null,
            Default.ListString, Query: [new("node", "a node, by name or id", IsList: true)]),
    ];

    private static Task RemoveAsync(ApiCall call, string reference, bool force) =>
        DepartAsync(call, reference, (id, check) => call.Registry.Nodes.RemoveAsync(id, force, call.By, call.Aborted, check));

    private static async Task DepartAsync(ApiCall call, string reference, Func<string, Action<Snapshot>?, Task<Written<Node>>> write)
    {
        var node = Resolve.Node(call.Registry.Current, reference);
        var warning = FormerManager.Warning(node, call.Manager.Part?.Authorities ?? []);
        var written = await (call.Manager.Removal?.RunAsync(node, check => write(node.Id, check), call.Aborted) ?? write(node.Id, null));
        call.Warn(warning);
        if (!call.Current.Nodes.ContainsKey(node.Id) && call.Current.Managers.Where(EarlierReleases.IsRunBy).ToList() is [_, ..] earlier)
            call.Warn($"a manager of an earlier release keeps sending changes to {node.Name} while that is connected; " +
                $"restart the daemon on {string.Join(", ", earlier.Select(manager => manager.Name))}");
        await call.AnswerAsync(written, Default.Node);
    }

    private static async Task PlanAsync(ApiCall call)
    {
        var given = call.Context.Request.Query["node"].OfType<string>()
            .Select(reference => (Reference: reference, Node: Resolve.Node(call.Current, reference))).ToList();
        var removal = call.Manager.Removal ?? throw call.NotManager();
        var order = await removal.PlanAsync([.. given.Select(one => one.Node)], call.Aborted);
        await call.AnswerAsync([.. order.Select(node => given.Find(one => one.Node.Id == node.Id).Reference)], Default.ListString);
    }
}
