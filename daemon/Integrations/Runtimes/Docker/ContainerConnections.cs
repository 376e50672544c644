using System.Text.Json;
using System.Text.Json.Serialization;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>A container's entry for one of its networks, running or not.</summary>
/// <param name="NetworkName">The name under which the container has stored the network.</param>
internal sealed record ContainerConnection(string ContainerId, bool IsRunning, string NetworkName, ListedEndpoint Endpoint)
{
    /// <summary>The container has never been started.</summary>
    public bool IsNew { get; init; }
}

/// <summary>The part of the Docker Engine API that tells which networks containers are connected to, and connects them.</summary>
/// <remarks>Every method throws <see cref="DockerException"/>.</remarks>
internal sealed class ContainerConnections(DockerApi docker)
{
    /// <summary>Docker answers this without locking a container, so it may be asked while Docker waits for the driver.</summary>
    public async Task<List<ContainerConnection>> ListAsync(CancellationToken cancellation) =>
    [
        .. from container in await docker.GetAsync("containers/json?all=1", ConnectionJson.Default.ListListedContainer, cancellation)
           from network in container.NetworkSettings?.Networks ?? []
           select new ContainerConnection(container.Id, container.State is "running" or "paused", network.Key, network.Value)
           {
               IsNew = container.State == "created",
           },
    ];

    /// <returns>Null: the container is no longer on the network.</returns>
    public async Task<EndpointSettings?> SettingsAsync(ContainerConnection connection, CancellationToken cancellation) =>
        (await docker.GetAsync($"containers/{connection.ContainerId}/json", ConnectionJson.Default.InspectedContainer, cancellation))
            .NetworkSettings?.Networks?.GetValueOrDefault(connection.NetworkName);

    /// <summary>Waits until Docker has finished starting or connecting the container.</summary>
    public async Task<RoutedNetworks?> RoutingAsync(string containerId, CancellationToken cancellation) =>
        (await docker.GetAsync($"containers/{containerId}/json", ConnectionJson.Default.RoutedContainer, cancellation)).NetworkSettings;

    /// <summary>For a stopped container, this replaces an entry of the same name whose network no longer exists.</summary>
    public Task ConnectAsync(string containerId, string networkId, EndpointSettings settings, CancellationToken cancellation) =>
        docker.PostAsync($"networks/{networkId}/connect", new ConnectRequest(containerId, settings with { NetworkID = networkId }),
            ConnectionJson.Default.ConnectRequest, cancellation);

    public Task DisconnectAsync(string containerId, string networkId, CancellationToken cancellation) =>
        docker.PostAsync($"networks/{networkId}/disconnect", new DisconnectRequest(containerId, Force: true),
            ConnectionJson.Default.DisconnectRequest, cancellation);

    /// <summary>True also while the host is joining a swarm or its swarm is locked.</summary>
    public async Task<bool> IsInSwarmAsync(CancellationToken cancellation) =>
        (await docker.GetAsync("info", ConnectionJson.Default.SystemInfo, cancellation)).Swarm?.LocalNodeState is not (null or "inactive");
}

// Field names are Docker's.

internal sealed record ListedEndpoint
{
    /// <summary>Empty until the container has been started; until then Docker finds the network by its name.</summary>
    public string NetworkID { get; set; } = "";
    public string EndpointID { get; set; } = "";
    public string MacAddress { get; set; } = "";
    public string Gateway { get; set; } = "";
    public StaticAddresses? IPAMConfig { get; init; }
}

internal sealed record StaticAddresses(string? IPv4Address, string? IPv6Address);

/// <summary>What the user chose for a container on one network.</summary>
internal sealed record EndpointSettings
{
    public string? NetworkID { get; init; }
    public JsonElement? IPAMConfig { get; init; }
    public List<string>? Links { get; init; }
    public List<string>? Aliases { get; init; }
    public Dictionary<string, string>? DriverOpts { get; init; }
    public int? GwPriority { get; init; }
}

internal sealed record ListedNetworks(Dictionary<string, ListedEndpoint>? Networks);

internal sealed record ListedContainer(string Id, string? State, ListedNetworks? NetworkSettings);

internal sealed record InspectedNetworks(Dictionary<string, EndpointSettings>? Networks);

internal sealed record InspectedContainer(InspectedNetworks? NetworkSettings);

internal sealed record RoutedEndpoint(string? NetworkID, string? Gateway, string? IPv6Gateway, int GwPriority);

internal sealed record RoutedNetworks(string? SandboxKey, Dictionary<string, RoutedEndpoint>? Networks);

internal sealed record RoutedContainer(RoutedNetworks? NetworkSettings);

internal sealed record ConnectRequest(string Container, EndpointSettings EndpointConfig);

internal sealed record DisconnectRequest(string Container, bool Force);

internal sealed record SwarmInfo(string? LocalNodeState);

internal sealed record SystemInfo(SwarmInfo? Swarm);

[JsonSourceGenerationOptions(DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull)]
[JsonSerializable(typeof(List<ListedContainer>))]
[JsonSerializable(typeof(InspectedContainer))]
[JsonSerializable(typeof(RoutedContainer))]
[JsonSerializable(typeof(ConnectRequest))]
[JsonSerializable(typeof(DisconnectRequest))]
[JsonSerializable(typeof(SystemInfo))]
internal sealed partial class ConnectionJson : JsonSerializerContext;
