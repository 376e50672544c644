using System.Text.Json.Nodes;
using OverlayNet.Contracts;
using OverlayNet.Tools.Import.Docker;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Projects;

/// <summary>A file or folder of the host that a service's containers mount.</summary>
internal sealed record HostPath(string Path, bool IsWritable);

/// <summary>What <c>docker compose config</c> says about the containers of one service. Pure.</summary>
/// <param name="Hash">Of all that needs a new container when it changes, except the image's contents.</param>
internal sealed record ServiceConfig(string Key, string Image, string Hash)
{
    private static readonly string[] NotOfContainers = ["build", "depends_on", "develop", "profiles", "pull_policy", "scale", "links"];
    private static readonly string[] FileKinds = ["secrets", "configs"];

    public bool IsBuilt { get; init; }
    public string? PullPolicy { get; init; }

    /// <summary>Why a new container cannot start beside the old one; null: it can.</summary>
    public string? StopsFirst { get; init; }

    /// <summary>Two of its containers on one host would need the same name or port.</summary>
    public bool IsOnePerHost { get; init; }
    public IReadOnlyList<HostPath> Paths { get; init; } = [];

    /// <inheritdoc cref="Container.Data"/>
    public IReadOnlyList<string> Data { get; init; } = [];

    /// <summary>Docker's names of those that must exist before its containers are created.</summary>
    public IReadOnlyList<string> ExternalNetworks { get; init; } = [];
    public IReadOnlyList<string> ExternalVolumes { get; init; } = [];

    /// <summary>How long Docker may take to give a verdict on a new container's health.</summary>
    public TimeSpan HealthTime { get; init; }

    /// <summary>How long a new container must run without a restart.</summary>
    public TimeSpan Monitor { get; init; }

    /// <summary>The settings for updates that have no effect here.</summary>
    public IReadOnlyList<string> Unsupported { get; init; } = [];

    public static ServiceConfig Of(JsonNode project, string key)
    {
        var service = project["services"]![key]!.AsObject();
        var mounts = Items(service["volumes"]).Where(mount => Value(mount["type"]) is "bind" or "volume").ToList();
        var volumes = mounts.Where(mount => Value(mount["type"]) == "volume")
            .Select(mount => project["volumes"]?[Value(mount["source"]) ?? ""])
            .OfType<JsonNode>().ToList();
        var networks = (service["networks"] as JsonObject ?? []).Select(entry => project["networks"]![entry.Key]!).ToList();
        var files = FileKinds.SelectMany(kind => Items(service[kind]).Select(use => project[kind]![(string)use["source"]!]!)).ToList();
        var hasOwnPort = Items(service["ports"]).Any(port => port["published"] is not null) || Value(service["network_mode"]) == "host";
        var (check, update) = (service["healthcheck"], service["deploy"]?["update_config"] as JsonObject ?? []);
        return new(key, Value(service["image"]) ?? $"{Value(project["name"])}-{key}", HashOf(service, [.. volumes, .. networks, .. files]))
        {
            IsBuilt = service["build"] is not null,
            PullPolicy = Value(service["pull_policy"]),
            StopsFirst = mounts.Exists(IsWritable) || service["volumes_from"] is not null ? "it has a writable mount"
                : (service["networks"] as JsonObject ?? [])
                    .Any(one => (one.Value?["ipv4_address"] ?? one.Value?["ipv6_address"]) is not null)
                    ? "it has a static address"
                : service["container_name"] is not null ? "it has a container_name"
                : hasOwnPort ? "it has a port of the host"
                // 'docker start' would leave these out, and Compose would also start the stopped containers that are kept to go back.
                : (service["post_start"] ?? service["pre_stop"]) is not null || files.Exists(file => file["file"] is null)
                    ? "it has a hook, or a config or secret that is no file"
                : Value(update["order"]) == "stop-first" ? "its update_config says so"
                : null,
            IsOnePerHost = hasOwnPort || service["container_name"] is not null,
            Paths =
            [
                .. mounts.Where(mount => Value(mount["type"]) == "bind")
                    .Select(mount => new HostPath(Value(mount["source"])!, IsWritable(mount))),
                .. files.Select(file => Value(file["file"])).OfType<string>().Select(path => new HostPath(path, IsWritable: false)),
            ],
            Data = [.. mounts.Where(IsWritable).Select(mount => Value(mount["source"])).OfType<string>()
                .Select(source => Value(project["volumes"]?[source]?["name"]) ?? source)],
            Monitor = Duration(update["monitor"], "0s"),
            Unsupported =
            [
                .. update.Where(one => (one.Key, Value(one.Value)) is not
                        (("order" or "monitor", _) or ("parallelism", "1") or ("failure_action", "rollback")))
                    .Select(one => $"update_config.{one.Key}"),
                .. service["deploy"]?["rollback_config"] is null ? [] : (string[])["rollback_config"],
            ],
            ExternalNetworks = ExternalNames(networks),
            ExternalVolumes = ExternalNames(volumes),
            HealthTime = check is null ? TimeSpan.Zero : Duration(check["start_period"], "0s")
                + ((Duration(check["interval"], "30s") + Duration(check["timeout"], "0s")) * ((int?)check["retries"] ?? 3)),
        };
    }

    private static bool IsWritable(JsonNode mount) => (bool?)mount["read_only"] != true
        && !Mount.IsHostInterface(Value(mount["source"]) ?? "");

    private static string HashOf(JsonObject service, IEnumerable<JsonNode> resources)
    {
        var relevant = service.DeepClone().AsObject();
        foreach (var key in relevant.Select(entry => entry.Key)
            .Where(key => NotOfContainers.Contains(key) || key is ['x', '-', ..] or "deploy")
            .ToList())
            relevant.Remove(key);
        JsonNode?[] parts = [relevant, service["deploy"]?["resources"], service["deploy"]?["restart_policy"], .. resources];
        // Compose writes keys in a fixed order, and an empty 'resources' for any 'deploy'.
        return Convert.ToHexStringLower(DockerNames.Hash(string.Join('\n', parts.Select(part => part is JsonObject { Count: > 0 }
            ? part.ToJsonString()
            : ""))));
    }

    private static List<string> ExternalNames(List<JsonNode> resources) =>
        [.. resources.Where(one => one["external"] is not null && one["external"]!.ToString() != "false")
            .Select(one => Value(one["name"])!)];

    private static TimeSpan Duration(JsonNode? value, string otherwise) => Durations.ParseGo(Text.Or(Value(value), otherwise)) ?? default;

    private static IEnumerable<JsonNode> Items(JsonNode? list) => (list as JsonArray ?? []).OfType<JsonNode>();

    // 'config' doubles dollar signs, so that its output can be read again.
    private static string? Value(JsonNode? node) => node?.ToString().Replace("$$", "$", StringComparison.Ordinal);
}
