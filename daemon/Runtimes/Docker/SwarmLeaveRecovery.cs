using System.Text.Json.Serialization;
using OverlayNet.Daemon.StateFiles;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>
/// Reconnects containers after <c>docker swarm leave</c>, which disconnects them from every attachable network of any driver and
/// forgets their settings. Earlier releases created all networks as attachable, users may ask for it, and the flag cannot be changed.
/// So while the host is in a swarm, the connections to such networks are kept on disk. Calls must not overlap.
/// </summary>
/// <param name="state">The daemon's state directory.</param>
internal sealed partial class SwarmLeaveRecovery(string state, ContainerConnections connections, TimeProvider time, ILogger logger)
{
    private const int Format = 1;
    private readonly string _path = Path.Combine(state, "docker-attachable.json");
    private List<SavedConnection>? _saved;

    /// <summary>The host is in a swarm and has attachable networks of ours.</summary>
    public bool IsAtRisk { get; private set; }

    /// <summary>Every connect and disconnect matters.</summary>
    public bool IsActive => IsAtRisk || _saved is { Count: > 0 };

    /// <param name="networks">The Docker networks of our driver.</param>
    /// <param name="current">Must be read before the call: Docker reports that it has left the swarm before it disconnects anything.</param>
    /// <exception cref="DockerException">Docker does not answer.</exception>
    public async Task SyncAsync(IEnumerable<DockerNetwork> networks, List<ContainerConnection> current, CancellationToken cancellation)
    {
        var saved = _saved ??= Read();
        var attachable = networks.Where(network => network.Attachable).Select(network => network.Id).ToHashSet();
        IsAtRisk = attachable.Count > 0 && await connections.IsInSwarmAsync(cancellation);
        var next = IsAtRisk
            ? await RecordAsync(saved, current.Where(entry => entry.IsRunning && attachable.Contains(entry.Endpoint.NetworkID)),
                cancellation)
            : await RestoreAsync(saved.Where(entry => attachable.Contains(entry.NetworkId)), current, cancellation);
        if (next.Count == saved.Count && !next.Except(saved).Any())
            return;
        if (next.Count == 0)
            File.Delete(_path);
        else
            StateFile.Replace(_path, new SavedConnections(Format, next), SavedConnectionsJson.Default.SavedConnections);
        _saved = next;
    }

    private async Task<List<SavedConnection>> RecordAsync(List<SavedConnection> saved, IEnumerable<ContainerConnection> current,
        CancellationToken cancellation)
    {
        List<SavedConnection> next = [];
        // The network that is reconnected first gets the default route.
        foreach (var entry in current.OrderBy(entry => entry.Endpoint.Gateway.Length == 0))
        {
            if (saved.Find(known => known.EndpointId == entry.Endpoint.EndpointID) is { } known)
                next.Add(known);
            else if (await connections.SettingsAsync(entry, cancellation) is { } settings)
                next.Add(new SavedConnection(entry.ContainerId, entry.Endpoint.NetworkID, entry.Endpoint.EndpointID, settings));
        }
        return next;
    }

    /// <returns>Those that Docker has yet to disconnect, or that have to be tried again.</returns>
    private async Task<List<SavedConnection>> RestoreAsync(IEnumerable<SavedConnection> saved, List<ContainerConnection> current,
        CancellationToken cancellation)
    {
        List<SavedConnection> next = [];
        foreach (var entry in saved)
        {
            var present = current.Find(other => other.ContainerId == entry.ContainerId && other.Endpoint.NetworkID == entry.NetworkId);
            if (present is null ? !await TryReconnectAsync(entry, cancellation) : present.Endpoint.EndpointID == entry.EndpointId)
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
        try
        {
            return StateFile.Read(_path, SavedConnectionsJson.Default.SavedConnections, Format, file => file.Format)?.Connections ?? [];
        }
        catch (InvalidDataException e)
        {
            Log.Damaged(logger, e.Message, StateFile.SetAside(_path, time.GetUtcNow()));
            return [];
        }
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

/// <summary>The ids are Docker's.</summary>
internal sealed record SavedConnection(string ContainerId, string NetworkId, string EndpointId, EndpointSettings Settings);

internal sealed record SavedConnections(int Format, List<SavedConnection>? Connections);

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull)]
[JsonSerializable(typeof(SavedConnections))]
internal sealed partial class SavedConnectionsJson : JsonSerializerContext;
