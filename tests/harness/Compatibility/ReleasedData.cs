using System.Formats.Tar;
using System.IO.Compression;
using System.Text.Json.Nodes;

namespace OverlayNet.TestHarness.Compatibility;

/// <summary>
/// What a release's daemons stored (its <c>data.tar.gz</c>), unpacked for one test, and every object that they showed of it. The
/// keys in it are of a cluster that never existed.
/// </summary>
public sealed class ReleasedData : IDisposable
{
    public static readonly string[] KindsWithId = ["node", "network", "service", "endpoint", "vip"];

    /// <summary>The kinds that a node's snapshot does not have.</summary>
    public static readonly string[] ManagersOnly = ["token", "ca"];

    private static readonly string[] ConsulFields = ["Address", "Port", "Tags", "Meta"];

    // What follows from a running daemon and from checks, not from what is stored.
    private static readonly Dictionary<string, string[]> Running = new()
    {
        ["node"] = ["state", "features", "hostRoutes", "version", "protocolVersion", "underlayMtu", "vipReports", "vrrpSources"],
        ["endpoint"] = ["stateSinceUnixMs", "rampEighths"],
        ["ca"] = ["waitsFor", "phase"],
    };

    private readonly string _directory = Directory.CreateTempSubdirectory("overlaynet-test-released-").FullName;

    public ReleasedData(string release)
    {
        using var packed = new GZipStream(System.IO.File.OpenRead(Releases.File(release, "data.tar.gz")), CompressionMode.Decompress);
        TarFile.ExtractToDirectory(packed, _directory, overwriteFiles: false);
        Expected = JsonNode.Parse(System.IO.File.ReadAllBytes(File("expected.json")))!.AsObject();
        StoredAt = (DateTimeOffset)JsonNode.Parse(System.IO.File.ReadLines(File("manager/events.ndjson")).Last())!["time"]!;
    }

    /// <summary>By the state it belongs to (<c>manager</c>, <c>etcd</c>, since a08996e <c>sqlite</c>), kind and id.</summary>
    public JsonObject Expected { get; }

    /// <summary>The time of the manager's last event: nothing stored has expired by then.</summary>
    public DateTimeOffset StoredAt { get; }

    public string File(string name) => Path.Combine(_directory, name);

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    /// <summary>The key of <see cref="Expected"/> for the backup of an engine; 6af670d's SQLite backup equals its manager.</summary>
    public string StateOfBackup(string engine) => Expected.ContainsKey(engine) ? engine : "manager";

    /// <summary>Changes a text that occurs exactly once in a stored file.</summary>
    public void Replace(string name, string text, string replacement)
    {
        var parts = System.IO.File.ReadAllText(File(name)).Split(text);
        Assert.Equal(2, parts.Length);
        System.IO.File.WriteAllText(File(name), string.Join(replacement, parts));
    }

    /// <summary>A list of objects, keyed by one of their fields.</summary>
    public static JsonObject By(string field, JsonNode list) =>
        new(list.AsArray().Select(one => KeyValuePair.Create((string)one![field]!, (JsonNode?)one.DeepClone())));

    /// <summary>The instances of the services that were registered through Consul's API, keyed by <c>service/id</c>.</summary>
    /// <param name="catalog">Gives the answer of <c>/v1/catalog/service/NAME</c>.</param>
    public JsonObject ConsulInstances(Func<string, JsonNode> catalog) => new(
        from service in (Expected["manager"]!["consul"]?.AsObject() ?? []).Select(entry => entry.Key.Split('/')[0]).Distinct()
        from instance in catalog(service).AsArray()
        select KeyValuePair.Create($"{service}/{instance["ServiceID"]}", (JsonNode?)new JsonObject(
            ConsulFields.Select(field => KeyValuePair.Create(field, instance[$"Service{field}"]?.DeepClone())))));

    /// <summary>What is missing, differs or was never stored, a line each.</summary>
    /// <param name="of">The state that <paramref name="found"/> comes from.</param>
    /// <param name="without">Kinds that are not compared.</param>
    public IEnumerable<string> Differences(string of, JsonObject found, params string[] without)
    {
        foreach (var (kind, objects) in Expected[of]!.AsObject().Where(entry => !without.Contains(entry.Key)))
        {
            var there = found[kind]?.AsObject() ?? [];
            foreach (var (id, one) in objects!.AsObject())
            {
                foreach (var difference in Differences(one, there[id], $"{kind} {id}", Running.GetValueOrDefault(kind, [])))
                    yield return difference;
            }
            foreach (var (id, _) in there.Where(entry => !objects!.AsObject().ContainsKey(entry.Key)))
                yield return $"{kind} {id}: was not stored";
        }
    }

    /// <summary>A later release may say more of an object, but not of what people wrote themselves: its labels.</summary>
    private static IEnumerable<string> Differences(JsonNode? expected, JsonNode? found, string path, string[] ignored)
    {
        if (expected is JsonObject fields && found is JsonObject others)
        {
            foreach (var (name, value) in fields.Where(field => !ignored.Contains(field.Key)))
            {
                foreach (var difference in others.ContainsKey(name)
                    ? Differences(value, others[name], $"{path}/{name}", [])
                    : [$"{path}/{name}: is missing"])
                    yield return difference;
            }
            if (path.EndsWith("abels", StringComparison.Ordinal))
            {
                foreach (var (name, _) in others.Where(label => !fields.ContainsKey(label.Key)))
                    yield return $"{path}/{name}: was not stored";
            }
        }
        else if (expected is JsonArray items && found is JsonArray there && items.Count == there.Count)
        {
            for (var i = 0; i < items.Count; i++)
            {
                foreach (var difference in Differences(items[i], there[i], $"{path}/{i}", []))
                    yield return difference;
            }
        }
        else if (!JsonNode.DeepEquals(expected, found))
        {
            yield return $"{path}: {found?.ToJsonString() ?? "nothing"} instead of {expected?.ToJsonString() ?? "nothing"}";
        }
    }
}
