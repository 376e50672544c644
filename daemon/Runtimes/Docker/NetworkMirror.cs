using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>
/// Every network of the cluster is a network of this Docker, by the same name; one that is removed from the cluster is removed
/// here. Networks that <c>docker network create</c> made give their name to the cluster's.
/// </summary>
internal sealed partial class NetworkMirror(NodeAgent agent, DockerApi docker, NetworkBindings bindings, string driver, ILogger logger)
{
    /// <summary>Label of Docker's networks that this daemon made.</summary>
    public const string ManagedLabel = "overlaynet.managed";

    /// <summary>Networks of the cluster that this Docker does not have, each with the reason.</summary>
    public IReadOnlyDictionary<string, string> Missing { get; private set; } = new Dictionary<string, string>();

    /// <summary>Compares and mends.</summary>
    /// <exception cref="DockerException">Docker does not answer.</exception>
    public async Task SyncAsync(CancellationToken cancellation)
    {
        var all = await docker.NetworksAsync(cancellation);
        var ours = all.Where(network => network.Driver == driver && network.Scope == "local").ToList();
        foreach (var network in ours)
            Recover(network);
        foreach (var gone in bindings.All.Keys.Except(all.Select(network => network.Id)).Where(bindings.IsSettled).ToList())
            await ForgetAsync(gone, cancellation);
        foreach (var network in ours)
            await FollowAsync(network, cancellation);
        var bound = bindings.All.Values.ToHashSet();
        var missing = new Dictionary<string, string>();
        foreach (var network in agent.Follower.Current.Networks.Values.OrderBy(network => network.Name, StringComparer.Ordinal))
        {
            if (bound.Contains(network.Id) || network.Labels.ContainsKey(SwarmDriver.NetworkLabel))
                continue;
            if (IsUnnamed(network))
                missing[network.Name] = "the Docker host that created the network has not reported the network's name yet";
            else if (network.Subnet4 is null)
                missing[network.Name] = "the network has no IPv4 subnet, which Docker needs";
            else if (all.FirstOrDefault(other => other.Name == network.Name) is { } namesake)
                missing[network.Name] = $"Docker already has a network of this name with driver {namesake.Driver}";
            else if (await TryCreateAsync(network, cancellation) is { } problem)
                missing[network.Name] = problem;
        }
        foreach (var (name, problem) in missing.Where(
            entry => Missing.GetValueOrDefault(entry.Key) != entry.Value
                && !entry.Key.StartsWith(NetworkDriver.ProvisionalPrefix, StringComparison.Ordinal)))
            Log.NotThere(logger, name, problem);
        Missing = missing;
    }

    /// <summary>A binding that was lost with our state directory is told by the network's own options.</summary>
    private void Recover(DockerNetwork network)
    {
        if (bindings.Find(network.Id) is not null)
            return;
        var snapshot = agent.Follower.Current;
        var named = network.Options?.GetValueOrDefault(IpamDriver.NetworkOption)
            ?? network.IPAM?.Options?.GetValueOrDefault(IpamDriver.NetworkOption);
        var found = snapshot.Networks.Values.FirstOrDefault(
            other => other.Labels.GetValueOrDefault(NetworkDriver.CreatedByLabel) == network.Id)
            ?? (named is { Length: > 0 } ? snapshot.Find(Kinds.Network, named).Value : null);
        if (found is not null)
            bindings.Bind(network.Id, found.Id);
    }

    /// <summary>Docker has removed a network. If Docker created the overlay network, that is removed too, unless it is in use.</summary>
    public async Task ForgetAsync(string dockerId, CancellationToken cancellation)
    {
        var id = bindings.Find(dockerId);
        bindings.Unbind(dockerId);
        if (id is null || !agent.Follower.Current.Networks.TryGetValue(id, out var network)
            || network.Labels.GetValueOrDefault(NetworkDriver.CreatedByLabel) != dockerId)
            return;
        try
        {
            await agent.Registry.DeleteNetworkAsync(id, cancellation);
        }
        catch (RegistryException e)
        {
            Log.Stays(logger, network.Name, e.Message);
            agent.Events.Append("docker", "network-stays", network.Name, e.Message);
        }
    }

