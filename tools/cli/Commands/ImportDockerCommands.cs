using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Contracts.Routes;
using OverlayNet.Kernel;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Import;
using OverlayNet.Tools.Import.Compose;
using OverlayNet.Tools.Import.Docker;
using OverlayNet.Tools.Import.Swarm;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;
using OverlayNet.Tools.Projects;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet import compose</c> and <c>overlaynet import swarm</c>.</summary>
internal static class ImportDockerCommands
{
    private const string DockerSocket = "/var/run/docker.sock";

    public static CliCommand Compose(Shell shell)
    {
        var files = new Argument<string[]>("FILE")
        {
            Description = "Compose files; later files override earlier ones. Default: the files that Compose reads in the current " +
                "directory.",
            Arity = ArgumentArity.ZeroOrMore
        };
        var flags = new ComposeFlags();
        var (overrideFile, socket) = (OverrideOption(), SocketOption());
        var command = new CliCommand("compose",
            "Convert the networks and services of a Docker Compose project, with their ports, aliases and labels.",
            "import compose > cluster.yaml",
            "import compose compose.yaml --override compose.override.yaml > cluster.yaml",
            "import compose -p shop --profile prod compose.yaml compose.prod.yaml > cluster.yaml") { files };
        foreach (var option in flags.All.Concat([overrideFile, socket]))
            command.Options.Add(option);
        command.SetAction(async (parsed, cancellation) =>
        {
            var options = flags.Read(parsed, parsed.GetValue(files) ?? []);
            using var api = shell.Connect(parsed);
            var (path, cluster) = (parsed.GetValue(overrideFile), await ReadClusterAsync(api, cancellation));
            var docker = HostDocker.Read(
                await ListNetworksAsync(parsed.GetValue(socket)!, isRequired: parsed.GetResult(socket)?.Implicit == false, cancellation));
            return Write(parsed, path, cluster, (into, problems) =>
            {
                if (ComposeProject.Load(options, into, problems) is not { } project)
                    return null;
                if (path is not null)
                    project.CheckOverride(path, into, problems);
                return new ComposeImport(project, into, problems) { Docker = docker }.Read();
            });
        });
        return command;
    }

    public static CliCommand Swarm(Shell shell)
    {
        var files = new Argument<string[]>("FILE")
        {
            Description = "Files with the output of 'docker network inspect' and 'docker service inspect'. Default: query Docker on this " +
                "host, which must be a Swarm manager.",
            Arity = ArgumentArity.ZeroOrMore
        };
        var socket = SocketOption();
        var stackFiles = Inputs.Texts("--compose-file", "File that the stack was deployed from. --override needs it for networks that " +
            "are external or have a 'name:'. Default: none.", "FILE");
        var stack = Inputs.Text("--stack", "Import only this stack. Default: all networks and services.", "NAME");
        var overrideFile = OverrideOption();
        var command = new CliCommand("swarm", "Convert Docker Swarm overlay networks and services.", "import swarm > cluster.yaml",
            "import swarm --stack shop --compose-file stack.yaml --override compose.override.yaml > cluster.yaml",
            "import swarm networks.json services.json > cluster.yaml") { socket, stack, stackFiles, overrideFile, files };
        command.SetAction(async (parsed, cancellation) =>
        {
            var deployedFrom = parsed.GetValue(stackFiles) ?? [];
            if (deployedFrom.Length > 0 && parsed.GetValue(overrideFile) is null)
                throw new CommandFailure(ExitCodes.BadInput, $"--compose-file '{deployedFrom[0]}' is used only for the override file",
                    "add --override FILE, or leave it out");
            var given = parsed.GetValue(files) ?? [];
            var answers = given.Length > 0 ? [] : await AskAsync(parsed.GetValue(socket)!, cancellation);
            using var api = shell.Connect(parsed);
            var (path, cluster) = (parsed.GetValue(overrideFile), await ReadClusterAsync(api, cancellation));
            return Write(parsed, path, cluster, (into, problems) =>
            {
                var project = deployedFrom.Length == 0
                    ? null
                    : ComposeProject.Load(new(deployedFrom, ComposeFlags.Variables()) { Name = "stack" }, into, problems);
                var import = new SwarmImport(into, problems)
                {
                    NetworkKeys = project is null ? null : new ComposeImport(project, into, problems).NetworkKeys(),
                };
                foreach (var (file, text) in answers.Concat(given.Select(file => (file, into.Input.Read(file)))))
                    JsonTree.Read(file, text, problems).ForEach(import.Read);
                return problems.Count > 0 ? null : import.Finish(parsed.GetValue(stack), cluster.IsKnown, forOverride: path is not null);
            });
        });
        return command;
    }

