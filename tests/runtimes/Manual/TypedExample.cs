using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Manual;

/// <summary>Docker hosts on which a page's commands are typed, in a copy of its folder from docs/examples.</summary>
internal sealed class TypedExample : IDisposable
{
    private readonly string _page;
    private readonly OperatorShell _shell;

    public TypedExample(DockerCluster docker, string page, string example)
    {
        (Docker, _page, _shell) = (docker, page, new OperatorShell(docker));
        Folder = $"{_shell.Folder}/{example}";
        Commands.Run("cp", "-r", Path.Combine(Tree.Root, "docs", "examples", example), Folder).Succeeded();
    }

    public DockerCluster Docker { get; }

    public ShownOutput Output { get; } = new();

    public string Folder { get; }

    /// <summary>Types every command under a heading of the page.</summary>
    /// <param name="sequel">Another page that continues the same example.</param>
    public void Type(string heading, string? sequel = null)
    {
        var name = sequel ?? _page;
        var path = Path.Combine(Tree.Root, name);
        var page = File.ReadAllLines(path);
        var begin = Array.IndexOf(page, $"## {heading}");
        var end = Array.FindIndex(page, begin + 1, line => line.StartsWith("## ", StringComparison.Ordinal));
        var lines = ManualPage.Blocks(path).SelectMany(block => block.Lines)
            .Where(line => line.ShownAt > begin && (end < 0 || line.ShownAt < end)).ToList();
        Assert.True(begin >= 0 && lines.Count > 0, $"{name} has no commands under '{heading}'");
        foreach (var line in lines)
        {
            foreach (var node in line.On ?? throw new InvalidOperationException($"{name} does not say where to run '{line.Text}'"))
            {
                if (line.Text == "reboot")
                    Reboot(Docker.Hosts[node - 1]);
                else if (Run(node, line.Text) is var result && result.Code == (line.Refused ? 1 : 0))
                    Output.Compare(name, line, result.Output);
                else
                    Assert.Fail($"node{node}$ {line.Text}\n{result.Output}{Run(node, "overlaynet compose ps").Output}");
            }
        }
    }

    /// <summary>Runs a shell command in the project's folder on a host. Its output includes its errors.</summary>
    public CommandResult Run(int node, string command) => _shell.Run(node, Folder, command);

    public void Dispose() => _shell.Dispose();

    /// <summary>In the order of systemd. The node's network namespaces do not survive.</summary>
    private static void Reboot(DockerHost host)
    {
        host.Stop();
        var namespaces = host.Node.NetworkNamespaces;
        host.Node.Stop();
        foreach (var name in namespaces)
            Commands.Run("ip", "netns", "del", name);
        host.Node.Start();
        host.Start();
    }
}
