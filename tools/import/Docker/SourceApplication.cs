using System.Net;
using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Files;

namespace OverlayNet.Tools.Import.Docker;

/// <summary>The networks and services of a Compose project or of Swarm, under the names that Docker gives them.</summary>
/// <param name="Project">The project or stack that the cluster file is named after; null: the file gets no name.</param>
internal sealed record SourceApplication(string? Project, IReadOnlyList<SourceNetwork> Networks, IReadOnlyList<SourceService> Services)
{
    /// <summary>A service's name then identifies it in the whole cluster, and a container gets no traffic until it is healthy.</summary>
    public bool IsSwarm { get; init; }

    /// <summary>It comes from Compose files, whose services are private to their project unless they say otherwise.</summary>
    public bool IsCompose { get; init; }

    /// <summary>Of all services, also those that are on no imported network.</summary>
    public IReadOnlyList<Workload> Workloads { get; init; } = [];
    public IReadOnlyList<FileObject> FloatingVips { get; init; } = [];

    /// <summary>Services that are not imported, but whose ports would lose their address when the networks are replaced.</summary>
    public IReadOnlyList<(string Key, List<SourcePort> Ports)> OtherPorts { get; init; } = [];
}

internal enum NetworkScope
{
    /// <summary>Its name contains the project's name.</summary>
    Project,

    /// <summary>It has a name of its own, which other projects may use too.</summary>
    Shared,

    /// <summary>The input uses it, but does not describe it.</summary>
    External,
}

/// <param name="Key">Its key in the Compose file.</param>
internal sealed record SourceNetwork(Place Place, string Key, string Name, NetworkScope Scope)
{
    public const string BindAddressOption = "com.docker.network.bridge.host_binding_ipv4";

    public IReadOnlyList<SourcePool> Pools { get; init; } = [];

    /// <summary>Addresses that containers request, or that are reserved for other uses.</summary>
    public IReadOnlyList<IPAddress> StaticAddresses { get; init; } = [];

    /// <summary>How many addresses its containers and their services take; 0: unknown.</summary>
    public long AddressesNeeded { get; init; }

    /// <summary>Null: it has IPv6 if it has an IPv6 pool.</summary>
    public bool? HasIPv6 { get; init; }
    public bool IsInternal { get; init; }
    public MapNode? DriverOptions { get; init; }

    /// <summary>From <c>x-overlaynet</c>.</summary>
    public IReadOnlyList<Setting> Settings { get; init; } = [];
    public IReadOnlyList<MapEntry> Labels { get; init; } = [];
}

internal sealed record SourcePool(Place Place, string Subnet, string? Range, string? Gateway);

/// <param name="Key">Its key in the Compose file.</param>
/// <param name="Project">Its project or stack; null: it has none.</param>
internal sealed record SourceService(Place Place, string Key, string Name, string? Project, IReadOnlyList<SourceAttachment> Attachments)
{
    public required Workload Workload { get; init; }
    public IReadOnlyList<SourcePort> Ports { get; init; } = [];

    /// <summary>From <c>x-overlaynet</c>.</summary>
    public IReadOnlyList<Setting> Settings { get; init; } = [];
    public IReadOnlyList<MapEntry> ContainerLabels { get; init; } = [];

    /// <summary>Its command and its environment.</summary>
    public IReadOnlyList<string> Texts { get; init; } = [];

    /// <summary>It mounts a file named docker.sock.</summary>
    public bool HasDockerSocket { get; init; }

    /// <summary>Swarm's restart policy as Compose's <c>restart</c> takes it; null: the file's own applies.</summary>
    public string? Restart { get; init; }

    /// <summary>Ports that the service declares without publishing them, as <c>--port</c> takes them.</summary>
    public IReadOnlyList<string> Exposed { get; init; } = [];
    public bool IsDnsrr { get; init; }
    public IReadOnlyList<MapEntry> Labels { get; init; } = [];

    /// <summary>The services that its containers' <c>overlaynet.service</c> label names already.</summary>
    public IReadOnlyList<string> MemberOf { get; init; } = [];

    /// <summary>Its host name has a Swarm template such as <c>{{.Task.Slot}}</c>, which Compose does not expand.</summary>
    public bool HasHostNameTemplate { get; init; }

    /// <summary>Empty for Swarm, where a service's name has always meant its VIP.</summary>
    public SourceHostUse HostUse { get; init; } = new([], CanSetHostName: false);

    // Services are the keys of many tables, and the default hash visits every property.
    public override int GetHashCode() => Name.GetHashCode(StringComparison.Ordinal);
}

/// <param name="Names">What a service's containers use as hosts, except the names that their /etc/hosts has already.</param>
internal sealed record SourceHostUse(IReadOnlyList<string> Names, bool CanSetHostName)
{
    /// <summary>Those of the names that its health check uses; null: the file gives it no health check.</summary>
    public IReadOnlyList<string>? CheckedNames { get; init; }

    /// <summary>The names of each setting that has several, such as a list of a cluster's members.</summary>
    public IReadOnlyList<IReadOnlyList<string>> Lists { get; init; } = [];

    /// <summary>It runs once, and does not wait for these of <see cref="Names"/> to be healthy first.</summary>
    public IReadOnlyList<string> JobNames { get; init; } = [];

    /// <summary>What it runs; null: unknown.</summary>
    public string? Image { get; init; }
}

internal sealed record SourceAttachment(SourceNetwork Network, IReadOnlyList<string> Aliases)
{
    /// <summary>The Compose file does not have this attachment, so the override file adds it.</summary>
    public bool IsAdded { get; init; }
}
