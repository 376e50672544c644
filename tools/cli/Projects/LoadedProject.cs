using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Files;
using OverlayNet.Tools.Import;
using OverlayNet.Tools.Import.Compose;
using OverlayNet.Tools.Import.Docker;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Projects;

/// <summary>A Compose project's files, and the cluster that they are for.</summary>
internal sealed record LoadedProject(ComposeOptions Options, ComposeProject Files, SourceApplication Application,
    ComposeExtension Extension,
    Imported Imported, RegistrySnapshot Snapshot, ExistingCluster Cluster)
{
    /// <summary>The project's name in the registry.</summary>
    public string Set => DockerNames.Set(Files.Name);

    /// <exception cref="CommandFailure">The files have errors, or the cluster is not ready for a deployment.</exception>
    public static async Task<LoadedProject> LoadAsync(ApiClient api, ComposeOptions options, HostDocker docker, TextWriter errors,
        CancellationToken cancellation)
    {
        if (options.Files.Contains(TextFile.StandardInput))
            throw new CommandFailure(ExitCodes.BadInput, "--file '-': Compose must read the project again for each host", "give a file");
        var (into, problems) = (new Imported { IsDeployment = true }, new List<Problem>());
        var files = ComposeProject.Load(options, into, problems);
        var import = files is null ? null : new ComposeImport(files, into, problems) { Docker = docker };
        var application = import?.Read();
        Refuse(problems, into, errors);
        if (application is not { Workloads.Count: > 0 })
            throw new CommandFailure(ExitCodes.BadInput, "the project has no service", "check the files, and --profile");
        var snapshot = await api.CallAsync(ClusterApi.Snapshot, cancellation);
        if (snapshot.Nodes.FirstOrDefault(node => !node.Features.Contains(ServiceOptions.PlacementFeature)) is { } older)
            throw new CommandFailure(ExitCodes.Failed, $"node {older.Name} runs an earlier release, or has not finished joining",
                "upgrade it first, or use 'overlaynet import compose'");
        return new(options, files!, application, import!.Extension, into, snapshot, Read(api, snapshot, cancellation));
    }

    /// <summary>The cluster as the importers see it.</summary>
    public static ExistingCluster Read(ApiClient api, RegistrySnapshot snapshot, CancellationToken cancellation) => new(snapshot)
    {
        // The importers are synchronous, and ask only if a service has data.
        Inventory = query => (api.CallAsync(DaemonApi.Status, cancellation).GetAwaiter().GetResult().NodeId ?? "",
            FindAsync(api, query, cancellation).GetAwaiter().GetResult()),
    };

    public static async Task<List<ProjectHost>> FindAsync(ApiClient api, ProjectQuery query, CancellationToken cancellation) =>
        ApiClient.Parse(await api.WithLongTimeout().SendAsync(DaemonApi.ComposeProject, query, cancellation),
            OverlayNetJson.Default.ListProjectHost);

    /// <exception cref="CommandFailure">There are problems.</exception>
    public static void Refuse(IReadOnlyList<Problem> problems, Imported input, TextWriter errors)
    {
        if (problems.Count == 0)
            return;
        ProblemList.Write(errors, [.. problems.Distinct()], input.Input);
        throw new CommandFailure(ExitCodes.BadInput, "nothing was changed", "fix the errors listed above and try again");
    }
}
