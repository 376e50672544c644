using System.Text.Json.Nodes;
using OverlayNet.Contracts;
using OverlayNet.Tools.Import.Docker;

namespace OverlayNet.Tools.Projects;

/// <summary>A container of a Compose project, as <c>docker inspect</c> shows it.</summary>
/// <param name="Service">Its key in the Compose file.</param>
internal sealed record Container(string Id, string Name, string Node, string Service)
{
    /// <summary>See <see cref="ComposeLabels.Deployed"/>; null: plain Compose has created it.</summary>
    public string? Hash { get; init; }

    /// <summary>The folder of the project that has created it.</summary>
    public string? Folder { get; init; }
    public string ImageId { get; init; } = "";

    /// <summary>created, running, restarting, paused, exited or dead.</summary>
    public string Status { get; init; } = "running";
    public int ExitCode { get; init; }
    public int RestartCount { get; init; }

    /// <summary>starting, healthy or unhealthy; null: it has no HEALTHCHECK.</summary>
    public string? Health { get; init; }

    /// <summary>Its file or its image gives it a volume without a name, which only Compose hands on to a new container.</summary>
    public bool HasAnonymousVolume { get; init; }
    public bool HasServiceLabel { get; init; }

    /// <summary>The names of the volumes and the paths that it writes to.</summary>
    public IReadOnlyList<string> Data { get; init; } = [];

    /// <summary>The ID of the container whose network namespace it uses; null: it has its own.</summary>
    public string? NetworkOwner { get; init; }

    public bool IsRunning => Status is "running" or "restarting" or "paused";
    public bool HasFinished => (Status, ExitCode) is ("exited", 0);

    public static Container Of(string node, JsonNode inspection)
    {
        const int anonymousNameLength = 64;
        var (labels, state) = (inspection["Config"]?["Labels"], inspection["State"]!);
        var (mounts, service) = (inspection["Mounts"] as JsonArray ?? [], (string?)labels?[ComposeLabels.Service] ?? "");
        return new((string)inspection["Id"]!, ((string)inspection["Name"]!).TrimStart('/'), node, service)
        {
            Hash = (string?)labels?[ComposeLabels.Deployed],
            Folder = (string?)labels?[ComposeLabels.Folder],
            ImageId = (string)inspection["Image"]!,
            Status = (string)state["Status"]!,
            ExitCode = (int?)state["ExitCode"] ?? 0,
            RestartCount = (int?)inspection["RestartCount"] ?? 0,
            Health = (string?)state["Health"]?["Status"],
            HasAnonymousVolume = mounts
                .Any(mount => (string?)mount!["Name"] is { Length: anonymousNameLength } name && name.All(char.IsAsciiHexDigit)),
            Data = [.. mounts.Where(mount => (bool?)mount!["RW"] == true).Select(mount => $"{mount!["Name"] ?? mount["Source"]}")],
            HasServiceLabel = labels?[OverrideFile.ServiceLabel] is not null,
            NetworkOwner = ((string?)inspection["HostConfig"]?["NetworkMode"])?.Split(':') is ["container", var owner] ? owner : null,
        };
    }

    public override string ToString() => $"{Name} on {Node}";
}
