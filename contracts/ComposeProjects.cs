namespace OverlayNet.Contracts;

/// <summary>Labels of the containers that Docker Compose creates.</summary>
public static class ComposeLabels
{
    public const string Project = "com.docker.compose.project", Service = "com.docker.compose.service";
    public const string OneOff = "com.docker.compose.oneoff", Folder = "com.docker.compose.project.working_dir";

    /// <summary>On the containers of <c>overlaynet compose up</c>: a hash of their configuration.</summary>
    public const string Deployed = "overlaynet.compose.hash";

    /// <summary>The container is one of <c>docker compose run</c>.</summary>
    public static bool IsOneOff(IReadOnlyDictionary<string, string> labels) => labels.GetValueOrDefault(OneOff) == "True";
}

/// <param name="Project">A Compose project's name.</param>
/// <param name="Volumes">The names of the volumes to look for.</param>
public sealed record ProjectQuery(string Project, IReadOnlyList<string>? Volumes = null);

/// <summary>What one node's Docker has of a Compose project.</summary>
public sealed record ProjectHost
{
    /// <summary>The node's name.</summary>
    public required string Node { get; init; }

    /// <summary>Why the node could not say; null: it has answered.</summary>
    public string? Error { get; init; }

    /// <summary>The ID in <c>docker info</c>; null: the node has no Docker, or has not answered.</summary>
    public string? DockerId { get; init; }

    /// <summary>Those of the query that exist.</summary>
    public IReadOnlyList<string> Volumes { get; set; } = [];

    /// <summary>Also stopped ones, but none of <c>docker compose run</c>.</summary>
    public IReadOnlyList<ProjectContainer> Containers { get; set; } = [];
}

/// <param name="Service">Its key in the Compose file.</param>
/// <param name="Status">As <c>docker ps</c> shows it.</param>
public sealed record ProjectContainer(string Id, string Name, string Service, string Node, string Image, string State, string Status);
