using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Import.Docker;

namespace OverlayNet.Tools.Projects;

/// <summary>
/// Keeps a service from arriving on a host without its data. Placement goes by the file. This goes by what the hosts have, so it also
/// covers an image's own volumes, read-only volumes, and folders that no container uses any more.
/// </summary>
internal sealed class DataCheck(ProjectNodes nodes)
{
    /// <param name="hosts">Those that the service is to run on.</param>
    /// <param name="own">Its present containers.</param>
    /// <param name="predecessors">The containers whose data it takes over.</param>
    public async Task<List<Problem>> RunAsync(ProjectService service, IReadOnlyCollection<string> hosts, IReadOnlyList<Container> own,
        IEnumerable<Container> predecessors, CancellationToken cancellation)
    {
        var arrivals = hosts.Except(own.Select(container => container.Node)).ToList();
        var problems = new List<Problem>();
        foreach (var old in own.Where(container => container.HasAnonymousVolume).Concat(predecessors)
            .Where(old => arrivals.Count > 0 && !service.Workload.Spreads && !hosts.Contains(old.Node)))
            Add($"service '{service.Key}' would start without the data of {old}",
                $"{Constrain(old.Node)}; if the data may be lost, run '{nodes[old.Node].Typed} rm --force {old.Name}'");
        // A file that asks for several hosts has agreed that each writes its own copy.
        foreach (var mount in service.Workload.Mounts.Where(mount => mount.Source.Length > 0
            && !(mount.IsWritable && service.Workload.Spreads)))
        {
            foreach (var node in arrivals)
            {
                if (await HasAsync(node, mount, cancellation) == false && await HolderAsync(mount, node, cancellation) is { } holder)
                    Add($"{node} lacks {mount}, which service '{service.Key}' mounts, and {holder} has it",
                        $"copy it to {node}, create it there if the service is to start empty, or {Constrain(holder)}");
            }
        }
        // Only then, so that no file is reported twice.
        foreach (var node in problems.Count == 0 ? hosts : [])
            await CheckRequiredAsync(service, node, Add, cancellation);
        return problems;

        void Add(string what, string remedy) => problems.Add(new Problem(service.Workload.Place, what, remedy));
    }

    private static string Constrain(string node) => $"keep the service on {node} with the constraint 'node.hostname == {node}'";

    /// <summary>What Compose does not create. It creates a writable folder, which is wrong if this host has the real one.</summary>
    private async Task CheckRequiredAsync(ProjectService service, string node, Action<string, string> add, CancellationToken cancellation)
    {
        foreach (var path in service.Config.Paths.Where(path => !path.IsWritable || Path.Exists(path.Path)))
        {
            if (await nodes.HasPathAsync(node, path.Path, cancellation) == false)
                add($"{node} lacks {path.Path}, which service '{service.Key}' mounts", "copy it to the same path there");
        }
        var present = await nodes[node].InspectAsync("volume", [.. service.Config.ExternalVolumes], cancellation);
        foreach (var name in service.Config.ExternalVolumes.Except(present.Select(volume => $"{volume["Name"]}")))
            add($"{node} lacks the external volume {name} of service '{service.Key}'", $"run '{nodes[node].Typed} volume create {name}'");
    }

    private async Task<string?> HolderAsync(Mount mount, string besides, CancellationToken cancellation)
    {
        foreach (var other in nodes.Found.Hosts.Where(host => host.Node != besides && host.DockerId is not null))
        {
            if (await HasAsync(other.Node, mount, cancellation) == true)
                return other.Node;
        }
        return null;
    }

    /// <returns>Null: that node has not answered.</returns>
    private async Task<bool?> HasAsync(string node, Mount mount, CancellationToken cancellation) => mount.IsNamedVolume
        ? nodes.Found.Hosts.Single(host => host.Node == node).Volumes.Contains(mount.Source)
        : await nodes.HasPathAsync(node, mount.Source, cancellation);
}
