using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Api;

/// <summary>The routes that can take a manager away. All of them go through <see cref="Managers.ManagerRemoval"/>.</summary>
internal static class DepartureRoutes
{
    public static IReadOnlyList<ApiRoute> All { get; } =
    [
        NodesApi.Demote.Answer(call => DepartAsync(call, call.Route("ref"),
                (id, check) => call.Registry.Nodes.SetRoleAsync(id, NodeRole.Worker, call.By, call.Aborted, check))),
        NodesApi.Remove.Answer(call => RemoveAsync(call, call.Route("ref"), call.Flag("force"))),
        AgentsApi.Leave.Answer(call => RemoveAsync(call, call.Route("id"), force: true)).ForOwnNode(),
        ManagersApi.PlanDeparture.Answer(PlanAsync),
    ];

    private static Task<Written<Node>> RemoveAsync(ApiCall call, string reference, bool force) =>
        DepartAsync(call, reference, (id, check) => call.Registry.Nodes.RemoveAsync(id, force, call.By, call.Aborted, check));

    private static async Task<Written<Node>> DepartAsync(ApiCall call, string reference, Func<string, Action<Snapshot>?,
        Task<Written<Node>>> write)
    {
        var node = Resolve.Node(call.Registry.Current, reference);
        var warning = FormerManager.Warning(node, call.Manager.Part?.Authorities ?? []);
        var written = await (call.Manager.Removal?.RunAsync(node, check => write(node.Id, check), call.Aborted) ?? write(node.Id, null));
        call.Warn(warning);
        if (!call.Current.Nodes.ContainsKey(node.Id) && call.Current.Managers.Where(EarlierReleases.IsRunBy).ToList() is [_, ..] earlier)
            call.Warn($"a manager of an earlier release keeps sending changes to {node.Name} while that is connected; " +
                $"restart the daemon on {string.Join(", ", earlier.Select(manager => manager.Name))}");
        return written;
    }

    private static async Task<List<string>> PlanAsync(ApiCall call)
    {
        var given = call.Context.Request.Query["node"].OfType<string>()
            .Select(reference => (Reference: reference, Node: Resolve.Node(call.Current, reference))).ToList();
        var removal = call.Manager.Removal ?? throw call.NotManager();
        var order = await removal.PlanAsync([.. given.Select(one => one.Node)], call.Aborted);
        return [.. order.Select(node => given.Find(one => one.Node.Id == node.Id).Reference)];
    }
}
