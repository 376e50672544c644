using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Deployment;

/// <summary>
/// Finds this node's containers by the names that their runtime gives them. Compose names a container the same on every host, and only
/// one of their endpoints can have that name.
/// </summary>
internal static class LocalContainers
{
    public static Option<bool> Option() => new("--local")
    {
        Description = "Treat each ENDPOINT as the name of a container on this node, and change its endpoints on all networks, or on " +
            "the one given with --network.",
    };

    /// <returns>With <paramref name="isLocal"/> the IDs of their endpoints, and otherwise the names as given.</returns>
    /// <exception cref="CommandFailure">A name belongs to no container of this node, or to several.</exception>
    public static async Task<string[]> ReferencesAsync(ApiClient api, string[] names, bool isLocal, string? network,
        CancellationToken cancellation)
    {
        if (!isLocal)
            return names;
        var local = await ListAsync(api, network, cancellation);
        return [.. names.SelectMany(name => Named(local, name).GroupBy(endpoint => endpoint.Netns).ToList() switch
        {
            [var container] => container.Select(endpoint => endpoint.Id),
            [] => throw new CommandFailure(ExitCodes.BadInput, $"no container on this node is named '{name}'",
                "list the endpoints with 'overlaynet endpoint ls'"),
            _ => throw new CommandFailure(ExitCodes.BadInput, $"several containers on this node have the alias '{name}'",
                "give a container's own name"),
        })];
    }

    /// <summary>The names that mean another node's endpoint, although a container on this node has them too.</summary>
    public static async Task<IEnumerable<string>> ShadowedAsync(ApiClient api, IEnumerable<string> names, string? network,
        CancellationToken cancellation)
    {
        try
        {
            var local = await ListAsync(api, network, cancellation);
            return names.Where(name => Named(local, name) is [_, ..] found && !found.Exists(endpoint => endpoint.Name == name));
        }
        catch (CommandFailure)
        {
            // This is only for a warning, which must not prevent the drain.
            return [];
        }
    }

    private static async Task<List<Endpoint>> ListAsync(ApiClient api, string? network, CancellationToken cancellation)
    {
        var node = (await api.CallAsync(DaemonApi.Status, cancellation)).NodeId;
        return (await api.CallAsync(EndpointsApi.List.With(("network", network), ("node", node)), cancellation))
            .FindAll(endpoint => endpoint.Kind == EndpointKind.Container);
    }

    private static List<Endpoint> Named(List<Endpoint> local, string name) =>
        local.FindAll(endpoint => endpoint.Aliases.Append(endpoint.Name).Contains(name, StringComparer.OrdinalIgnoreCase));
}
