using System.Text.Json.Serialization;

namespace OverlayNet.Daemon.Runtimes.Docker;

// What is read and written of the Docker Engine API (1.41 of Docker 20.10, and newer), which podman also serves.
// Field names are Docker's.

internal sealed record DockerVersion
{
    public string Version { get; set; } = "";
}

internal sealed record DockerIpamConfig
{
    public string? Subnet { get; init; }
    public string? IPRange { get; init; }
    public string? Gateway { get; init; }
}

internal sealed record DockerIpam
{
    public string? Driver { get; init; }
    public Dictionary<string, string>? Options { get; init; }
    public List<DockerIpamConfig>? Config { get; init; }
}

internal sealed record DockerNetwork
{
    public string Id { get; set; } = "";
    public string Name { get; set; } = "";
    public string Driver { get; set; } = "";
    public string Scope { get; set; } = "";
    public bool Attachable { get; init; }
    public bool Internal { get; init; }
    public bool EnableIPv6 { get; init; }
    public DockerIpam? IPAM { get; init; }
    public Dictionary<string, string>? Options { get; init; }
    public Dictionary<string, string>? Labels { get; init; }
}

/// <summary>The part of a network's inspection that lists its endpoints on this host, including those of starting containers.</summary>
internal sealed record DockerNetworkMembers(Dictionary<string, DockerNetworkMember>? Containers);

internal sealed record DockerNetworkMember(string? EndpointID, string? Name = null);

internal sealed record DockerNetworkCreate
{
    public required string Name { get; init; }
    public bool CheckDuplicate { get; init; }
    public required string Driver { get; init; }
    public bool Internal { get; init; }
    public bool EnableIPv6 { get; init; }
    public required DockerIpam IPAM { get; init; }
    public required Dictionary<string, string> Options { get; init; }
    public required Dictionary<string, string> Labels { get; init; }
}

internal sealed record DockerContainerEntry
{
    public string Id { get; set; } = "";
    public string? State { get; init; }

    /// <summary>Each with a slash in front.</summary>
    public List<string>? Names { get; init; }
    public string? Image { get; init; }

    /// <summary>As <c>docker ps</c> shows it.</summary>
    public string? Status { get; init; }
    public Dictionary<string, string>? Labels { get; init; }

    public DockerContainerNetworks? NetworkSettings { get; init; }

    /// <summary>podman 6 lists such a container as running.</summary>
    public bool IsStopping() => State == "stopping" || Status == "Stopping";
}

internal sealed record DockerInfo(string? ID);

internal sealed record DockerVolume(string Name);

internal sealed record DockerVolumes(List<DockerVolume>? Volumes);

/// <summary>What only podman's own API says of a container.</summary>
internal sealed record PodmanContainer
{
    public bool IsInfra { get; init; }
    public string? Pod { get; init; }
}

internal sealed record DockerHealthcheck
{
    public List<string>? Test { get; init; }
}

internal sealed record DockerHostConfig
{
    /// <summary>The container's own <c>--dns</c> servers.</summary>
    public List<string>? Dns { get; init; }
    public string? UTSMode { get; init; }

    /// <summary><c>container:ID</c> if it uses another container's network namespace.</summary>
    public string? NetworkMode { get; init; }
}

internal sealed record DockerContainerConfig
{
    public Dictionary<string, string>? Labels { get; init; }
    public string? Hostname { get; init; }
    public string? Domainname { get; init; }
    public DockerHealthcheck? Healthcheck { get; init; }

    /// <summary>A name or a number; null or empty: SIGTERM.</summary>
    public string? StopSignal { get; init; }

    /// <summary>In seconds; null: 10; negative: unlimited.</summary>
    public long? StopTimeout { get; init; }
}

/// <summary>One run of a HEALTHCHECK.</summary>
internal sealed record DockerHealthResult
{
    /// <summary>RFC 3339; podman leaves it empty at times.</summary>
    public string? End { get; init; }
    public int ExitCode { get; init; }
}

