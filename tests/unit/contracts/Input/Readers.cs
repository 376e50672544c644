using OverlayNet.Contracts.Input;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Tools;
using OverlayNet.Tools.Files;
using OverlayNet.Tools.Import;
using OverlayNet.Tools.Import.Compose;
using OverlayNet.Tools.Import.Consul;
using OverlayNet.Tools.Import.Docker;
using OverlayNet.Tools.Import.Keepalived;
using OverlayNet.Tools.Import.Swarm;
using OverlayNet.Tools.Output;

namespace OverlayNet.UnitTests.Input;

/// <summary>Reads a file as the commands do, but on the caller's thread, whose allocations can be counted.</summary>
internal static class Readers
{
    private static readonly ThreadLocal<IReadOnlyList<FileSection>> Sections = new(() => FileSection.All(CommandLine.Root()));

    /// <param name="format">One of <see cref="SampleFiles.ByFormat"/>. The file is named "input".</param>
    /// <returns>What was read, or null if the file is refused; and the errors or notes.</returns>
    public static (string? Result, string Messages) Read(string format, byte[] content, TempDirectory directory)
    {
        var (path, into, problems) = (directory.File("input"), new Imported(), new List<Problem>());
        File.Delete(path);
        File.WriteAllBytes(path, content);
        foreach (var (name, text) in SampleFiles.Neighbours.Where(file => !File.Exists(directory.File(file.Key))))
            File.WriteAllText(directory.File(name), text);
        var (result, messages) = (new StringWriter(), new StringWriter());
        try
        {
            Read(format, directory, into, problems, result);
        }
        catch (Exception e) when (e is InputException or ConfigurationException or CommandFailure { ExitCode: ExitCodes.BadInput })
        {
            return (null, e.Message);
        }
        Assert.All(problems.Concat(into.Notes), one => Assert.True(one is { Place.Line: > 0, Message: not "", Remedy: not "" }, $"{one}"));
        ProblemList.Write(messages, problems.Count > 0 ? problems : [.. into.Renamed, .. into.Notes], into.Input);
        ClusterFileWriter.Write(result, into.Objects, into.Set);
        return (problems.Count > 0 ? null : result.ToString(), messages.ToString());
    }

    private static void Read(string format, TempDirectory directory, Imported into, List<Problem> problems, TextWriter result)
    {
        var (path, environment) = (directory.File("input"), new Dictionary<string, string>());
        switch (format)
        {
            case "configuration":
                result.Write(string.Join('\n', ConfigurationLoader.Read(["--config", path], environment).Given));
                break;
            case "cluster":
                var file = new ClusterFile(Sections.Value!);
                file.Read(path, into.Input.Read(path));
                problems.AddRange(file.Problems);
                ClusterFileWriter.Write(result, file.Objects.Select(item => item.Wanted));
                break;
            case "compose" or "env":
                var options = new ComposeOptions([format == "env" ? directory.File("part.yaml") : path], environment) { Name = "shop" };
                if (ComposeProject.Load(options with { EnvFiles = format == "env" ? [path] : [] }, into, problems) is { } project)
                    Convert(new ComposeImport(project, into, problems).Read());
                break;
            case "swarm":
                var swarm = new SwarmImport(into, problems);
                JsonTree.Read(path, into.Input.Read(path), problems).ForEach(swarm.Read);
                Convert(swarm.Finish(null, isClusterKnown: false, forOverride: false));
                break;
            case "consul-hcl" or "consul-json":
                var consul = new ConsulImport(into, null);
                consul.Read(path, into.Input.Read(path), "192.0.2.31", problems);
                consul.Finish();
                break;
            default:
                var (keepalived, text) = (new KeepalivedImport(into), into.Input.Read(path));
                keepalived.Read("host", path, format == "keepalived" ? text : SampleFiles.VirtualServer, problems);
                keepalived.Finish(null, format == "keepalived" ? [] : HostFirewall.Parse("host", [(path, text)], problems));
                break;
        }

        void Convert(SourceApplication application)
        {
            if (problems.Count == 0)
                Conversion.Run(application, new ExistingCluster(null), into, problems);
        }
    }
}
