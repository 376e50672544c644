using System.Collections;
using System.CommandLine;
using OverlayNet.Kernel;
using OverlayNet.Tools.Files;
using OverlayNet.Tools.Import;
using OverlayNet.Tools.Import.Compose;
using OverlayNet.Tools.Import.Consul;
using OverlayNet.Tools.Import.Keepalived;
using OverlayNet.Tools.Import.Swarm;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet import</c>: a file for <c>apply</c> out of other programs' files, and on standard error what does not go into
/// one.</summary>
internal static class ImportCommand
{
    private const string DockerSocket = "/var/run/docker.sock";

    public static Command Create(Shell shell) => new CliCommand("import",
        "Convert a keepalived, Compose, Swarm or Consul configuration into a file for 'overlaynet apply'. Unsupported settings are " +
            "reported.", "import compose > cluster.yaml")
    {
        Keepalived(shell),
        Compose(),
        Swarm(),
        Consul(shell),
    };

    private static CliCommand Keepalived(Shell shell)
    {
        var files = new Argument<string[]>("[NODE=]FILE")
        {
            Description = "A host's keepalived.conf, optionally prefixed with the host's node name (the local host name if omitted). " +
                "Give the files of all hosts that share the addresses.",
            Arity = ArgumentArity.OneOrMore,
        };
        var network = NetworkOption(shell);
        var command = new CliCommand(
            "keepalived", "Convert keepalived VRRP instances into floating VIPs, and virtual servers into services.",
            "import keepalived /etc/keepalived/keepalived.conf > cluster.yaml",
            "import keepalived node1=one.conf node2=two.conf > cluster.yaml")
        {
            network, files,
        };
        command.SetAction(parsed => Write(parsed, (into, problems) =>
        {
            var import = new KeepalivedImport(into);
            foreach (var name in parsed.GetValue(files)!)
            {
                var equals = name.IndexOf('=', StringComparison.Ordinal);
                var isNamed = equals > 0 && !File.Exists(name);
                var file = isNamed ? name[(equals + 1)..] : name;
                import.Read(isNamed ? name[..equals] : Environment.MachineName.Split('.')[0], file, InputFiles.ReadOne(file), problems);
            }
            import.Finish(parsed.GetValue(network));
        }));
        return command;
    }

    private static CliCommand Compose()
    {
        var files = new Argument<string[]>("FILE")
        {
            Description = "Compose files; later files override earlier ones. Default: the Compose file in the current directory.",
            Arity = ArgumentArity.ZeroOrMore
        };
        var command = new CliCommand("compose",
            "Convert the networks and services of a Docker Compose project, with their ports, aliases and labels.",
            "import compose > cluster.yaml",
            "import compose compose.yaml compose.prod.yaml > cluster.yaml") { files };
        command.SetAction(parsed => Write(parsed, (into, problems) =>
        {
            var named = parsed.GetValue(files) is { Length: > 0 } given ? given : ["."];
            var environment = Environment.GetEnvironmentVariables().Cast<DictionaryEntry>().ToDictionary(entry => (string)entry.Key,
                entry => (string?)entry.Value ?? "");
            if (new ComposeFiles(environment, into, problems).Read(named.SelectMany(ComposeFilesOf)) is { } project)
                new ComposeImport(into).Read(project);
        }));
        return command;
    }

    /// <summary>In a folder, what compose itself takes, and its override.</summary>
    private static IEnumerable<string> ComposeFilesOf(string name)
    {
        if (!Directory.Exists(name))
            return [name];
        string? First(params string[] names) => names.Select(file => Path.Combine(name, file)).FirstOrDefault(File.Exists);
        var main = First("compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml")
            ?? throw new CommandFailure(ExitCodes.BadInput, $"there is no compose file in {Path.GetFullPath(name)}",
                "give the path of a Compose file: overlaynet import compose FILE");
        return new[] { main, First("compose.override.yaml", "compose.override.yml", "docker-compose.override.yaml",
            "docker-compose.override.yml") }.OfType<string>();
    }

