using OverlayNet.TestHarness;
using static OverlayNet.TestHarness.Managers.Recovery;

namespace OverlayNet.ClusterTests.Automation;

/// <summary><c>init</c> and <c>join</c> as provisioning tools run them: repeatedly, and before everything is up.</summary>
public sealed class ProvisioningTests
{
    [Fact]
    public void Repeating_init_and_join_changes_nothing_and_a_conflict_is_refused()
    {
        using var cluster = Cluster.Start(2);
        var (manager, worker) = (cluster.Nodes[0], cluster.Nodes[1]);
        string[] init = ["init", "--if-needed"], join = ["join", "--if-needed", manager.Address, "--token", Token(manager)];
        var certificate = File.ReadAllText($"{worker.State}/identity/node.pem");

        Assert.False(Changed(manager, [.. init, "--name", manager.Name, "--address", manager.Address, "--dc", "dc1"]));
        Assert.Contains("already a worker", worker.Cli(join).Output, StringComparison.Ordinal);
        Assert.False(Changed(manager, join));
        Refused("--if-needed", manager.TryCli("init"));
        foreach (var (flag, value) in new[] { ("--name", "other"), ("--dc", "fra"), ("--domain", "corp.internal"), ("--port", "7000") })
            Refused(flag, manager.TryCli([.. init, flag, value]));
        Refused("already a worker", worker.TryCli(init));
        Refused("--address", worker.TryCli([.. join, "--address", "127.0.0.1"]));
        Refused("not a witness", worker.TryCli([.. join, "--witness"]));
        Refused("node promote node2", worker.TryCli([.. join[..^1], Token(manager, "manager")]));

        manager.Cli("token", "rotate", "worker");
        Assert.False(Changed(worker, join));
        manager.Stop();
        Assert.False(Changed(worker, join));
        Assert.Equal(certificate, File.ReadAllText($"{worker.State}/identity/node.pem"));
    }

    [Fact]
    public void A_new_CA_is_the_same_cluster_but_another_cluster_or_a_removed_node_is_refused()
    {
        using var cluster = Cluster.Start(2);
        var (manager, worker, foreign) = (cluster.Nodes[0], cluster.Nodes[1], cluster.AddNode());
        var old = Token(manager);
        foreign.Start();
        Assert.True(Changed(foreign, "init", "--if-needed"));
        Refused("already a member", worker.TryCli("join", "--if-needed", "--wait", "--token", Token(foreign), foreign.Address));

        RotateAuthority(manager, [manager, worker]);
        Assert.False(Changed(worker, "join", "--if-needed", "--token", old, manager.Address));

        manager.Cli("node", "rm", "--force", worker.Name);
        Refused("removed", worker.TryCli("join", "--if-needed", "--token", Token(manager), manager.Address));
    }

    [Fact]
    public void Join_waits_for_the_daemon_and_a_manager_but_not_for_a_wrong_token()
    {
        using var cluster = Cluster.Lay(2);
        var (manager, worker, file) = (cluster.Nodes[0], cluster.Nodes[1], $"{cluster.Directory}/token");
        using var init = Background(manager, "init", "--wait").Says("waiting: the daemon does not answer");
        manager.Start();
        init.Says("initialised");
        var rotated = Token(manager);
        manager.Cli("token", "rotate", "worker");
        File.WriteAllText(file, Token(manager) + "\r\n");
        manager.Stop();

        using var join = Background(worker, "join", "--wait", "--token-file", file, manager.Address).Says("the daemon does not answer");
        worker.Start();
        join.Says("no manager answers");
        Assert.Equal(1, worker.TryCli("join", "--timeout", "1s", "--token-file", file, manager.Address).Code);
        manager.Start();
        join.Says("joined cluster");

        worker.Cli("leave");
        Refused("rotated or revoked", worker.TryCli("join", "--timeout", "1h", "--token", rotated, manager.Address));
        Refused("--token-file", worker.TryCli("join", "--wait", "--token-file", file + ".absent", manager.Address));
        Refused("no join token", worker.TryCli("join", "--wait", manager.Address));
        Refused("no manager is given", worker.TryCli("join", "--wait", "--token-file", file));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_configuration_supplies_the_managers_and_the_token_which_stays_secret(bool inFile)
    {
        using var cluster = Cluster.Start(1);
        var (manager, worker, file) = (cluster.Nodes[0], cluster.AddNode(), $"{cluster.Directory}/token");
        var token = Token(manager);
        File.WriteAllText(file, token + "\n");
        worker.Configure($"managers: ['{manager.Address}:9', {manager.Address}]",
            inFile ? $"join.tokenFile: {file}" : $"join.token: {token}");
        File.WriteAllText($"{worker.Directory}/environment", "OVERLAYNET_LOG_LEVEL=trace\n");
        worker.Start();

        Assert.True(Changed(worker, "join", "--if-needed"));
        File.Delete(file);
        Assert.False(Changed(worker, "join", "--if-needed"));

        worker.Cli("bundle", $"{file}.tar.gz");
        List<string> texts = [worker.Log, manager.Log, Commands.Run("tar", "-xzOf", $"{file}.tar.gz").Succeeded().Output];
        foreach (var mistake in new[] { $"join.token: {token[1..]}", $"join.tokenFile: {token}", $"{token}: x" })
        {
            File.WriteAllText(file, mistake);
            var result = worker.TryCli("config", "check", file);
            Refused("line 1", result);
            texts.Add(result.Error);
        }
        Assert.All(texts, text => Assert.DoesNotContain(token.Split('-')[^1], text, StringComparison.Ordinal));
    }

    internal static void Refused(string reason, CommandResult result) =>
        Assert.True(result.Code == 2 && result.Error.Contains(reason, StringComparison.Ordinal), result.ToString());

    private static bool Changed(ClusterNode node, params string[] command) => (bool)node.CliJson(command)["changed"]!;

    private static BackgroundProcess Background(ClusterNode node, params string[] command) =>
        BackgroundProcess.InHost($"{Tree.Out}/overlaynet", ["--socket", node.Socket, .. command]);
}
