using System.Globalization;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Import.Docker;

namespace OverlayNet.Tools.Import.Compose;

/// <summary>Reads what a Compose service says about its replicas, its storage and the services that it needs.</summary>
/// <param name="isSwarm">The file means what it does in Swarm, where replicas spread and containers restart.</param>
internal sealed class ComposeWorkloads(ComposeProject project, bool isSwarm, List<Problem> problems)
{
    private static readonly string[] Modes = ["", "replicated", "global", "replicated-job", "global-job"];

    private readonly HashSet<string> _awaited =
    [
        .. from service in project.Document.Map("services")?.Entries ?? []
           from dependency in Dependencies(service.Value as MapNode)
           where dependency.Condition == Dependency.Completed
           select dependency.Key,
    ];

    /// <summary>Docker's names of the volumes that Compose creates for the project.</summary>
    public static List<string> OwnVolumes(ComposeProject project) =>
    [
        .. from entry in project.Document.Map("volumes")?.Entries ?? []
           where !IsExternal(entry.Value as MapNode)
           select VolumeName(project, entry.Key),
    ];

    public Workload Read(Place place, string key, MapNode service)
    {
        var deploy = service.Map("deploy");
        var (mode, placement) = (deploy?.Text("mode") ?? "", deploy?.Map("placement"));
        if (!Modes.Contains(mode))
            problems.Add(new Problem(deploy!["mode"]!.Place, $"there is no mode '{mode}'", $"write {string.Join(", ", Modes[1..])}"));
        var (replicas, maxPerNode) = (Number(service["scale"] ?? deploy?["replicas"]), Number(placement?["max_replicas_per_node"]));
        var (isGlobal, restart) = (mode.StartsWith("global", StringComparison.Ordinal), RestartOf(key, service) ?? service.Text("restart"));
        List<string> shares =
        [
            .. new[] { "network_mode", "pid", "ipc" }.Select(name => service.Text(name)?.Split(':'))
                .Select(parts => parts is ["service", var other] ? other : null).OfType<string>(),
            .. Texts(service, "volumes_from").Select(source => source.Split(':')[0]),
        ];
        return new Workload(place, key)
        {
            Replicas = replicas,
            IsGlobal = isGlobal,
            MaxPerNode = maxPerNode > 0 ? maxPerNode : null,
            Spreads = isGlobal
                || (replicas > 1 && (isSwarm || placement?["preferences"] is not null || maxPerNode is > 0 && maxPerNode < replicas)),
            Constraints = [.. (placement?.List("constraints") ?? []).OfType<TextNode>()],
            // A later file replaces the mount with the same target.
            Mounts = [.. service.List("volumes").Select(MountOf).Reverse().DistinctBy(one => one.Target).Reverse()
                .Select(one => one.Mount).OfType<Mount>()],
            SharesWith = shares,
            HasStaticAddress = (service.Map("networks")?.Entries ?? [])
                .Any(network => network.Value is MapNode settings && (settings["ipv4_address"] ?? settings["ipv6_address"]) is not null),
            DependsOn = [.. Dependencies(service).Concat(shares.Concat(Texts(service, "links").Select(link => link.Split(':')[0]))
                .Select(other => new Dependency(other, Dependency.Started))).DistinctBy(dependency => dependency.Key)],
            IsJob = IsJob(key, service),
            IsServer = restart is "always" or "unless-stopped" || deploy?.Map("restart_policy")?.Text("condition") == "any"
                || (service["ports"] ?? service["expose"] ?? service["healthcheck"]) is not null,
        };
    }

    /// <summary>Swarm ignores <c>restart</c>, and Compose understands <c>deploy.restart_policy</c> with a condition.</summary>
    /// <returns>Null: the file's own policy applies.</returns>
    public string? RestartOf(string key, MapNode service) =>
        !isSwarm || service.Map("deploy")?.Map("restart_policy")?["condition"] is not null ? null
        : IsJob(key, service) ? "on-failure"
        : "always";

    private bool IsJob(string key, MapNode service) =>
        _awaited.Contains(key) || service.Map("deploy")?.Text("mode")?.EndsWith("-job", StringComparison.Ordinal) == true;

    private static IEnumerable<Dependency> Dependencies(MapNode? service) => (service?.Map("depends_on")?.Entries ?? [])
        .Select(entry => new Dependency(entry.Key, (entry.Value as MapNode)?.Text("condition") ?? Dependency.Started));

    /// <summary>An unset variable leaves an empty text.</summary>
    private int? Number(FileNode? node)
    {
        if (node is null or TextNode { Text: "" })
            return null;
        if (int.TryParse((node as TextNode)?.Text, NumberStyles.None, CultureInfo.InvariantCulture, out var number)
            && number <= ServiceOptions.MaxReplicas)
            return number;
        problems.Add(
            new Problem(node.Place, $"'{(node as TextNode)?.Text}' is not a number of replicas", $"use 0 to {ServiceOptions.MaxReplicas}"));
        return null;
    }

    private (string Target, Mount? Mount) MountOf(FileNode entry)
    {
        var (type, source, target, isReadOnly) = entry switch
        {
            MapNode map =>
                (map.Text("type"), map.Text("source") ?? "", map.Text("target") ?? "", Booleans.Parse(map.Text("read_only")) == true),
            TextNode text when text.Text.Split(':') is [var from, var to, .. var options] =>
                (from is ['.' or '/' or '~', ..] ? "bind" : "volume", from, to, options.SelectMany(one => one.Split(',')).Contains("ro")),
            _ => ("volume", "", (entry as TextNode)?.Text ?? "", false),
        };
        if (type == "bind" && !source.Contains('\0'))
        {
            var path =
                Path.TrimEndingDirectorySeparator(Path.GetFullPath(source is ['~', ..] ? $"/{source}" : source, project.ProjectDirectory));
            return (target, Mount.IsHostInterface(path) ? null : new Mount(path, !isReadOnly));
        }
        var volume = project.Document.Map("volumes")?.Map(source);
        return (target, type == "volume" && Mount.IsLocalDriver(volume?.Text("driver"), volume?.Map("driver_opts")?.Text("type"))
            ? new Mount(source.Length == 0 ? "" : VolumeName(project, source), !isReadOnly)
            : null);
    }

    private static string VolumeName(ComposeProject project, string key)
    {
        var volume = project.Document.Map("volumes")?.Map(key);
        return (volume?.Text("name") ?? volume?.Map("external")?.Text("name")) is { Length: > 0 } name ? name
            : IsExternal(volume) ? key
            : $"{project.Name}_{key}";
    }

    private static bool IsExternal(MapNode? volume) => volume?["external"] is MapNode || Booleans.Parse(volume?.Text("external")) == true;

    private static IEnumerable<string> Texts(MapNode service, string key) => service.List(key).OfType<TextNode>().Select(item => item.Text);
}
