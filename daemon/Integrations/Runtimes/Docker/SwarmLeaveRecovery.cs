using System.Text.Json.Serialization;
using OverlayNet.Daemon.StateFiles;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>
/// Reconnects containers after <c>docker swarm leave</c>, which disconnects them from every attachable network of any driver and
/// forgets their settings. Earlier releases created all networks as attachable, users may ask for it, and the flag cannot be changed.
/// So while the host is in a swarm, the connections to such networks are kept on disk. A network of the Swarm plugin leaves the host
/// altogether, and its containers go to the local network that replaces it. Calls must not overlap.
/// </summary>
/// <param name="state">The daemon's state directory.</param>
internal sealed partial class SwarmLeaveRecovery(string state, ContainerConnections connections, TimeProvider time, ILogger logger)
{
    private const int Format = 1;
    private readonly StateFile<SavedConnections> _file = new(Path.Combine(state, "docker-attachable.json"),
        SavedConnectionsJson.Default.SavedConnections, IfDamaged.SetAside, IfDiskRefuses.Throw)
    { Format = (Format, file => file.Format), Time = time };

    private List<SavedConnection>? _saved;

    /// <summary>The host is in a swarm and has attachable networks of ours.</summary>
    public bool IsAtRisk { get; private set; }

    /// <summary>Every connect and disconnect matters.</summary>
    public bool IsActive => IsAtRisk || _saved is { Count: > 0 };

    /// <param name="networks">The Docker networks of our driver and of the Swarm plugin.</param>
    /// <param name="current">Read it before the call: Docker reports that it has left the swarm before it disconnects.</param>
    /// <param name="exists">Whether the cluster has the overlay network with this ID.</param>
    /// <exception cref="DockerException">Docker does not answer.</exception>
    public async Task SyncAsync(List<LinkedNetwork> networks, List<ContainerConnection> current, Func<string, bool> exists,
        CancellationToken cancellation)
    {
        var saved = _saved ??= Read();
        var attachable = networks.Where(network => network.Docker.Attachable).ToDictionary(network => network.Docker.Id);
        var isInSwarm = attachable.Count + saved.Count > 0 && await connections.IsInSwarmAsync(cancellation);
        IsAtRisk = isInSwarm && attachable.Count > 0;
        var next = isInSwarm
            ? await RecordAsync(saved, current, attachable, cancellation)
            : await RestoreAsync(saved.Where(entry => entry.OverlayId is { } id ? exists(id) : attachable.ContainsKey(entry.NetworkId)),
                current, networks, cancellation);
        if (next.Count == saved.Count && !next.Except(saved).Any())
            return;
        if (next.Count == 0)
            File.Delete(_file.Path);
        else
            _file.Write(new(Format, next));
        _saved = next;
    }

    private async Task<List<SavedConnection>> RecordAsync(List<SavedConnection> saved, List<ContainerConnection> current,
        Dictionary<string, LinkedNetwork> attachable, CancellationToken cancellation)
    {
        List<SavedConnection> next = [];
        // The network that is reconnected first gets the default route.
        foreach (var entry in current.Where(entry => entry.IsRunning && attachable.ContainsKey(entry.Endpoint.NetworkID))
            .OrderBy(entry => entry.Endpoint.Gateway.Length == 0))
        {
            if (saved.Find(known => known.EndpointId == entry.Endpoint.EndpointID) is { } known)
                next.Add(known);
            else if (await connections.SettingsAsync(entry, cancellation) is { } settings)
                next.Add(Save(entry, settings, attachable[entry.Endpoint.NetworkID]));
        }
        return next;
    }

    /// <summary>Docker reports an address that Swarm has assigned as a static one, and Swarm will assign it again.</summary>
    private static SavedConnection Save(ContainerConnection entry, EndpointSettings settings, LinkedNetwork network) =>
        new(entry.ContainerId, network.Docker.Id, entry.Endpoint.EndpointID,
            network.IsOfSwarm ? settings with { IPAMConfig = null } : settings, network.IsOfSwarm ? network.OverlayId : null);

    /// <returns>Those that Docker has yet to disconnect, or that have to be tried again.</returns>
    private async Task<List<SavedConnection>> RestoreAsync(IEnumerable<SavedConnection> saved, List<ContainerConnection> current,
        List<LinkedNetwork> networks, CancellationToken cancellation)
    {
        List<SavedConnection> next = [];
        foreach (var entry in saved)
        {
            var target = entry.OverlayId is null
                ? entry.NetworkId
                : networks.Find(network => !network.IsOfSwarm && network.OverlayId == entry.OverlayId)?.Docker.Id;
            var own = current.FindAll(other => other.ContainerId == entry.ContainerId);
            if (target is null || own.Exists(other => other.Endpoint.EndpointID == entry.EndpointId)
                || (!own.Exists(other => other.Endpoint.NetworkID == target)
                    && !await TryReconnectAsync(entry with { NetworkId = target }, cancellation)))
                next.Add(entry);
        }
        return next;
    }

    /// <returns>True also if the container has been removed.</returns>
    private async Task<bool> TryReconnectAsync(SavedConnection entry, CancellationToken cancellation)
    {
        try
        {
            await connections.ConnectAsync(entry.ContainerId, entry.NetworkId, entry.Settings, cancellation);
            Log.Reconnected(logger, entry.ContainerId, entry.NetworkId);
        }
        catch (DockerException e) when (e.Status is { } status)
        {
            Log.NotReconnected(logger, entry.ContainerId, entry.NetworkId, e.Message);
            return status == System.Net.HttpStatusCode.NotFound;
        }
        return true;
    }

    private List<SavedConnection> Read()
    {
        var saved = _file.Read();
        if (_file.Damage is var (error, keptAs))
            Log.Damaged(logger, error.Message, keptAs);
        return saved?.Connections ?? [];
    }

    private static partial class Log
    {
        [LoggerMessage(21, LogLevel.Information,
            "docker: container {Container}: reconnected to Docker network {Network} after the host left the swarm")]
        public static partial void Reconnected(ILogger logger, string container, string network);

        [LoggerMessage(22, LogLevel.Warning,
            "docker: container {Container}: could not be reconnected to Docker network {Network} after the host left the swarm: {Reason}")]
        public static partial void NotReconnected(ILogger logger, string container, string network, string reason);

        [LoggerMessage(23, LogLevel.Error, "docker: {Reason}. The file is kept as {Kept} and is rebuilt from Docker")]
        public static partial void Damaged(ILogger logger, string reason, string kept);
    }
}

/// <summary>A Docker network, and the ID of the overlay network that it stands for.</summary>
internal sealed record LinkedNetwork(DockerNetwork Docker, string OverlayId)
{
    public bool IsOfSwarm => Docker.Scope == "swarm";
}

/// <summary>The other ids are Docker's.</summary>
/// <param name="OverlayId">Only for a network of the Swarm plugin.</param>
internal sealed record SavedConnection(string ContainerId, string NetworkId, string EndpointId, EndpointSettings Settings,
    string? OverlayId = null);

internal sealed record SavedConnections(int Format, List<SavedConnection>? Connections);

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull)]
[JsonSerializable(typeof(SavedConnections))]
internal sealed partial class SavedConnectionsJson : JsonSerializerContext;
