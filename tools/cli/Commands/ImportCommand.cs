using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Files;
using OverlayNet.Tools.Import;
using OverlayNet.Tools.Import.Consul;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet import</c>: a file for <c>apply</c> out of other programs' files, and on standard error what does not go into
/// one.</summary>
internal static class ImportCommand
{
    public static Command Create(Shell shell) => new CliCommand("import",
        "Convert a keepalived, Compose, Swarm or Consul configuration into a file for 'overlaynet apply'. Unsupported settings are " +
            "reported.", "import compose > cluster.yaml")
    {
        ImportKeepalivedCommand.Create(shell),
        ImportDockerCommands.Compose(shell),
        ImportDockerCommands.Swarm(shell),
        Consul(shell),
    };

    private static CliCommand Consul(Shell shell)
    {
        var files = new Argument<string[]>("FILE|DIR")
        {
            Description = "Consul service definitions in JSON or HCL, or directories that contain them. " +
                "For several hosts, write each as ADDRESS=FILE or ADDRESS=DIR.",
            Arity = ArgumentArity.OneOrMore,
        };
        var network = NetworkOption(shell, ConsulImport.OwnNetwork);
        var address = Inputs.Address("--address",
            "IP address of the Consul agent's host, used for services that define no address. Default: none.");
        var command = new CliCommand("consul", "Convert Consul service definitions into services with external backends.",
            "import consul --address 192.0.2.31 /etc/consul.d > cluster.yaml") { network, address, files };
        command.SetAction(parsed => Write(parsed, (into, problems) =>
        {
            var (import, reader) = (new ConsulImport(into, parsed.GetValue(network)), into.Input);
            var inputs = from argument in parsed.GetValue(files)!
                         let named = HostAndPath(argument)
                         group named.Path by named.Host ?? parsed.GetValue(address) into paths
                         from input in InputFiles.Read(reader, [.. paths], [".json", ".hcl"], readsHidden: true)
                         select (paths.Key, input);
            foreach (var (host, (file, text)) in inputs)
                import.Read(file, text, host, problems);
            import.Finish();
        }));
        return command;
    }

    private static (string? Host, string Path) HostAndPath(string argument) =>
        argument.Split('=', 2) is [var host, var path] && Prefixes.ParseAddress(host) is not null && !Path.Exists(argument)
            ? (host, path)
            : (null, argument);

    public static Option<string?> NetworkOption(Shell shell, string defaultName) =>
        Objects.ReferenceOption("--network", $"Network for the imported services. Default: a new network named {defaultName}.",
            NetworksApi.List, shell);

    /// <param name="beforePrinting">Runs once the import has succeeded.</param>
    public static int Write(ParseResult parsed, Action<Imported, List<Problem>> import, Action? beforePrinting = null)
    {
        var (into, problems) = (new Imported(), new List<Problem>());
        import(into, problems);
        var error = parsed.InvocationConfiguration.Error;
        ProblemList.Write(error, [.. problems.Distinct()], into.Input);
        if (problems.Count > 0)
            throw new CommandFailure(ExitCodes.BadInput, "nothing was written: the input files contain errors",
                "fix the errors listed above and try again");
        List<Problem> notes = [.. into.Changes, .. into.Renamed, .. into.Notes];
        if (into.Objects.Count == 0)
        {
            ProblemList.Write(error, notes, into.Input);
            throw new CommandFailure(ExitCodes.BadInput,
                "nothing was written: the input contains no network, service or floating VIP to import",
                "read the notes above, and check that you gave the right files");
        }
        foreach (var note in into.Input.CausesOf(notes, areErrors: false).Union(notes))
            error.WriteLine(note);
        beforePrinting?.Invoke();
        if (into.Merge)
            parsed.InvocationConfiguration.Output.WriteLine("merge: true");
        ClusterFileWriter.Write(parsed.InvocationConfiguration.Output, into.Objects, into.Set);
        return ExitCodes.Ok;
    }
}