    /// <returns>The networks of this host's Docker, as its API lists them; null: it does not answer.</returns>
    public static Task<string?> LocalNetworksAsync(CancellationToken cancellation) =>
        ListNetworksAsync(DefaultSocket(), isRequired: false, cancellation);

    /// <summary>Earlier releases ignored DOCKER_HOST, so a remote host in it is no error.</summary>
    private static string DefaultSocket() =>
        Environment.GetEnvironmentVariable("DOCKER_HOST")?.Split("://", 2) is ["unix", var path] ? path : DockerSocket;

    private static Option<string> SocketOption() => new("--docker")
    {
        Description = $"Path of the Docker API socket. Default: a unix:// DOCKER_HOST, or {DockerSocket}.",
        HelpName = "PATH",
        DefaultValueFactory = _ => DefaultSocket(),
    };

    private static Option<string?> OverrideOption() => Inputs.Text("--override",
        "Also write a Compose override file that puts the containers into the imported networks and services. Default: none.", "FILE");

    private static int Write(ParseResult parsed, string? overridePath, ExistingCluster cluster,
        Func<Imported, List<Problem>, SourceApplication?> read)
    {
        Conversion? conversion = null;
        return ImportCommand.Write(parsed, (into, problems) =>
        {
            if (overridePath is not null)
                OverrideFile.CheckReplaceable(overridePath, into.Input);
            if (read(into, problems) is not { } application || problems.Count > 0)
                return;
            conversion = Conversion.Run(application, cluster, into, problems);
            if (overridePath is null)
                return;
            OverrideFile.CheckProject(overridePath, application.Project, into.Input);
            if (OverrideFile.FixedNetworks(conversion).FirstOrDefault() is { } network)
                into.Note(network.Place, $"the override file puts the containers on network '{conversion.Networks[network.Name].Name}' " +
                    "under any project name", "for another project from the same files, repeat the import with another --override file");
        }, overridePath is null ? null : () => OverrideFile.Write(overridePath, conversion!));
    }

    /// <summary>An import also works where no daemon runs, and for users who may not open its socket.</summary>
    private static async Task<ExistingCluster> ReadClusterAsync(ApiClient api, CancellationToken cancellation)
    {
        try
        {
            return LoadedProject.Read(api, await api.CallAsync(ClusterApi.Snapshot, cancellation), cancellation);
        }
        catch (Exception e) when (e is DaemonUnreachable or CommandFailure)
        {
            return new ExistingCluster(null) { Failure = e.Message };
        }
    }

    /// <returns>Null: Docker does not answer, as on a machine that only has the project's files.</returns>
    private static async Task<string?> ListNetworksAsync(string socket, bool isRequired, CancellationToken cancellation)
    {
        using var docker = Client(socket, TimeSpan.FromSeconds(5));
        try
        {
            return await docker.GetStringAsync("/networks", cancellation);
        }
        catch (Exception e) when (e is HttpRequestException or OperationCanceledException && !cancellation.IsCancellationRequested)
        {
            return isRequired
                ? throw new CommandFailure(ExitCodes.Failed, $"Docker does not answer on {socket}: {(e.InnerException ?? e).Reason()}",
                    "start Docker, or leave out --docker")
                : null;
        }
    }

    private static HttpClient Client(string socket, TimeSpan timeout) =>
        new(UnixHttp.Handler(socket)) { BaseAddress = new Uri("http://docker"), Timeout = timeout };

    private static async Task<List<(string, string)>> AskAsync(string socket, CancellationToken cancellation)
    {
        using var docker = Client(socket, TimeSpan.FromSeconds(30));
        var answers = new List<(string, string)>();
        foreach (var path in new[] { "/networks", "/services" })
        {
            try
            {
                using var answer = await docker.GetAsync(path, cancellation);
                var text = await answer.Content.ReadAsStringAsync(cancellation);
                if (!answer.IsSuccessStatusCode)
                    throw new CommandFailure(ExitCodes.Failed, $"the Docker API request {path} failed: {text.Trim()}",
                        "run this command on a Swarm manager, or give files with the output of 'docker network inspect' and 'docker " +
                            "service inspect'");
                answers.Add((path, text));
            }
            catch (HttpRequestException e)
            {
                throw new CommandFailure(ExitCodes.Failed, $"Docker does not answer on {socket}: {(e.InnerException ?? e).Reason()}",
                    "run this command as root on a Swarm manager, or give files with the output of 'docker network inspect' and 'docker " +
                        "service inspect'");
            }
        }
        return answers;
    }
}