    private static CliCommand Swarm()
    {
        var files = new Argument<string[]>("FILE")
        {
            Description = "Files with the output of 'docker network inspect' and 'docker service inspect'. Default: query Docker on this " +
                "host, which must be a Swarm manager.",
            Arity = ArgumentArity.ZeroOrMore
        };
        var socket = new Option<string>("--docker")
        {
            Description = $"Path of the Docker API socket. Default: {DockerSocket}.",
            HelpName = "PATH",
            DefaultValueFactory = _ => DockerSocket,
        };
        var command = new CliCommand("swarm", "Convert Docker Swarm overlay networks and services.", "import swarm > cluster.yaml",
            "import swarm networks.json services.json > cluster.yaml") { socket, files };
        command.SetAction(async (parsed, cancellation) =>
        {
            var texts = parsed.GetValue(files) is { Length: > 0 } given
                ? [.. given.Select(file => (file, InputFiles.ReadOne(file)))]
                : await AskAsync(parsed.GetValue(socket)!, cancellation);
            return Write(parsed, (into, problems) =>
            {
                var import = new SwarmImport(into);
                foreach (var (file, text) in texts)
                {
                    if (JsonTree.Read(file, text, problems) is { } answer)
                        import.Read(answer);
                }
                import.Finish();
            });
        });
        return command;
    }

    private static async Task<List<(string, string)>> AskAsync(string socket, CancellationToken cancellation)
    {
        using var docker = new HttpClient(UnixHttp.Handler(socket))
        {
            BaseAddress = new Uri("http://docker"),
            Timeout = TimeSpan.FromSeconds(30),
        };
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

    private static CliCommand Consul(Shell shell)
    {
        var files = new Argument<string[]>("FILE|DIR")
        {
            Description = "Consul service definitions in JSON or HCL, or directories that contain them.",
            Arity = ArgumentArity.OneOrMore,
        };
        var network = NetworkOption(shell);
        var address = Inputs.Address("--address",
            "IP address of the Consul agent's host, used for services that define no address. Default: none.");
        var command = new CliCommand("consul", "Convert Consul service definitions into services with external backends.",
            "import consul --address 192.0.2.31 /etc/consul.d > cluster.yaml") { network, address, files };
        command.SetAction(parsed => Write(parsed, (into, problems) =>
        {
            var import = new ConsulImport(into, parsed.GetValue(network), parsed.GetValue(address));
            foreach (var (file, text) in InputFiles.Read(parsed.GetValue(files)!, ".json", ".hcl"))
            {
                var tree = text.TrimStart().StartsWith('{') ? JsonTree.Read(file, text, problems) : HclTree.Read(file, text, problems);
                if (tree is MapNode map)
                    import.Read(map);
            }
            import.Finish();
        }));
        return command;
    }

    private static Option<string?> NetworkOption(Shell shell) =>
        Objects.ReferenceOption("--network", "Network for the imported services. Default: a new network named lan.",
            NetworkCommands.ListPath, shell);

    private static int Write(ParseResult parsed, Action<Imported, List<Problem>> import)
    {
        var (into, problems) = (new Imported(), new List<Problem>());
        import(into, problems);
        var error = parsed.InvocationConfiguration.Error;
        foreach (var problem in problems)
            error.WriteLine(problem);
        if (problems.Count > 0)
            throw new CommandFailure(ExitCodes.BadInput, "nothing was written: the input files contain errors",
                "fix the errors listed above and try again");
        foreach (var note in into.Notes)
            error.WriteLine(note);
        if (into.Objects.Count == 0)
            throw new CommandFailure(ExitCodes.BadInput,
                "nothing was written: the input contains no network, service or floating VIP to import",
                "read the notes above, and check that you gave the right files");
        ClusterFileWriter.Write(parsed.InvocationConfiguration.Output, into.Objects);
        return ExitCodes.Ok;
    }
}
