using System.Text.Json.Nodes;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Files;
using OverlayNet.Tools.Import.Compose;
using OverlayNet.Tools.Import.Docker;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Projects;

/// <summary>Runs Docker Compose on a project's own files, with temporary override files on top.</summary>
internal sealed class ComposeCli : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("overlaynet-compose-").FullName;
    private readonly List<string> _arguments;

    public ComposeCli(ComposeProject project, ComposeOptions options, Conversion conversion)
    {
        _arguments =
        [
            "compose", "--project-name", project.Name, "--project-directory", project.ProjectDirectory,
            .. options.EnvFiles.SelectMany(file => new[] { "--env-file", file }),
            .. project.Profiles.SelectMany(profile => new[] { "--profile", profile }),
            .. project.Files.SelectMany(file => new[] { "--file", Path.GetFullPath(file) }),
        ];
        AddOverride("networks.yaml", OverrideFile.Text(conversion));
    }

    /// <summary>Reads the services, and gives the containers that are created from now on their hash.</summary>
    /// <exception cref="CommandFailure">Compose refuses the project.</exception>
    public async Task<Dictionary<string, ServiceConfig>> ReadAsync(IEnumerable<string> keys, TextWriter warnings,
        CancellationToken cancellation)
    {
        var result = await DockerCli.Local.TryRunAsync([.. _arguments, "config", "--format", "json"], cancellation);
        if (result.ExitCode != 0)
            throw new CommandFailure(ExitCodes.BadInput, $"Docker Compose cannot read the project: {DockerCli.Reason(result)}",
                "check the files with 'docker compose config'; Compose 2.24.4 or later is needed");
        var project = JsonNode.Parse(result.Output)!;
        var services = keys.ToDictionary(key => key, key => ServiceConfig.Of(project, key));
        // Such as that a variable is not set.
        warnings.Write(result.Error);
        foreach (var service in services.Values.Where(service => service.Unsupported.Count > 0))
            warnings.WriteLine($"warning: service '{service.Key}' is updated and rolled back one container at a time, without " +
                string.Join(", ", service.Unsupported));
        // With its dependencies, Compose would create their volumes on every host, even with --no-deps.
        AddOverride("containers.yaml", "services:\n" + string.Concat(services.Values.Select(service =>
            $"  {YamlText.Quoted(service.Key)}: {{depends_on: !reset [], links: !reset [], " +
            $"labels: {{{ComposeLabels.Deployed}: {YamlText.Quoted(service.Hash)}}}}}\n")));
        return services;
    }

    /// <summary>Gives one service this many containers on a host, and touches no other service.</summary>
    public Task UpAsync(DockerCli host, string service, int count, string[] flags, CancellationToken cancellation) => host.RunAsync(
        [.. _arguments, "up", .. flags, "--no-deps", "--no-build", "--pull", "never", "--scale", $"{service}={Text.Number(count)}", "--",
            service],
        cancellation);

    /// <exception cref="CommandFailure">The build failed.</exception>
    public async Task BuildAsync(IEnumerable<string> services, CancellationToken cancellation)
    {
        if (!await DockerCli.Local.ShowAsync([.. _arguments, "build", "--", .. services], cancellation))
            throw new CommandFailure(ExitCodes.Failed, "nothing was changed: the build failed", "see Compose's output above");
    }

    public Task<ToolResult> TryPullAsync(DockerCli host, string service, CancellationToken cancellation) =>
        host.TryRunAsync([.. _arguments, "pull", "--quiet", "--", service], cancellation);

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    private void AddOverride(string name, string text)
    {
        var path = Path.Combine(_directory, name);
        FileOps.Write(path, text, FileOps.Private);
        _arguments.AddRange(["--file", path]);
    }
}