internal sealed record DockerHealth
{
    /// <summary>starting, healthy or unhealthy; anything else: there is no HEALTHCHECK.</summary>
    public string? Status { get; init; }
    public int FailingStreak { get; init; }

    /// <summary>The last five results, oldest first, including those from before the container's last start.</summary>
    public List<DockerHealthResult>? Log { get; init; }
}

internal sealed record DockerContainerState
{
    public string? Status { get; init; }
    public bool Running { get; init; }
    public bool Paused { get; init; }

    /// <summary>It has exited, and waits for its restart policy to start it again. It counts as running meanwhile.</summary>
    public bool Restarting { get; init; }
    public int ExitCode { get; init; }
    public int Pid { get; init; }
    public DateTimeOffset StartedAt { get; init; }
    public DockerHealth? Health { get; init; }
}

internal sealed record DockerContainerEndpoint
{
    public string NetworkID { get; set; } = "";
    public string EndpointID { get; set; } = "";
    public string IPAddress { get; set; } = "";
    public string GlobalIPv6Address { get; set; } = "";
    public List<string>? Aliases { get; init; }

    /// <summary>Each is <c>container:alias</c>.</summary>
    public List<string>? Links { get; init; }

    /// <summary>All names of the container on the network; since Docker 25.</summary>
    public List<string>? DNSNames { get; init; }
}

internal sealed record DockerContainerNetworks
{
    public string SandboxKey { get; set; } = "";
    public Dictionary<string, DockerContainerEndpoint>? Networks { get; init; }

    /// <summary>By the container's port, as in <c>80/tcp</c>.</summary>
    public Dictionary<string, List<DockerPortBinding>?>? Ports { get; init; }
}

internal sealed record DockerPortBinding
{
    public string? HostIp { get; init; }
    public string? HostPort { get; init; }
}

internal sealed record DockerContainer
{
    public string Id { get; set; } = "";

    /// <summary>With a slash in front.</summary>
    public string Name { get; set; } = "";
    public DockerContainerConfig? Config { get; init; }
    public DockerHostConfig? HostConfig { get; init; }
    public DockerContainerState? State { get; init; }
    public DockerContainerNetworks? NetworkSettings { get; init; }
    public string? ResolvConfPath { get; init; }

    /// <summary>By its restart policy, since somebody last started it.</summary>
    public int RestartCount { get; init; }

    /// <summary>See <see cref="DockerResolvConf"/>.</summary>
    [JsonIgnore]
    public bool UsesHostServers { get; init; }

    /// <summary>For the infra container of a podman pod, the pod's other containers that count; otherwise null.</summary>
    [JsonIgnore]
    public IReadOnlyList<DockerContainer>? PodMembers { get; init; }
}

internal sealed record DockerActor
{
    public string ID { get; set; } = "";
    public Dictionary<string, string>? Attributes { get; init; }
}

internal sealed record DockerEvent
{
    public string Type { get; set; } = "";
    public string Action { get; set; } = "";
    public DockerActor? Actor { get; init; }

    /// <summary>Nanoseconds since 1970.</summary>
    [JsonPropertyName("timeNano")]
    public long TimeNano { get; init; }
}

internal sealed record DockerError
{
    [JsonPropertyName("message")]
    public string Message { get; set; } = "";
}

[JsonSourceGenerationOptions(UnmappedMemberHandling = JsonUnmappedMemberHandling.Skip,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull)]
[JsonSerializable(typeof(DockerVersion))]
[JsonSerializable(typeof(List<DockerNetwork>))]
[JsonSerializable(typeof(DockerNetworkMembers))]
[JsonSerializable(typeof(DockerNetworkCreate))]
[JsonSerializable(typeof(List<DockerContainerEntry>))]
[JsonSerializable(typeof(DockerContainer))]
[JsonSerializable(typeof(DockerInfo))]
[JsonSerializable(typeof(DockerVolumes))]
[JsonSerializable(typeof(PodmanContainer))]
[JsonSerializable(typeof(DockerEvent))]
[JsonSerializable(typeof(DockerError))]
internal sealed partial class DockerJson : JsonSerializerContext;
