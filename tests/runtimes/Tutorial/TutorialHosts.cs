using OverlayNet.RuntimeTests.Manual;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Tutorial;

/// <summary>Three Docker hosts on which the commands of docs/start/tutorial.md are typed.</summary>
internal sealed class TutorialHosts : IDisposable
{
    public const string Network = "shop-default";

    private const string Page = "docs/start/tutorial.md";
    private static readonly string PagePath = Path.Combine(Tree.Root, Page);
    private readonly OperatorShell _shell;

    public TutorialHosts(DockerCluster docker)
    {
        (Docker, _shell) = (docker, new OperatorShell(docker));
        ShopImages.Import(docker.Hosts);
        Commands.Run("cp", "-r", ShopImages.Example, Folder).Succeeded();
    }

    public DockerCluster Docker { get; }

    public ShownOutput Output { get; } = new();

    public string Folder => $"{_shell.Folder}/shop";

    /// <summary>Types every command under a heading of the page.</summary>
    public void Type(string heading)
    {
        var page = File.ReadAllLines(PagePath);
        var begin = Array.IndexOf(page, $"## {heading}");
        var end = Array.FindIndex(page, begin + 1, line => line.StartsWith("## ", StringComparison.Ordinal));
        var lines = ManualPage.Blocks(PagePath).SelectMany(block => block.Lines)
            .Where(line => line.ShownAt > begin && (end < 0 || line.ShownAt < end)).ToList();
        Assert.True(begin >= 0 && lines.Count > 0, $"{Page} has no commands under '{heading}'");
        foreach (var line in lines)
        {
            foreach (var node in line.On ?? throw new InvalidOperationException($"{Page} does not say where to run '{line.Text}'"))
            {
                if (line.Text == "reboot")
                    Reboot(Docker.Hosts[node - 1]);
                else if (Run(node, line.Text) is var result && result.Code == (line.Refused ? 1 : 0))
                    Output.Compare(Page, line, result.Output);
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
