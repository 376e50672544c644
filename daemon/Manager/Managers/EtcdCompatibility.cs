using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.Daemon.Managers;

/// <summary>
/// etcd admits no member whose minor version is below its cluster's. The cluster has the version of its oldest member, or gets it within
/// seconds.
/// </summary>
internal static class EtcdCompatibility
{
    /// <param name="version">Of the new manager's etcd; null if it runs an earlier release, which does not report it.</param>
    /// <exception cref="RegistryException">409: that etcd is too old for this cluster.</exception>
    public static async Task RequireAsync(ManagerStore store, string node, string? version, CancellationToken cancel)
    {
        if (Parse(version) is { } offered && Refusal(node, offered, await ClusterVersionAsync(store, cancel)) is { } refusal)
            throw refusal;
    }

    internal static RegistryException? Refusal(string node, Version offered, Version? cluster) =>
        cluster is null || offered >= new Version(cluster.Major, cluster.Minor) ? null
            : Refuse.Conflict(EtcdProblem.TooOld, "node", node,
                $"cannot add a manager, because {node} has etcd {offered}, and the other managers run etcd {cluster.ToString(2)}",
                $"on {node}, {EtcdProgram.UpstreamRemedy(cluster)}");

    private static Version? Parse(string? text) => Version.TryParse(text, out var version) ? version : null;

    private static async Task<Version?> ClusterVersionAsync(ManagerStore store, CancellationToken cancel)
    {
        // This host's etcd will found the cluster.
        if (store.Etcd is not { } etcd)
            return await store.Process.VersionAsync();
        try
        {
            return (await EtcdMembers.ListAsync(etcd, cancel)).Min(member => Parse(member.Status?.Version));
        }
        catch (RegistryStoreException e)
        {
            throw Refuse.Unavailable(e);
        }
    }
}
