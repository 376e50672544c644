using System.Text.Json;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Managers;

/// <summary>etcd admits no member whose minor version is below its cluster's, and a cluster's version never goes down by itself.</summary>
/// <param name="http">With this manager's certificate.</param>
internal sealed class EtcdCompatibility(ManagerStore store, HttpClient http)
{
    private static readonly TimeSpan AnswerTimeout = TimeSpan.FromSeconds(3);

    /// <param name="version">Of the new manager's etcd; null if it runs an earlier release, which does not report it.</param>
    /// <exception cref="RegistryException">409: that etcd is too old for this cluster.</exception>
    public async Task RequireAsync(string node, string? version, CancellationToken cancel)
    {
        if (Version.TryParse(version, out var offered) && Refusal(node, offered, await ClusterVersionAsync(cancel)) is { } refusal)
            throw refusal;
    }

    internal static RegistryException? Refusal(string node, Version offered, Version? cluster) =>
        cluster is null || offered >= new Version(cluster.Major, cluster.Minor) ? null
            : Refuse.Conflict(EtcdProblem.TooOld, "node", node,
                $"cannot add a manager, because {node} has etcd {offered}, and the other managers run etcd {cluster.ToString(2)}",
                $"on {node}, {EtcdProgram.UpstreamRemedy(cluster)}");

    /// <returns>Null: unknown. The check is repeated when the new manager asks to join etcd.</returns>
    private async Task<Version?> ClusterVersionAsync(CancellationToken cancel)
    {
        // This host's etcd will found the cluster.
        if (store.Record is null)
            return await EtcdProgram.VersionAsync();
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(cancel);
        timeout.CancelAfter(AnswerTimeout);
        try
        {
            using var answer = JsonDocument.Parse(await http.GetByteArrayAsync($"{store.Place.ClientUrl}/version", timeout.Token));
            return answer.RootElement.TryGetProperty("etcdcluster", out var text) && Version.TryParse(text.GetString(), out var version)
                ? version
                : null;
        }
        catch (Exception e) when (e is HttpRequestException or JsonException or OperationCanceledException
            && !cancel.IsCancellationRequested)
        {
            return null;
        }
    }
}
