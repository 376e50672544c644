using System.Diagnostics;
using System.Text.Json;
using OverlayNet.TestRunner.Host;
using OverlayNet.TestRunner.Scheduling;

namespace OverlayNet.TestRunner;

/// <summary>The compiled test projects of a source tree.</summary>
internal sealed class TestAssemblies(string root)
{
    /// <summary>Starts the assembly as a <see cref="TestHost"/>; its path is the last word.</summary>
    public IReadOnlyList<string> CommandOf(string kind)
    {
        var project = Directory.GetFiles(Path.Combine(root, "tests", kind), "*.csproj").Single();
        var assembly = Path.ChangeExtension(Path.GetFileName(project), ".dll");
        return ["dotnet", "exec", Path.Combine(root, "tests", kind, "bin/Release/net11.0", assembly)];
    }

    /// <exception cref="InvalidOperationException">An assembly cannot list its tests.</exception>
    public List<Test> List(IEnumerable<string> kinds) => [.. kinds.AsParallel().AsOrdered().SelectMany(ListOne)];

    private IEnumerable<Test> ListOne(string kind)
    {
        var command = CommandOf(kind);
        var start = new ProcessStartInfo(command[0], [.. command.Skip(1), "list"]) { RedirectStandardOutput = true };
        using var process = Process.Start(start)!;
        var lines = process.StandardOutput.ReadToEnd().Split('\n', StringSplitOptions.RemoveEmptyEntries);
        process.WaitForExit();
        if (process.ExitCode != 0)
            throw new InvalidOperationException($"{command[^1]} could not list its tests: exit code {process.ExitCode}");
        return lines.Select(line => new Test(kind, JsonSerializer.Deserialize(line, RunnerJson.Default.TestMethod)!));
    }
}
