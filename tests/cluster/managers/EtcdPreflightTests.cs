using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Managers;

namespace OverlayNet.ClusterTests.Managers;

/// <summary>Hosts whose etcd is too old or does not start. Debian 12 has no etcd 3.3, so a script reports that version.</summary>
public sealed class EtcdPreflightTests : IDisposable
{
    private const string TooOld = "echo 'etcd Version: 3.3.25'", VersionError = "is etcd 3.3.25, but a manager needs etcd 3.4 or later";

    private static readonly (string Script, string Error)[] Faults =
    [
        (TooOld, VersionError),
        ("exec /usr/bin/etcd \"$@\" --unknown", "flag provided but not defined: -unknown"),
        ("exec /usr/bin/etcd \"$@\" --wal-dir /dev/null/wal", "not a directory"),
    ];

    // Not in the cluster's directory, which may be mounted noexec.
    private readonly string _programs = Directory.CreateTempSubdirectory("overlaynet-test-etcd-").FullName;
    private readonly Cluster _cluster = Cluster.Lay(2);

    public EtcdPreflightTests()
    {
        foreach (var node in _cluster.Nodes)
        {
            var directory = Directory.CreateDirectory($"{_programs}/{node.Name}").FullName;
            File.WriteAllText($"{node.Directory}/environment", $"PATH={directory}:{Tree.SystemPath}\n");
            node.Start();
        }
        Manager.Cli("init");
    }

    private ClusterNode Manager => _cluster.Nodes[0];

    private ClusterNode Other => _cluster.Nodes[1];

    [Fact]
    public void A_promotion_is_refused_until_etcd_works_on_both_hosts()
    {
        ReplaceEtcd(Other, TooOld);
        JoinAsWorker();
        File.Delete(Etcd(Other));

        AssertEachFaultRefuses(() => Manager.TryCli("node", "promote", Other.Name));

        Manager.Cli("node", "promote", Other.Name);
        ManagersCluster.UntilVoters(Manager, 2);
    }

    [Fact]
    public void An_etcd_that_is_older_than_the_clusters_is_refused_however_the_node_would_become_a_manager()
    {
        const string refusal = "node2 has etcd 3.4.23, and the other managers run etcd 3.5";
        ReplaceEtcd(Manager, "[ $1 != --version ] || exec echo 'etcd Version: 3.5.16'; exec /usr/bin/etcd \"$@\"");
        ReplaceEtcd(Other, "[ $1 != --version ] || exec echo 'etcd Version: 3.4.23'; exec /usr/bin/etcd \"$@\"");

        Assert.Contains(refusal, Other.TryCli("join", "--token", Recovery.Token(Manager, "manager"), Manager.Address).Error);
        JoinAsWorker();
        Assert.Contains(refusal, Manager.TryCli("node", "promote", Other.Name).Error);
        AssertUnchanged();

        Other.Stop();
        Manager.Cli("node", "promote", Other.Name);
        Other.Start();
        string Listed() => Manager.Cli("node", "ls", "--managers").Output;
        Wait.Until("the managers' list names the versions", () => Listed().Contains(refusal), seen: Listed);
        Assert.Contains("(sqlite)", Listed());
    }

    [Fact]
    public void No_node_is_promoted_if_a_later_one_is_refused()
    {
        JoinAsWorker();
        var good = _cluster.AddNode();
        good.Start();
        good.Cli("join", "--token", Manager.Cli("token", "show", "--quiet", "worker").Text, Manager.Address);
        ReplaceEtcd(Other, TooOld);

        Assert.Contains(VersionError, Manager.TryCli("node", "promote", good.Name, Other.Name).Error);

        Assert.Single(Manager.Get("/v1/nodes").AsArray(), node => (string?)node!["role"] == "manager");
    }

    [Theory]
    [InlineData("--witness=false")]
    [InlineData("--witness")]
    public void A_join_is_refused_until_etcd_works_on_both_hosts_and_keeps_its_single_use_token(string kind)
    {
        var token = (string)Manager.CliJson("token", "create", "--once", "manager")["token"]!;
        string[] join = ["join", kind, "--token", token, Manager.Address];

        AssertEachFaultRefuses(() => Other.TryCli(join));

        Assert.Single(Manager.Get("/v1/nodes").AsArray());
        Other.Cli(join);
        ManagersCluster.UntilVoters(Manager, 2);
    }

    [Fact]
    public void A_node_that_was_promoted_while_down_reports_its_old_etcd_and_leaves_the_store_alone()
    {
        JoinAsWorker();
        ReplaceEtcd(Other, TooOld);
        Other.Stop();
        Manager.Cli("node", "promote", Other.Name);
        Other.Start();

        string Listed() => Manager.Cli("node", "ls", "--managers").Output;
        Wait.Until("the managers' list names the version", () => Listed().Contains(VersionError), seen: Listed);
        Assert.Contains(VersionError, Other.TryCli("doctor", "--quick").Output);
        Assert.Contains("(sqlite)", Listed());
        Manager.Cli("network", "create", "app");

        File.Delete(Etcd(Other));
        ManagersCluster.UntilVoters(Manager, 2);
    }

    [Fact]
    public async Task A_daemon_that_is_killed_during_the_check_cleans_up_at_its_next_start()
    {
        JoinAsWorker();
        ReplaceEtcd(Manager, $"[ $1 != --version ] || exit; echo $$ >{_programs}/pid; exec sleep 600");
        var promotion = Task.Run(() => Manager.TryCli("node", "promote", Other.Name));
        Wait.Until("the check runs", () => File.Exists($"{Manager.State}/preflight/etcd.pid") && File.Exists($"{_programs}/pid"));

        Manager.Kill();
        Assert.NotEqual(0, (await promotion).Code);
        Manager.Start();

        Wait.Until("its process has ended", () => !Directory.Exists($"/proc/{File.ReadAllText($"{_programs}/pid").Trim()}"));
        AssertUnchanged();
    }

    public void Dispose()
    {
        _cluster.Dispose();
        Directory.Delete(_programs, recursive: true);
    }

    private void AssertEachFaultRefuses(Func<CommandResult> addManager)
    {
        foreach (var node in _cluster.Nodes)
        {
            foreach (var (script, error) in Faults)
            {
                ReplaceEtcd(node, script);
                var refusal = addManager();
                Assert.True(refusal.Code != 0 && refusal.Error.Contains(error) && refusal.Error.Contains($"on {node.Name}, "),
                    refusal.ToString());
            }
            File.Delete(Etcd(node));
        }
        AssertUnchanged();
    }

    private void AssertUnchanged()
    {
        var report = Manager.Get("/v1/managers");
        Assert.Equal("sqlite", (string?)report["store"]);
        Assert.Single(report["managers"]!.AsArray());
        Assert.All(_cluster.Nodes, node => Assert.False(Directory.Exists($"{node.State}/preflight")));
        Manager.Cli("network", "create", "app");
    }

    private void JoinAsWorker() => Other.Cli("join", "--token", Manager.Cli("token", "show", "--quiet", "worker").Text, Manager.Address);

    private string Etcd(ClusterNode node) => $"{_programs}/{node.Name}/etcd";

    private void ReplaceEtcd(ClusterNode node, string script)
    {
        File.WriteAllText(Etcd(node), $"#!/bin/sh\n{script}\n");
        File.SetUnixFileMode(Etcd(node), UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
    }
}
