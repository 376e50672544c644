using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Import.Compose;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Projects;

/// <summary><c>compose down</c>: removes a project's containers from all hosts, and then its services and networks.</summary>
internal static class ProjectDown
{
    public static async Task RunAsync(ApiClient api, LoadedProject project, bool removeVolumes, SshHost? remote, TextWriter output,
        TextWriter warnings, CancellationToken cancellation)
    {
        // Only a manager can finish this, so it must refuse before the first container goes.
        await api.SendAsync(ClusterApi.Apply, new ApplyRequest { DryRun = true }, cancellation);
        var found = project.Cluster.Find(new ProjectQuery(project.Files.Name, ComposeWorkloads.OwnVolumes(project.Files)));
        var nodes = new ProjectNodes(project.Snapshot, found, project.Extension.Hosts, remote);
        nodes.RequireAnswers(project.Set, warnings);
        var containers = await nodes.ReadContainersAsync(cancellation);
        var withVolumes = found.Hosts.Where(host => host.Volumes.Count > 0).ToList();
        await nodes.CheckAsync(withVolumes.Where(_ => removeVolumes).Select(host => host.Node), cancellation);
        var order = ProjectService.InOrder(project.Application.Workloads).ConvertAll(workload => workload.Key);
        // Clients go before what they depend on. Services that the files do not have go first.
        foreach (var service in containers.GroupBy(container => container.Service).OrderByDescending(same => (uint)order.IndexOf(same.Key)))
        {
            await Task.WhenAll(service.GroupBy(container => container.Node, container => container.Id).Select(async host =>
            {
                await nodes[host.Key].RunAsync(["stop", .. host], cancellation);
                await nodes[host.Key].RunAsync(["rm", removeVolumes ? "--volumes" : "--", .. host], cancellation);
            }));
            output.WriteLine($"{service.Key}: removed {string.Join(", ", service)}");
        }
        foreach (var host in withVolumes)
        {
            if (removeVolumes)
                await nodes[host.Node].RunAsync(["volume", "rm", "--", .. host.Volumes], cancellation);
            output.WriteLine($"{(removeVolumes ? "removed" : "kept")} on {host.Node}: volume {string.Join(", ", host.Volumes)}");
        }
        await ProjectObjects.RemoveAllAsync(api, project.Snapshot, project.Set, warnings, cancellation);
        output.WriteLine($"{project.Files.Name} {(containers.Count == 0 ? "has no containers" : "is removed")}");
    }
}
