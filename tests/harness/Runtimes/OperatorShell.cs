namespace OverlayNet.TestHarness.Runtimes;

/// <summary>A root shell on the hosts of a Docker cluster, with the programs, Compose, and SSH to the other hosts.</summary>
public sealed class OperatorShell : IDisposable
{
    private readonly DockerCluster _docker;
    private readonly SshServer _ssh;

    public OperatorShell(DockerCluster docker)
    {
        _docker = docker;
        static string Setting(DockerHost host) => $"SetEnv DOCKER_HOST=unix://{host.Socket} PATH={Tree.SystemPath}";
        _ssh = new SshServer(docker.Hosts[1].Node.Netns, Setting(docker.Hosts[1]));
        foreach (var host in docker.Hosts.Skip(2))
            _ssh.AlsoIn(host.Node.Netns, Setting(host));
        Directory.CreateDirectory($"{Folder}/cli-plugins");
        File.CreateSymbolicLink($"{Folder}/cli-plugins/docker-compose", Programs.Compose);
        File.CreateSymbolicLink($"{Folder}/docker", Programs.RequireAt("/usr/bin/docker", "docker.io"));
    }

    /// <summary>For projects. All hosts see it.</summary>
    public string Folder { get; } = Directory.CreateTempSubdirectory("overlaynet-operator-").FullName;

    /// <summary>Its output includes its errors.</summary>
    public CommandResult Run(int node, string directory, string command) =>
        Commands.Run(TimeSpan.FromMinutes(10), "nsenter", Arguments(node, directory, command));

    public BackgroundProcess Start(int node, string directory, string command) =>
        BackgroundProcess.InHost("nsenter", Arguments(node, directory, $"exec {command}"));

    public void Dispose()
    {
        _ssh.Dispose();
        Scratch.Remove(Folder);
    }

    private string[] Arguments(int node, string directory, string command) =>
    [
        $"--net=/run/netns/{_docker.Hosts[node - 1].Node.Netns}", "env", "-C", directory,
        $"PATH={Folder}:{_ssh.Folder}:{Tree.Out}:{Tree.SystemPath}", $"DOCKER_CONFIG={Folder}", "COMPOSE_PROGRESS=quiet",
        $"TMPDIR={Folder}",
        $"DOCKER_HOST=unix://{_docker.Hosts[node - 1].Socket}", $"OVERLAYNET_SOCKET={_docker.Hosts[node - 1].Node.Socket}", "no_proxy=*",
        "bash", "-c", $"exec 2>&1; {command}",
    ];
}
