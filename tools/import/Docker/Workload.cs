using OverlayNet.Contracts.Input;

namespace OverlayNet.Tools.Import.Docker;

/// <summary>What a Compose or Swarm service says about the number and the hosts of its containers.</summary>
/// <param name="key">Its key in the Compose file.</param>
internal sealed class Workload(Place place, string key)
{
    public Place Place => place;
    public string Key => key;

    /// <summary>Null: the file states no number.</summary>
    public int? Replicas { get; init; }

    /// <summary>It has a container on each node that its constraints allow.</summary>
    public bool IsGlobal { get; init; }

    /// <summary>Null: no limit.</summary>
    public int? MaxPerNode { get; init; }

    /// <summary>The file asks for several hosts, even though each has its own volumes.</summary>
    public bool Spreads { get; init; }
    public IReadOnlyList<TextNode> Constraints { get; init; } = [];
    public IReadOnlyList<Mount> Mounts { get; init; } = [];

    /// <summary>The keys of the services whose namespaces or volumes it uses.</summary>
    public IReadOnlyList<string> SharesWith { get; init; } = [];
    public bool HasStaticAddress { get; init; }
    public IReadOnlyList<Dependency> DependsOn { get; init; } = [];

    /// <summary>The file shows that it is meant to end.</summary>
    public bool IsJob { get; init; }

    /// <summary>The file shows that it is meant to keep running. A service may be neither this nor a job.</summary>
    public bool IsServer { get; init; }
}

/// <param name="Condition">As in <c>depends_on</c>.</param>
internal sealed record Dependency(string Key, string Condition)
{
    public const string Started = "service_started", Completed = "service_completed_successfully";
}

/// <summary>Storage that exists on one host only. Network file systems and the host's own interfaces are no mounts in this sense.</summary>
/// <param name="Source">A volume's name in Docker, an absolute path, or empty for an anonymous volume.</param>
internal sealed record Mount(string Source, bool IsWritable)
{
    private static readonly string[] HostInterfaces =
        ["/dev", "/proc", "/sys", "/run", "/var/run", "/lib/modules", "/etc/localtime", "/etc/timezone"];

    public bool IsNamedVolume => Source is [not '/', ..];

    /// <summary>Whether a path is a socket, device or setting that every host has for itself.</summary>
    public static bool IsHostInterface(string path) => path.EndsWith(".sock", StringComparison.Ordinal)
        || HostInterfaces.Any(root => path == root || path.StartsWith($"{root}/", StringComparison.Ordinal));

    /// <param name="type">The driver's option of that name.</param>
    public static bool IsLocalDriver(string? driver, string? type) =>
        driver is null or "" or "local" && type is not ("nfs" or "nfs4" or "cifs" or "smb3" or "ceph" or "glusterfs" or "tmpfs");

    public override string ToString() => IsNamedVolume ? $"the volume {Source}" : Source.Length > 0 ? Source : "an anonymous volume";
}