    private async Task FollowAsync(DockerNetwork network, CancellationToken cancellation)
    {
        if (bindings.Find(network.Id) is not { } id)
            return;
        if (!agent.Follower.Current.Networks.TryGetValue(id, out var known))
        {
            try
            {
                await docker.RemoveNetworkAsync(network.Id, cancellation);
                bindings.Unbind(network.Id);
                Log.Removed(logger, network.Name);
            }
            catch (DockerException e) when (e.Status is not null)
            {
                Log.NotRemoved(logger, network.Name, e.Message);
            }
            return;
        }
        if (known.Labels.GetValueOrDefault(NetworkDriver.CreatedByLabel) == network.Id && IsUnnamed(known))
            await TakeNameAsync(known, network.Name, cancellation);
    }

    private async Task TakeNameAsync(Network network, string name, CancellationToken cancellation)
    {
        if (ContainerNames.Label(name) is not { } label)
            return;
        try
        {
            var (_, revision) = await agent.Registry.UpdateNetworkAsync(network.Id, new NetworkUpdateRequest { Name = label },
                cancellation);
            await agent.Follower.WaitForAsync(revision, cancellation);
            Log.Named(logger, network.Name, label);
        }
        catch (RegistryException e)
        {
            Log.NotNamed(logger, network.Name, label, e.Message);
            agent.Events.Append("docker", "network-unnamed", network.Name,
                $"could not rename the network to its Docker name '{label}': {e.Message}");
        }
    }

    private async Task<string?> TryCreateAsync(Network network, CancellationToken cancellation)
    {
        List<DockerIpamConfig> pools = [new() { Subnet = network.Subnet4.ToString(), Gateway = network.Gateway4?.ToString() }];
        if (network.Subnet6 is { } subnet6)
            pools.Add(new DockerIpamConfig { Subnet = subnet6.ToString(), Gateway = network.Gateway6?.ToString() });
        try
        {
            await docker.CreateNetworkAsync(new DockerNetworkCreate
            {
                Name = network.Name,
                CheckDuplicate = true,
                Driver = driver,
                Internal = network.Internal,
                Attachable = true,
                EnableIPv6 = network.Subnet6 is not null,
                IPAM = new DockerIpam { Driver = driver, Options = new() { [IpamDriver.NetworkOption] = network.Id }, Config = pools },
                Options = new() { [IpamDriver.NetworkOption] = network.Id },
                Labels = new() { [ManagedLabel] = "true" },
            }, cancellation);
            Log.Created(logger, network.Name);
            return null;
        }
        catch (DockerException e) when (e.Status is not null)
        {
            return e.Message;
        }
    }

    private static bool IsUnnamed(Network network) =>
        network.Labels.GetValueOrDefault(NetworkDriver.CreatedByLabel) is { } dockerId
            && network.Name == NetworkDriver.ProvisionalName(dockerId);

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Information, "docker: network {Network}: created in Docker")]
        public static partial void Created(ILogger logger, string network);

        [LoggerMessage(2, LogLevel.Information, "docker: network {Network}: removed from Docker, since it is no longer in the cluster")]
        public static partial void Removed(ILogger logger, string network);

        [LoggerMessage(3, LogLevel.Warning,
            "docker: network {Network} is no longer in the cluster, but could not be removed from Docker: {Reason}")]
        public static partial void NotRemoved(ILogger logger, string network, string reason);

        [LoggerMessage(4, LogLevel.Warning, "docker: network {Network} could not be created in Docker: {Reason}")]
        public static partial void NotThere(ILogger logger, string network, string reason);

        [LoggerMessage(5, LogLevel.Information, "docker: network {Network}: renamed to its Docker name {Name}")]
        public static partial void Named(ILogger logger, string network, string name);

        [LoggerMessage(6, LogLevel.Warning, "docker: network {Network}: could not be renamed to its Docker name {Name}: {Reason}")]
        public static partial void NotNamed(ILogger logger, string network, string name, string reason);

        [LoggerMessage(7, LogLevel.Warning, "docker: network {Network} was removed from Docker, but not from the cluster: {Reason}")]
        public static partial void Stays(ILogger logger, string network, string reason);
    }
}
