using System.Text.Json;
using System.Text.Json.Nodes;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Consul;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Security;
using OverlayNet.TestHarness.Compatibility;

namespace OverlayNet.UnitTests.Promises;

/// <summary>Reads stored objects with the present code, in the form that <see cref="ReleasedData.Differences"/> compares.</summary>
internal static class StoredObjects
{
    /// <summary>All objects of a registry, as the API shows them.</summary>
    public static async Task<JsonObject> Of(IRegistryStore store, ReleasedData data)
    {
        var time = new ManualTime(data.StoredAt);
        await using var registry = await ClusterRegistry.StartAsync(store, new ClusterRegistryOptions { Time = time });
        var secrets = new ClusterSecrets(store, time);
        var found = Of(registry.Current, data);
        found["token"] = ReleasedData.By(
            "id", JsonSerializer.SerializeToNode(await secrets.ListTokensAsync(), OverlayNetJson.Default.ListTokenInfo)!);
        found["ca"] = new JsonObject
        {
            ["ca"] = JsonSerializer.SerializeToNode(await secrets.ReportAsync([], default), OverlayNetJson.Default.AuthorityReport)
        };
        return found;
    }

    /// <summary>Those that every node knows.</summary>
    public static JsonObject Of(Snapshot snapshot, ReleasedData data)
    {
        var whole = JsonSerializer.SerializeToNode(snapshot.ToContract(), OverlayNetJson.Default.RegistrySnapshot)!;
        var found = new JsonObject(ReleasedData.KindsWithId.Select(
            kind => KeyValuePair.Create(kind, (JsonNode?)ReleasedData.By("id", whole[$"{kind}s"]!))));
        found["reservation"] = ReleasedData.By("id", whole["reservations"] ?? new JsonArray());
        found["health"] = ReleasedData.By("id", whole["health"] ?? new JsonArray());
        found["registration"] = ReleasedData.By("id", whole["registrations"] ?? new JsonArray());
        found["peer"] = ReleasedData.By("name", JsonSerializer.SerializeToNode(snapshot.Peers.Values.Select(
            peer => new { name = peer.Name, allow = peer.Allow, offers = peer.Site.Exports.Select(export => export.Name) }))!);
        found["consul"] = data.ConsulInstances(service => JsonSerializer.SerializeToNode(new ConsulCatalog(snapshot).Flat(service, []))!);
        return found;
    }
}
