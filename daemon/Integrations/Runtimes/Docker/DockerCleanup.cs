using OverlayNet.Contracts;
using OverlayNet.Daemon.Configuration;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>
/// Removes our networks from Docker when the node leaves its cluster or the package is removed. Docker keeps a network whose driver is
/// gone, and then waits 15 s for the driver at each step that involves the network, including its own start.
/// </summary>
internal static class DockerCleanup
{
    /// <summary>
    /// Disconnects running containers. Stopped ones keep their entry, so that <see cref="NetworkMirror"/> reconnects them if the network
    /// returns. The plugin socket must be served, and no <see cref="DockerRuntime"/> may run.
    /// </summary>
    /// <param name="earlier">What the caller has to report already.</param>
    /// <returns>What is left for the operator to do, including <paramref name="earlier"/>; null: nothing.</returns>
    public static async Task<ErrorBody?> RunAsync(DaemonOptions options, TimeProvider time, ErrorBody? earlier = null)
    {
        if (options.DockerPluginSocket is not { } plugin)
            return earlier;
        new SandboxPins(plugin).Keep([]);
        var bindings = new NetworkBindings(options.State, time);
        using var docker = new DockerApi(options.DockerSocket);
        if (!docker.Exists && bindings.All.Count == 0)
            return earlier;
        var problems = new List<string>();
        try
        {
            await RemoveAllAsync(docker, bindings, Path.GetFileNameWithoutExtension(plugin), problems);
        }
        catch (DockerException e)
        {
            problems.Add(e.Message);
        }
        if (problems.Count == 0)
            return earlier;
        var message = $"Docker may still have overlay networks: {string.Join("; ", problems)}";
        const string remedy = "find them with 'docker network ls', and remove them with 'docker network rm NAME'";
        return earlier is null
            ? new ErrorBody { Code = "docker-networks-remain", Message = message, Remedy = remedy }
            : earlier with { Message = $"{earlier.Message}. {message}", Remedy = $"{earlier.Remedy}. For Docker's networks, {remedy}" };
    }

    private static async Task RemoveAllAsync(DockerApi docker, NetworkBindings bindings, string driver, List<string> problems)
    {
        var connections = new ContainerConnections(docker);
        var (networks, containers) = (await docker.NetworksAsync(default), await connections.ListAsync(default));
        foreach (var network in networks)
        {
            if (network.Scope != "local")
            {
                // Removing it here would remove it from every node of the swarm.
                if (bindings.Find(network.Id) is not null)
                    problems.Add($"{network.Name} belongs to the swarm, and uses the plugin {network.Driver}");
                continue;
            }
            if (network.Driver != driver && network.IPAM?.Driver != driver)
                continue;
            // First: a daemon that finds a bound network missing takes that for 'docker network rm', and removes it from the cluster.
            bindings.Unbind(network.Id);
            try
            {
                foreach (var entry in containers.Where(entry => entry.IsRunning && entry.Endpoint.NetworkID == network.Id))
                    await connections.DisconnectAsync(entry.ContainerId, network.Id, default);
                await docker.RemoveNetworkAsync(network.Id, default);
            }
            catch (DockerException e) when (e.Status is not null)
            {
                problems.Add($"{network.Name}: {e.Message}");
            }
        }
    }
}
