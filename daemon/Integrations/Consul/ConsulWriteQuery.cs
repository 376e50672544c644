using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Consul;

/// <summary>
/// The query of a write to Consul's API. Client libraries add their general options to every request, and those are accepted as in Consul.
/// Any other parameter is refused: its sender expects an effect, such as a dry run, that it would not have.
/// </summary>
internal static class ConsulWriteQuery
{
    private static readonly HashSet<string> Accepted = new(StringComparer.OrdinalIgnoreCase)
    {
        // Of the agent's write routes.
        "enable", "note", "reason", "replace-existing-checks",
        // General options.
        "cached", "connect", "consistent", "dc", "filter", "global", "hash", "index", "leader", "local-only", "merge-central-config",
        "near", "node-meta", "ns", "partition", "peer", "pretty", "relay-factor", "sameness-group", "stale", "token", "wait",
    };

    /// <exception cref="ConsulException">400: Consul has no such parameter.</exception>
    public static void Check(IQueryCollection query)
    {
        if (query.Keys.FirstOrDefault(name => !Accepted.Contains(name)) is { } unknown)
            throw new ConsulException(StatusCodes.Status400BadRequest,
                $"query '{Limits.Shown(unknown)}': Consul's API has no such query parameter, so nothing was changed; omit the parameter");
    }
}
