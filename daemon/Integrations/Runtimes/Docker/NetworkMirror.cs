using OverlayNet.Contracts;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>
/// Every network of the cluster is a network of this Docker, by the same name; one that is removed from the cluster is removed
/// here. Networks that <c>docker network create</c> made give their name to the cluster's. A network that Docker removes is created
/// again under a new id, and the stopped containers that refer to the old id are connected to the new one.
/// </summary>
internal sealed partial class NetworkMirror(
    IRuntimeNode agent, DockerApi docker, ContainerConnections connections, NetworkBindings bindings, NetworkUsers users,
    SwarmLeaveRecovery swarm, string driver, ILogger logger) : IDisposable
{
    /// <summary>Label of Docker's networks that this daemon made.</summary>
    public const string ManagedLabel = "overlaynet.managed";

    // Well below the 30 s that Docker waits for a driver.
    private static readonly TimeSpan DriverTimeout = TimeSpan.FromSeconds(10);
    private readonly SemaphoreSlim _syncing = new(1, 1);

    // As of the last sync; false also if the cluster has no network of a swarm.
    private volatile bool _isOutsideSwarm;

    // The Docker network that the sync itself is removing.
    private volatile string? _removing;

    /// <summary>Networks of the cluster that this Docker does not have, each with the reason.</summary>
    public IReadOnlyDictionary<string, string> Missing { get; private set; } = new Dictionary<string, string>();

    /// <summary>Networks of the Swarm plugin that will not work as they are.</summary>
    public IReadOnlyList<(string Network, string Problem)> SwarmProblems { get; private set; } = [];

    /// <summary>Whether an event about a container calls for a sync.</summary>
    public bool IsAffectedBy(DockerEvent entry) => swarm.IsActive && entry.Action is "start" or "connect" or "disconnect";

    /// <summary>Compares Docker's networks with the cluster's and repairs the differences.</summary>
    /// <exception cref="DockerException">Docker does not answer.</exception>
    public async Task SyncAsync(CancellationToken cancellation)
    {
        await _syncing.WaitAsync(cancellation);
        try
        {
            var (all, containers) = (await docker.NetworksAsync(cancellation), await connections.ListAsync(cancellation));
            var ours = all.FindAll(IsOurs);
            _isOutsideSwarm = agent.Cluster.Current.Networks.Values.Any(network => network.Labels.ContainsKey(RuntimeLabels.SwarmNetwork))
                && !await connections.IsInSwarmAsync(cancellation);
            foreach (var network in ours)
                Recover(network);
            await swarm.SyncAsync(
                [.. from network in all let id = bindings.Find(network.Id) where id is not null select new LinkedNetwork(network, id)],
                containers, agent.Cluster.Current.Networks.ContainsKey, cancellation);
            foreach (var network in ours)
            {
                if (await FollowAsync(network, containers, cancellation))
                    all.Remove(network);
            }
            var removed = bindings.All.Keys.Except(all.Select(network => network.Id)).Where(bindings.IsSettled).ToHashSet();
            foreach (var id in removed.Except(containers.Select(entry => entry.Endpoint.NetworkID)))
                await ForgetAsync(id, cancellation);
            await CreateMissingAsync(all, removed, containers, cancellation);
            await ReconnectStoppedAsync(all, containers, cancellation);
            SwarmProblems = [.. from network in all let text = SwarmProblem(network) where text is not null select (network.Name, text)];
        }
        finally
        {
            _syncing.Release();
        }
    }

    /// <summary>
    /// Docker is removing a network, which a driver cannot refuse. Docker no longer lists the network and holds no lock but the network's
    /// own, so the replacement is made before the answer: a <c>docker start</c> right after a prune finds it.
    /// </summary>
    public async Task OnRemovingAsync(string dockerId)
    {
        bindings.Settle(dockerId);
        if (_removing == dockerId)
            return;
        using var timeout = new CancellationTokenSource(DriverTimeout);
        try
        {
            await (docker.Exists && agent.Cluster.Synced && Linked(dockerId) is { } network && !IsOfSwarm(network)
                ? SyncAsync(timeout.Token)
                : ForgetAsync(dockerId, timeout.Token));
        }
        catch (Exception e) when (e is DockerException or OperationCanceledException)
        {
            Log.Deferred(logger, e.Message);
        }
    }

    /// <summary>
    /// Names the networks that Docker has just created, before a container gets an address. A network with containers cannot be renamed,
    /// and Compose starts them right after creating it.
    /// </summary>
    public async Task NameNewNetworksAsync()
    {
        if (!docker.Exists || !bindings.All.Keys.Any(id =>
            !bindings.IsSettled(id) && Linked(id) is { } one && NetworkLabels.IsUnnamed(one)))
            return;
        using var timeout = new CancellationTokenSource(DriverTimeout);
        try
        {
            foreach (var network in await docker.NetworksAsync(timeout.Token))
                await CompleteAsync(network, timeout.Token);
        }
        catch (Exception e) when (e is DockerException or OperationCanceledException)
        {
            Log.Deferred(logger, e.Message);
        }
    }

    public void Dispose() => _syncing.Dispose();

    /// <summary>Swarm adds its networks to Docker itself, and takes them away when the host leaves.</summary>
    private bool IsOfSwarm(Network network) => !_isOutsideSwarm && network.Labels.ContainsKey(RuntimeLabels.SwarmNetwork);

    private string? SwarmProblem(DockerNetwork docker) => Linked(docker.Id) is not { } network || !IsOfSwarm(network) ? null
        : IsOurs(docker) ? "containers from before this host joined the swarm keep a local network of this name, which hides the " +
            "swarm's; remove them, or disconnect them from it"
        : SwarmDriver.RangeProblem(docker, network);

    private bool IsOurs(DockerNetwork network) => network.Driver == driver && network.Scope == "local";

    private Network? Linked(string dockerId) =>
        bindings.Find(dockerId) is { } id ? agent.Cluster.Current.Networks.GetValueOrDefault(id) : null;

    /// <summary>A binding that was lost with our state directory is told by the network's own options.</summary>
    private void Recover(DockerNetwork network)
    {
        if (bindings.Find(network.Id) is not null)
            return;
        var snapshot = agent.Cluster.Current;
        var named = network.Options?.GetValueOrDefault(IpamDriver.NetworkOption)
            ?? network.IPAM?.Options?.GetValueOrDefault(IpamDriver.NetworkOption);
        var found = snapshot.Networks.Values.FirstOrDefault(
            other => other.Labels.GetValueOrDefault(NetworkLabels.CreatedBy) == network.Id)
            ?? (named is { Length: > 0 } ? snapshot.Find(Kinds.Network, named).Value : null);
        if (found is not null)
            bindings.Bind(network.Id, found.Id);
    }

    /// <summary>Docker has removed a network. If this Docker created the overlay network, that goes too, unless it is in use.</summary>
    private async Task ForgetAsync(string dockerId, CancellationToken cancellation)
    {
        if (Linked(dockerId) is { } network && NetworkLabels.IsOwnedBy(network, dockerId, agent.Cluster.NodeId)
            && bindings.All.Values.Count(id => id == network.Id) == 1
            && (await users.InUseAsync(network, cancellation) ?? await TryDeleteAsync(network, cancellation)) is { } reason)
        {
            Log.Stays(logger, network.Name, reason);
            agent.Events.Append("docker", "network-stays", network.Name, reason);
        }
        bindings.Unbind(dockerId);
    }

    private async Task<string?> TryDeleteAsync(Network network, CancellationToken cancellation)
    {
        try
        {
            // Without the wait, the rest of this sync would create the network in Docker again.
            await agent.Cluster.WaitForAsync(await agent.Registry.DeleteNetworkAsync(network.Id, cancellation), cancellation);
            return null;
        }
        catch (RegistryException e)
        {
            return e.Message;
        }
    }

    /// <returns>True: the Docker network was removed.</returns>
    private async Task<bool> FollowAsync(DockerNetwork network, List<ContainerConnection> containers, CancellationToken cancellation)
    {
        if (bindings.Find(network.Id) is null)
            return false;
        if (Linked(network.Id) is not { } known)
            return await RemoveAsync(network, "it is no longer in the cluster", cancellation);
        await CompleteAsync(network, cancellation);
        if (IsOfSwarm(known))
        {
            // Docker 25 and newer use this one for the swarm's tasks while it exists. But a stopped container would not find the swarm's.
            return network.Labels?.ContainsKey(ManagedLabel) == true
                && !containers.Exists(entry => entry.Endpoint.NetworkID == network.Id)
                && await RemoveAsync(network, "the swarm provides it", cancellation);
        }
        // Docker cannot change a network, so an outdated one is replaced when no running container uses it.
        var isOutdated = network.Labels?.ContainsKey(ManagedLabel) == true
            && !NetworkLabels.IsOwnedBy(known, network.Id, agent.Cluster.NodeId)
            && ((network.Attachable && swarm.IsAtRisk) || network.EnableIPv6 != HostIPv6.Usable(known).Subnet6.HasValue
                || NetworkLabels.OfCompose(known.Labels).Except(network.Labels).Any());
        return isOutdated && !containers.Exists(entry => entry.IsRunning && entry.Endpoint.NetworkID == network.Id)
            && await RemoveAsync(network, "it has to be created again with other settings", cancellation);
    }

    private async Task<bool> RemoveAsync(DockerNetwork network, string cause, CancellationToken cancellation)
    {
        _removing = network.Id;
        try
        {
            await docker.RemoveNetworkAsync(network.Id, cancellation);
            Log.Removed(logger, network.Name, cause);
            return true;
        }
        catch (DockerException e) when (e.Status is not null)
        {
            Log.NotRemoved(logger, network.Name, cause, e.Message);
            return false;
        }
        finally
        {
            _removing = null;
        }
    }

    private async Task CompleteAsync(DockerNetwork creator, CancellationToken cancellation)
    {
        if (Linked(creator.Id) is not { } network || NetworkLabels.Completion(network, creator) is not { } request)
            return;
        var name = request.Name ?? network.Name;
        try
        {
            var (_, revision) = await agent.Registry.UpdateNetworkAsync(network.Id, request, cancellation);
            await agent.Cluster.WaitForAsync(revision, cancellation);
            if (name != network.Name)
                Log.Named(logger, network.Name, name);
        }
        catch (RegistryException e)
        {
            Log.NotNamed(logger, network.Name, name, e.Message);
            agent.Events.Append("docker", "network-unnamed", network.Name,
                $"could not rename the network to its Docker name '{name}': {e.Message}");
        }
    }

    /// <param name="all">Docker's networks; the new ones are added.</param>
    /// <param name="removed">Ids of the Docker networks that are gone.</param>
    private async Task CreateMissingAsync(List<DockerNetwork> all, HashSet<string> removed, List<ContainerConnection> containers,
        CancellationToken cancellation)
    {
        var present = bindings.All.Where(binding => !removed.Contains(binding.Key)).Select(binding => binding.Value).ToHashSet();
        // A stopped container needs the name that it knows, which differs from ours if the user linked the network.
        var needed = containers.Where(entry => removed.Contains(entry.Endpoint.NetworkID))
            .ToLookup(entry => bindings.Find(entry.Endpoint.NetworkID), entry => entry.NetworkName);
        var missing = new Dictionary<string, string>();
        var before = bindings.All.Count;
        foreach (var network in agent.Cluster.Current.Networks.Values.Where(network => !IsOfSwarm(network))
            .OrderBy(network => network.Name, StringComparer.Ordinal))
        {
            var names = needed[network.Id].Distinct().Where(name => !all.Exists(other => other.Name == name && IsOurs(other))).ToList();
            if (names.Count == 0 && !present.Contains(network.Id))
                names.Add(NetworkLabels.NameInDocker(network));
            foreach (var name in names)
            {
                if ((Obstacle(network, name, all) ?? await TryCreateAsync(network, name, cancellation)) is { } problem)
                    missing[network.Name] = problem;
            }
        }
        foreach (var (name, problem) in missing.Where(entry => Missing.GetValueOrDefault(entry.Key) != entry.Value
            && !entry.Key.StartsWith(NetworkLabels.ProvisionalPrefix, StringComparison.Ordinal)))
            Log.NotThere(logger, name, problem);
        Missing = missing;
        if (bindings.All.Count != before)
            all.AddRange((await docker.NetworksAsync(cancellation)).ExceptBy([.. all.Select(known => known.Id)], network => network.Id));
    }

    private static string? Obstacle(Network network, string name, List<DockerNetwork> all) =>
        NetworkLabels.IsUnnamed(network) && name == network.Name
            ? "the Docker host that created the network has not reported the network's name yet"
        : network.Subnet4 is null ? "the network has no IPv4 subnet, which OverlayNet's Docker driver needs"
        : all.Find(other => other.Name == name) is { } namesake ? $"Docker already has a network of this name with driver {namesake.Driver}"
        : null;

    private async Task<string?> TryCreateAsync(Network network, string name, CancellationToken cancellation)
    {
        network = HostIPv6.Usable(network);
        List<DockerIpamConfig> pools = [new() { Subnet = network.Subnet4.ToString(), Gateway = network.Gateway4?.ToString() }];
        if (network.Subnet6 is { } subnet6)
            pools.Add(new DockerIpamConfig { Subnet = subnet6.ToString(), Gateway = network.Gateway6?.ToString() });
        try
        {
            // Not attachable: that means nothing outside Swarm, except that 'docker swarm leave' disconnects all containers.
            await docker.CreateNetworkAsync(new DockerNetworkCreate
            {
                Name = name,
                CheckDuplicate = true,
                Driver = driver,
                Internal = network.Internal,
                EnableIPv6 = network.Subnet6 is not null,
                IPAM = new DockerIpam { Driver = driver, Options = new() { [IpamDriver.NetworkOption] = network.Id }, Config = pools },
                Options = new() { [IpamDriver.NetworkOption] = network.Id },
                Labels = new(NetworkLabels.OfCompose(network.Labels)) { [ManagedLabel] = "true" },
            }, cancellation);
            Log.Created(logger, name);
            return null;
        }
        catch (DockerException e) when (e.Status is not null)
        {
            return e.Message;
        }
    }

    /// <summary>Docker looks up a stopped container's network by its old id, even if a network of the same name exists.</summary>
    private async Task ReconnectStoppedAsync(List<DockerNetwork> all, List<ContainerConnection> containers, CancellationToken cancellation)
    {
        var existing = all.Select(network => network.Id).Append("").ToHashSet();
        foreach (var entry in containers.Where(entry => !entry.IsRunning && !existing.Contains(entry.Endpoint.NetworkID)))
        {
            if (all.Find(network => network.Name == entry.NetworkName && IsOurs(network)) is not { } successor)
                continue;
            try
            {
                if (await connections.SettingsAsync(entry, cancellation) is { } settings)
                    await connections.ConnectAsync(entry.ContainerId, successor.Id, settings, cancellation);
            }
            catch (DockerException e) when (e.Status is not null)
            {
                Log.NotReconnected(logger, entry.ContainerId, entry.NetworkName, e.Message);
            }
        }
    }

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Information, "docker: network {Network}: created in Docker")]
        public static partial void Created(ILogger logger, string network);

        [LoggerMessage(2, LogLevel.Information, "docker: network {Network}: removed from Docker, since {Cause}")]
        public static partial void Removed(ILogger logger, string network, string cause);

        [LoggerMessage(3, LogLevel.Warning, "docker: network {Network}: {Cause}, but it could not be removed from Docker: {Reason}")]
        public static partial void NotRemoved(ILogger logger, string network, string cause, string reason);

        [LoggerMessage(4, LogLevel.Warning, "docker: network {Network} could not be created in Docker: {Reason}")]
        public static partial void NotThere(ILogger logger, string network, string reason);

        [LoggerMessage(5, LogLevel.Information, "docker: network {Network}: renamed to its Docker name {Name}")]
        public static partial void Named(ILogger logger, string network, string name);

        [LoggerMessage(6, LogLevel.Warning, "docker: network {Network}: could not be renamed to its Docker name {Name}: {Reason}")]
        public static partial void NotNamed(ILogger logger, string network, string name, string reason);

        [LoggerMessage(7, LogLevel.Warning, "docker: network {Network} was removed from Docker, but not from the cluster: {Reason}")]
        public static partial void Stays(ILogger logger, string network, string reason);

        [LoggerMessage(8, LogLevel.Warning, "docker: could not sync networks during a driver request, will retry: {Reason}")]
        public static partial void Deferred(ILogger logger, string reason);

        [LoggerMessage(9, LogLevel.Warning,
            "docker: stopped container {Container} could not be connected to the recreated network {Network}, will retry: {Reason}")]
        public static partial void NotReconnected(ILogger logger, string container, string network, string reason);
    }
}
