using OverlayNet.TestHarness;
using static OverlayNet.ClusterTests.Automation.ProvisioningTests;

namespace OverlayNet.ClusterTests.Automation;

/// <summary><c>--host ssh://</c> through a real sshd, for an unprivileged user on a host without a daemon.</summary>
public sealed class RemoteTests : IDisposable
{
    private readonly Cluster _cluster = Cluster.Start(1);
    private readonly ClusterNode _laptop;
    private readonly SshServer _sshd;

    public RemoteTests()
    {
        _laptop = _cluster.AddNode();
        // The login prints something, as many shell profiles do.
        _sshd = new SshServer(Node.Netns, "Port 22", "Port 2222",
            $"ForceCommand printf welcome; PATH={Tree.Out} OVERLAYNET_SOCKET={Node.Socket} " +
                $"DOTNET_ROOT={Environment.GetEnvironmentVariable("DOTNET_ROOT")} /bin/sh -c \"$SSH_ORIGINAL_COMMAND\"");
    }

    private ClusterNode Node => _cluster.Nodes[0];

    [Fact]
    public void Apply_reads_local_files_and_standard_input_and_keeps_its_exit_codes()
    {
        File.WriteAllText($"{_sshd.Folder}/shop.yaml", "name: shop\nnetworks:\n  shop:\n    subnet: 10.30.0.0/24\n");
        using var events = BackgroundProcess.In(_laptop.Netns, "env", Client("events --follow --since 1h")).Says("start");

        Assert.Equal(3, Run("apply --dry-run -f shop.yaml").Code);
        Run("apply -f shop.yaml").Succeeded();
        Assert.Contains("10.30.0.0/24", Node.Cli("network", "ls").Output, StringComparison.Ordinal);
        Run($"-H 'ssh://root@[{Node.Address6}]:2222' apply --dry-run -f - <shop.yaml").Succeeded();
        Assert.Contains("shop", Run($"--host ssh://root@{Node.Address} networks --dc all").Succeeded().Output, StringComparison.Ordinal);
        Refused("absent", Run("network inspect absent"));

        events.Says("shop").Kill();
        Wait.Until("ssh has ended with its client", () => Commands.Run("ip", "netns", "pids", _laptop.Netns).Text.Length == 0);
    }

    [Fact]
    public void Failures_name_the_node_and_nothing_falls_back_to_the_local_host()
    {
        foreach (var command in new[]
        {
            "run --network app -- true", "attach --network app --pid 1", "detach --network app --netns x", "doctor --fix", "top --once",
            "capture --network app", "trace a b", "ui", "bundle b.tar.gz", "backup -o b", "restore b", "config check",
            "service rollout web -- true", "firewall show --format nft", "status --state .",
        })
            Refused($"run it on the node: ssh root@{Node.Address} overlaynet", Run(command));
        Refused("not a valid URL", Run("--host '' status"));

        File.CreateSymbolicLink($"{_sshd.Folder}/it's; a.sock", Node.Socket);
        Run($"--host \"ssh://root@{Node.Address}{_sshd.Folder}/it's;%20a.sock\" node ls").Succeeded();
        Failed("does not answer on /absent.sock", "--socket /absent.sock node ls");
        Failed("does not answer on /absent.sock", "--host unix:///absent.sock node ls");
        Failed("Connection refused", $"--host ssh://root@{Node.Address}:9 status");
        Failed("Permission denied", $"--host ssh://absent@{Node.Address} status");
        Node.Stop();
        Failed($"does not answer on ssh://root@{Node.Address}", "status");
    }

    public void Dispose()
    {
        _sshd.Dispose();
        _cluster.Dispose();
    }

    private void Failed(string reason, string command)
    {
        var result = Run(command);
        Assert.True(result is { Code: 1, Output: "" } && result.Error.Contains(reason, StringComparison.Ordinal), result.ToString());
    }

    private CommandResult Run(string command) => Commands.AsRootIn(_laptop.Netns, "env", Client(command));

    // The capability lets the user read a build in root's home directory. It does not open the daemon's socket.
    private string[] Client(string command) =>
    [
        "-C", _sshd.Folder, _sshd.ClientPath, $"OVERLAYNET_HOST=ssh://root@{Node.Address}",
        "setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups", "--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search",
        "sh", "-c", $"exec {Tree.Out}/overlaynet {command}",
    ];
}
