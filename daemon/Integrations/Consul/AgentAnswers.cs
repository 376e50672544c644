using System.Text;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Consul;

/// <summary>What the agent reports about itself and its own instances. Pure.</summary>
internal static class AgentAnswers
{
    /// <summary>Clients decide by this which features to use. Nomad places no job below 1.7.0, and from Nomad 1.7 on, 1.8.0.</summary>
    public const string ApiVersion = "1.8.0";

    private const int Alive = 1, Failed = 4;
    private const string Maintenance = "maintenance";

    public static ConsulSelf Self(Node node) => new(
        new ConsulSelfConfig(node.Dc, node.Dc, node.Name, node.Id, node.Role == NodeRole.Manager, ApiVersion), Member(node),
        ConsulEntries.NodeOf(node).Meta);

    public static ConsulMember Member(Node node) => new(
        node.Name, node.Address.ToString(), node.ApiPort, node.State == NodeState.Down ? Failed : Alive, new Dictionary<string, string>
        {
            ["role"] = node.Role == NodeRole.Manager ? "consul" : "node",
            ["dc"] = node.Dc,
            ["id"] = node.Id,
            ["build"] = $"{ApiVersion}:overlaynet",
            ["segment"] = "",
            ["vsn"] = "2",
        });

    /// <summary>Earlier releases have stored equal check IDs.</summary>
    public static Dictionary<string, ConsulCheck> Checks(ConsulView view) => view.Catalog.ChecksOnNode(view.Self.Id)
        .Where(check => check.CheckID != ConsulEntries.SerfHealth).DistinctBy(check => check.CheckID).ToDictionary(check => check.CheckID);

    /// <summary>For load balancers, which read the HTTP status.</summary>
    public static ReadResult Health(ConsulView view, bool byName)
    {
        var found = (from entry in view.Catalog.EntriesOn(view.Self)
                     where (byName ? entry.Service.Service : entry.Service.ID) == view.Call.Argument
                     let checks = entry.Checks.Where(check => check.CheckID != ConsulEntries.SerfHealth).ToList()
                     select new ConsulServiceHealth(Worst(checks), entry.Service, checks)).ToList();
        if (found.Count == 0)
            throw new ConsulException(StatusCodes.Status404NotFound, $"this node has no instance '{view.Call.Argument}'");
        var worst = Worst([.. found.SelectMany(one => one.Checks)]);
        var result = view.Call.Query("format") == "text" || view.Call.Context.Request.Headers.Accept == "text/plain"
            ? new ReadResult(Encoding.UTF8.GetBytes(worst), ContentType: "text/plain")
            : byName ? ReadResult.Json(found, ConsulJson.Default.ListConsulServiceHealth)
            : ReadResult.Json(found[0], ConsulJson.Default.ConsulServiceHealth);
        return result with
        {
            Status = worst == RegisteredCheck.Passing ? StatusCodes.Status200OK
                : worst == RegisteredCheck.Warning ? StatusCodes.Status429TooManyRequests
                : StatusCodes.Status503ServiceUnavailable,
        };
    }

    private static string Worst(List<ConsulCheck> checks) => checks.Exists(check => check.Type == Maintenance) ? Maintenance
        : checks.Exists(check => check.Status == RegisteredCheck.Critical) ? RegisteredCheck.Critical
        : checks.Exists(check => check.Status == RegisteredCheck.Warning) ? RegisteredCheck.Warning
        : RegisteredCheck.Passing;
}
