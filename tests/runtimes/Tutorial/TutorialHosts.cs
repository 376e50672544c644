using OverlayNet.RuntimeTests.Manual;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Tutorial;

/// <summary>Two Docker hosts on which the commands of docs/start/tutorial.md are typed.</summary>
internal sealed class TutorialHosts : IDisposable
{
    public const string Network = "shop-default";

    private const string Page = "docs/start/tutorial.md";
    private static readonly string PagePath = Path.Combine(Tree.Root, Page);
    private readonly string _client;

    public TutorialHosts(DockerCluster docker)
    {
        Docker = docker;
        ShopImages.Import(docker.Hosts);
        Commands.Run("cp", "-r", ShopImages.Example, Folder(1)).Succeeded();
        // /run may be mounted noexec, so these are links.
        _client = Directory.CreateTempSubdirectory("overlaynet-tutorial-").FullName;
        Directory.CreateDirectory($"{_client}/cli-plugins");
        File.CreateSymbolicLink($"{_client}/cli-plugins/docker-compose", Programs.Compose);
        File.CreateSymbolicLink($"{_client}/docker", Programs.RequireAt("/usr/bin/docker", "docker.io"));
    }

    public DockerCluster Docker { get; }

    public ShownOutput Output { get; } = new();

    public string Folder(int node) => $"{Docker.Hosts[node - 1].Directory}/shop";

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
                else if (Run(node, line.Text) is var result && result.Code == 0)
                    Output.Compare(Page, line, result.Output);
                else
                    Assert.Fail($"node{node}$ {line.Text}\n{result.Output}{Run(node, "docker compose ps -a; docker compose logs -n 9").Output}");
            }
        }
    }

    /// <summary>Runs a shell command in the project's folder on a host. Its output includes its errors.</summary>
    public CommandResult Run(int node, string command)
    {
        var host = Docker.Hosts[node - 1];
        // The page has its reader copy the folder before the first command on node2.
        if (!Directory.Exists(Folder(node)))
            Commands.Run("cp", "-r", Folder(1), Folder(node)).Succeeded();
        return Commands.Run(TimeSpan.FromMinutes(5), "nsenter", $"--net=/run/netns/{host.Node.Netns}", "env", "-C", Folder(node),
            $"PATH={_client}:{Tree.Out}:{Environment.GetEnvironmentVariable("PATH")}", $"DOCKER_CONFIG={_client}", "COMPOSE_PROGRESS=quiet",
            $"DOCKER_HOST=unix://{host.Socket}", $"OVERLAYNET_SOCKET={host.Node.Socket}", "no_proxy=*", "bash", "-c",
            $"exec 2>&1; {command}");
    }

    public void Dispose() => Directory.Delete(_client, recursive: true);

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
