using System.Collections.Concurrent;
using System.Text.RegularExpressions;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.MainJob;

/// <summary>Every example of every help text is typed as it stands, in a cluster that has what most of them name.</summary>
public sealed partial class ExampleTests
{
    private const string Heading = "Examples:", Commands = "Commands:";

    /// <summary>What takes away what other examples need comes last, the end of the node at the very end.</summary>
    private static readonly string[] Last = ["detach", "rm", "prune", "restore", "recover", "leave"];

    [Fact]
    public void Each_ends_in_an_answer_or_in_a_remedy()
    {
        using var cluster = Cluster.Start(2);
        var node = cluster.Nodes[0];
        node.Cli("network", "create", "--subnet", "10.10.0.0/24", "app");
        node.Cli("service", "create", "--network", "app", "--port", "80", "web");
        cluster.AddBackend("web1", node, "app", "web");
        cluster.Attach("client1", node, "app");
        var directory = Directory.CreateDirectory($"{cluster.Directory}/examples").FullName;
        var program = $"{directory}/overlaynet";
        File.WriteAllText(program, $"#!/bin/sh\nexec '{Path.Combine(Tree.Out, "overlaynet")}' \"$@\"\n");
        File.SetUnixFileMode(program, UnixFileMode.UserRead | UnixFileMode.UserExecute);

        // The user's own file and program in some of them.
        File.WriteAllText($"{directory}/request.json", "{}");
        File.WriteAllText($"{directory}/server", "#!/bin/sh\n");
        File.SetUnixFileMode($"{directory}/server", UnixFileMode.UserRead | UnixFileMode.UserExecute);

        // An example's process id may belong to any process of this machine.
        using var process = BackgroundProcess.In(cluster.AddContainer("process", node).Netns, "sh", "-c", "echo inside; exec sleep 600")
            .Says("inside");
        var examples = Examples(node, []).Distinct()
            .Select(example => ProcessPath().Replace(OneCommand(example), $"/proc/{Cluster.Number(process.Pid)}/"))
            .ToLookup(example => Array.FindIndex(Last, word => example.Split(' ').Contains(word)));
        var wrong = new ConcurrentQueue<string>();
        Parallel.ForEach(examples[-1], new ParallelOptions { MaxDegreeOfParallelism = 6 }, Type);
        for (var last = 0; last < Last.Length; last++)
            examples[last].ToList().ForEach(Type);

        Assert.True(examples.Sum(group => group.Count()) > 80, "hardly any example was found");
        Assert.True(wrong.IsEmpty, string.Join("\n\n", wrong));

        void Type(string example)
        {
            // What goes on until somebody ends it is ended as by Ctrl-C.
            var result = TestHarness.Commands.Run(
                "env", "--chdir", directory, $"PATH={directory}:{Environment.GetEnvironmentVariable("PATH")}",
                $"OVERLAYNET_SOCKET={node.Socket}",
                "timeout", "--signal=INT", "--kill-after=30", "5", "ip", "netns", "exec", node.Netns, "bash", "-c", example);
            var said = result.Output + result.Error;
            if (said.Contains("   at ", StringComparison.Ordinal)
                || said.Contains("Unhandled", StringComparison.Ordinal) || result.Code is not (0 or 1 or 2 or 124 or 130))
                wrong.Enqueue($"{example}: {result.Code}\n{said}");
            else if (result.Code == 2 && !said.Contains("remedy: ", StringComparison.Ordinal))
                wrong.Enqueue($"{example}: refused without a remedy\n{said}");
        }
    }

    private static IEnumerable<string> Examples(ClusterNode node, string[] path)
    {
        var help = node.Cli([.. path, "--help"]).Output.Split("\n\n");
        foreach (var example in Section(help, Heading))
            yield return example;
        foreach (var command in Section(help, Commands))
        {
            foreach (var example in Examples(node, [.. path, command.Split([' ', ','])[0]]))
                yield return example;
        }
    }

    /// <summary>The lines under the headings that end so, each without its margin.</summary>
    private static IEnumerable<string> Section(string[] sections, string heading) => sections.Select(section => section.Split('\n'))
        .Where(lines => lines[0].EndsWith(heading, StringComparison.Ordinal)).SelectMany(lines => lines.Skip(1))
        .Select(line => line.Trim()).Where(line => line.Length > 0);

    /// <summary>Without what an example does with the output: nothing is written into the machine that tests.</summary>
    private static string OneCommand(string example) => example.Split(" > ")[0].Split(" | ")[0];

    [GeneratedRegex(@"/proc/\d+/")]
    private static partial Regex ProcessPath();
}
