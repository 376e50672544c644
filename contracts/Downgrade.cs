using System.Text.Json.Serialization;

namespace OverlayNet.Contracts;

/// <summary>The releases before this one, by the numbers that the manual gives them. Their programs all report 0.1.0.</summary>
public static class EarlierReleases
{
    public const string V01 = "0.1", V02 = "0.2", V03 = "0.3";

    /// <summary>Oldest first.</summary>
    public static IReadOnlyList<string> All { get; } = [V01, V02, V03];

    public static bool IsRunBy(Node node) => node.Version == "0.1.0";

    /// <summary>Whether one of <see cref="All"/> lacks what <paramref name="since"/> introduced; null stands for a later release.</summary>
    public static bool Lacks(string release, string? since) => !All.TakeWhile(one => one != release).Append(release).Contains(since);
}

/// <summary>What keeps earlier releases from taking over.</summary>
public sealed record DowngradeReport
{
    /// <summary>This daemon's release.</summary>
    public string Version { get; set; } = "";

    /// <summary>Empty: nothing is in the way.</summary>
    public IReadOnlyList<DowngradeObstacle> Obstacles { get; set; } = [];

    /// <summary>The nodes that run one of <see cref="EarlierReleases"/>: its number by their name.</summary>
    public IReadOnlyDictionary<string, string> EarlierNodes { get; set; } = new Dictionary<string, string>();

    /// <summary>Only what blocks a downgrade to one of <see cref="EarlierReleases"/>.</summary>
    public DowngradeReport To(string release) =>
        this with { Obstacles = [.. Obstacles.Where(obstacle => EarlierReleases.Lacks(release, obstacle.Since))] };
}

/// <summary>A capability in use that an earlier release does not have.</summary>
public sealed record DowngradeObstacle
{
    public required string Capability { get; init; }

    /// <summary>The first of <see cref="EarlierReleases"/> that has it; null: none does, or the daemon is too old to say.</summary>
    public string? Since { get; init; }

    /// <summary>What uses it: <c>service web</c>.</summary>
    public IReadOnlyList<string> UsedBy { get; set; } = [];

    /// <summary>How its use is ended.</summary>
    public required string Remedy { get; init; }
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull)]
[JsonSerializable(typeof(DowngradeReport))]
public sealed partial class DowngradeJson : JsonSerializerContext;
