using System.Text.RegularExpressions;
using OverlayNet.Kernel.Loops;
using OverlayNet.TestHarness;

namespace OverlayNet.UnitTests.Kernel.Loops;

/// <summary>
/// Whatever runs in the daemon and is awaited by nobody runs under the supervisor: elsewhere an exception would end it unheard, or the
/// process with it.
/// </summary>
public sealed partial class BareLoopTests
{
    private static readonly string[] Projects = ["kernel", "overlay", "vip", "dns", "contracts", "daemon"];

    // The supervisor itself, and a thread that is joined and hands its exception on.
    private static readonly string[] Others = ["kernel/Loops/Supervisor.cs", "kernel/Namespaces/NetworkNamespace.cs"];

    [Fact]
    public void Nothing_runs_in_the_background_on_its_own()
    {
        var bare = Projects.SelectMany(
            project => Directory.EnumerateFiles(Path.Combine(Tree.Root, project), "*.cs", SearchOption.AllDirectories))
            .Select(file => Path.GetRelativePath(Tree.Root, file))
            .Where(file => !file.Contains("/obj/", StringComparison.Ordinal) && !Others.Contains(file))
            .SelectMany(
                file => File.ReadLines(Path.Combine(Tree.Root, file)).Select(
                    (line, index) => (File: file, Number: index + 1, Line: line)))
            .Where(entry => Bare().IsMatch(entry.Line))
            .Select(entry => $"{entry.File}:{entry.Number}: {entry.Line.Trim()}");

        Assert.Empty(bare);
    }

    // A thread; a timer; what follows on a task; a call whose task is thrown away; a task that is begun and not awaited on the spot.
    [GeneratedRegex(@"new Thread\(|PeriodicTimer|\.CreateTimer\((?!_ => _events\.Writer\.TryWrite)|\.ContinueWith\(|Factory\.StartNew\(|(^|=>)\s*_ = (?!Bytes\()\w+\(|(?<!await |\) => |ValueTask<\w+>\()Task\.Run\(")]
    private static partial Regex Bare();
}
