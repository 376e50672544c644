using OverlayNet.RuntimeTests.Package;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Trixie;

/// <summary>docs/examples/compose.yaml on a Debian 13 host under systemd, beside two nodes with ordinary daemons.</summary>
[Trait("Category", "Soak")]
public sealed class ContainerisedDaemonTests
{
    private const string Compose = "/root/docker-compose -f /root/docs/examples/compose.yaml";
    private const string Cli = "docker exec overlaynet-overlaynetd-1 overlaynet";
    private static readonly TimeSpan Timeout = TimeSpan.FromMinutes(5);

    [Fact]
    public void The_example_serves_Docker_and_is_one_of_three_managers_also_after_Docker_restarts()
    {
        using var packages = new BuiltPackages(buildNewer: false);
        using var cluster = Cluster.Lay(2);
        using var machine = SystemdMachine.On(cluster, 3, "trixie");
        BuildImage(machine, packages.Older);
        Shell($"docker import {machine.Bring(Images.Tar(Images.Busybox))} busybox");
        // systemd-nspawn's /sys lacks what systemd mounts on a real host.
        Shell("mount -o remount,rw /sys && mkdir -p /sys/fs/bpf && mount -t bpf bpf /sys/fs/bpf");

        Shell($"{Compose} up -d");
        Until($"{Cli} status");
        Shell($"{Compose} exec -T overlaynetd overlaynet init");
        var join = Shell($"{Cli} token show manager").Split(' ').SkipWhile(word => word != "join").ToList();
        foreach (var node in cluster.Nodes)
        {
            node.Start();
            node.Cli(join);
        }
        Until($"{Cli} node ls --managers | grep 'etcd): 3 of 3'");

        Shell($"{Cli} network create app && {Cli} service create --network app --port 8080:80 web");
        Until("docker network inspect app");
        Shell("docker run -d --name web1 --init --restart always --network app --label overlaynet.service=web busybox " +
            "sh -c 'echo served >/index.html; exec httpd -f -h /'");
        var client = cluster.Attach("client", cluster.Nodes[0], "app");
        AssertServed();
        Assert.Equal("served", Shell("docker run --rm --network app busybox wget -qO- http://web/"));

        Shell($"{Compose} restart");
        Until($"{Cli} node ls --managers | grep 'etcd): 3 of 3'");
        AssertServed();

        Shell("systemctl stop docker.socket docker");
        Assert.Empty(cluster.Nodes[0].Cli("endpoint", "ls", "--service", "web", "--format", "{{.Name}}").Text);
        Shell("systemctl start docker");
        Until($"{Cli} node ls --managers | grep 'etcd): 3 of 3'");
        AssertServed();

        string Shell(string script) => machine.Run(Timeout, "sh", "-c", script).Succeeded().Text;

        void Until(string script) => Wait.Until(script, () => machine.Run("sh", "-c", script).Code == 0, TimeSpan.FromMinutes(2), Logs);

        string Logs() => machine.Run("sh", "-c", $"docker ps -a; {Compose} logs --tail 30; journalctl -u docker -n 30 -o cat").ToString();

        void AssertServed()
        {
            Wait.Until("the container is the service's backend", () => client.Exec("curl", "-s", "-m", "2", "http://web/").Text == "served",
                TimeSpan.FromMinutes(2), Logs);
            Assert.Equal("served", Commands.In(cluster.Outside, "curl", "-s", "-m", "5", "http://192.0.2.3:8080/").Text);
        }
    }

    /// <summary>Builds the Dockerfile without a network, and puts the example where the source has it.</summary>
    private static void BuildImage(SystemdMachine machine, string package)
    {
        var home = machine.Root + "/root";
        Directory.CreateDirectory($"{home}/out");
        Directory.CreateDirectory($"{home}/docs/examples");
        File.Copy(package, $"{home}/out/{Path.GetFileName(package)}");
        File.Copy(Programs.Compose,
            $"{home}/docker-compose");
        foreach (var file in (string[])["Dockerfile", ".dockerignore"])
            machine.Bring(Path.Combine(Tree.Root, file));
        // A machine cannot give a capability that it lacks itself.
        File.WriteAllText($"{home}/docs/examples/compose.yaml", DockerfileTests.Lacking().Aggregate(
            File.ReadAllText(Path.Combine(Tree.Root, "docs", "examples", "compose.yaml")),
            (text, capability) => text.Replace($" {capability},", "", StringComparison.Ordinal)));
        var root = Commands.Run(Timeout, "bash", Tree.Library("debian-root")).Succeeded().Text;
        Commands.Run(Timeout, "tar", "-C", root, "--exclude=./usr/share/doc", "--exclude=./usr/share/locale",
            "-cf", $"{home}/base.tar", ".").Succeeded();
        machine.Run(Timeout, "sh", "-c", "docker import /root/base.tar base && DOCKER_BUILDKIT=0 docker build --network none " +
            "--build-arg BASE=base --build-arg PACKAGES=etcd-server -t overlaynet /root").Succeeded();
    }
}
