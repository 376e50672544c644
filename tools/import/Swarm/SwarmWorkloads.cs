using System.Globalization;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Import.Docker;

namespace OverlayNet.Tools.Import.Swarm;

/// <summary>Reads the replicas, placement, mounts and restart policy from the specification of a Swarm service.</summary>
internal static class SwarmWorkloads
{
    public static Workload Read(Place place, string key, MapNode spec)
    {
        var (mode, task) = (spec.Map("Mode"), spec.Map("TaskTemplate")!);
        var (replicas, isGlobal) = (Number(mode?.Map("Replicated")?.Text("Replicas")), (mode?["Global"] ?? mode?["GlobalJob"]) is not null);
        var isJob = IsJobMode(spec) || Condition(spec) == "none";
        return new Workload(place, key)
        {
            Replicas = replicas,
            IsGlobal = isGlobal,
            Spreads = isGlobal || replicas > 1,
            Constraints = [.. (task.Map("Placement")?.List("Constraints") ?? []).OfType<TextNode>()],
            Mounts = [.. (task.Map("ContainerSpec")?.List("Mounts") ?? []).OfType<MapNode>().Select(MountOf).OfType<Mount>()],
            IsJob = isJob,
            IsServer = !isJob,
        };
    }

    /// <summary>As Compose's <c>restart</c> takes it.</summary>
    public static string Restart(MapNode spec) => Condition(spec) switch
    {
        "none" => "no",
        var condition when condition == "on-failure" || IsJobMode(spec) =>
            Number(spec.Map("TaskTemplate")!.Map("RestartPolicy")?.Text("MaxAttempts")) is > 0 and var attempts
                ? string.Create(CultureInfo.InvariantCulture, $"on-failure:{attempts}")
                : "on-failure",
        _ => "always",
    };

    private static string? Condition(MapNode spec) => spec.Map("TaskTemplate")!.Map("RestartPolicy")?.Text("Condition");

    private static bool IsJobMode(MapNode spec) => spec.Map("Mode") is { } mode && (mode["ReplicatedJob"] ?? mode["GlobalJob"]) is not null;

    private static Mount? MountOf(MapNode mount)
    {
        var (source, driver) = (mount.Text("Source") ?? "", mount.Map("VolumeOptions")?.Map("DriverConfig"));
        var isLocal = mount.Text("Type") switch
        {
            "bind" => !Mount.IsHostInterface(source),
            "volume" or null => Mount.IsLocalDriver(driver?.Text("Name"), driver?.Map("Options")?.Text("type")),
            _ => false,
        };
        return isLocal ? new Mount(source, IsWritable: Booleans.Parse(mount.Text("ReadOnly")) != true) : null;
    }

    private static int? Number(string? text) => int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var number)
        ? Math.Min(number, ServiceOptions.MaxReplicas)
        : null;
}
