using System.Text.Json.Nodes;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Managers;

namespace OverlayNet.ClusterTests.Managers;

/// <summary>The registry in an etcd that somebody else runs, outside the cluster, over mutual TLS.</summary>
public sealed class ExternalStoreTests
{
    [Fact]
    public void Managers_share_an_etcd_that_somebody_else_runs()
    {
        using var cluster = Cluster.Lay(2);
        var nodes = cluster.Nodes;
        var pki = $"{cluster.Directory}/pki";
        Directory.CreateDirectory(pki);
        Certificates(pki);
        StartEtcd(cluster, pki);
        foreach (var node in nodes)
        {
            File.AppendAllText($"{node.Directory}/config.yaml",
                $"store: etcd://{Cluster.OutsideAddress}:2379\netcd.ca: {pki}/ca.pem\netcd.cert: {pki}/client.pem\n" +
                    $"etcd.key: {pki}/client.key\n");
            node.Start();
        }
        nodes[0].Cli("init", "--address", nodes[0].Address, "--name", "node1");
        nodes[1].Cli("join", "--token", nodes[0].Cli("token", "show", "--quiet", "manager").Text, "--address", nodes[1].Address, "--name",
            "node2", nodes[0].Address);
        Assert.Equal("etcd", (string)ManagersCluster.Managers(nodes[1])["store"]!);
        Assert.False(File.Exists($"{nodes[0].State}/registry.db"));
        Assert.False(File.Exists($"{nodes[0].State}/etcd.pid"));
        nodes[0].Cli("network", "create", "--subnet", "10.10.0.0/24", "app");
        nodes[1].Cli("service", "create", "--network", "app", "--port", "80", "web");
        File.WriteAllText($"{cluster.Directory}/wide.yaml",
            $"services:\n  wide: {{network: app, ports: [{string.Join(", ", Enumerable.Range(2000, 1100).Select(n => $"'{n}:{n}'"))}]}}");
        var wide = nodes[0].TryCli("apply", "--dry-run", "-f", $"{cluster.Directory}/wide.yaml");
        Assert.Equal(2, wide.Code);
        Assert.Matches("wide.yaml:2:.*limit of 1023 keys", wide.Error);
        cluster.AddBackend("web2", nodes[1], "app", "web");
        var client = cluster.Attach("client1", nodes[0], "app");
        Assert.Equal(20, client.Ask("http://web/", 20).Count);

        // Two managers tolerate the loss of one: the majority is etcd's own affair.
        nodes[0].Kill();
        nodes[1].Cli("network", "create", "--subnet", "10.11.0.0/24", "alone");
        nodes[0].Start();
        Wait.Until("the manager is back", () => nodes[0].TryCli("network", "ls").Output.Contains("alone", StringComparison.Ordinal));

        // etcd away: refused and stale, names and VIPs go on; back: as before.
        Cluster.Script("reap", cluster.Directory, "etcd");
        Assert.Equal(1, nodes[0].TryCli("network", "create", "--subnet", "10.12.0.0/24", "refused").Code);
        Assert.Equal(20, client.Ask("http://web/", 20).Count);
        StartEtcd(cluster, pki);
        Wait.Until("writes pass again", () => nodes[0].TryCli("network", "create", "--subnet", "10.13.0.0/24", "again").Code == 0);
        nodes[0].Cli("backup", "--output", $"{cluster.Directory}/backup");
        Assert.Contains("in an external etcd", nodes[0].TryCli("recover").Error, StringComparison.Ordinal);
        // Without the client certificate nobody gets in.
        Assert.NotEqual(0, Commands.AsRootIn(nodes[0].Netns, "curl", "-s", "--max-time", "5", "--cacert", $"{pki}/ca.pem",
            $"https://{Cluster.OutsideAddress}:2379/health").Code);
    }

    [Fact]
    public void Renewed_certificates_foreign_keys_compaction_and_a_rollback_need_no_restart()
    {
        using var cluster = Cluster.Lay(1);
        var (node, pki) = (cluster.Nodes[0], Directory.CreateDirectory($"{cluster.Directory}/pki").FullName);
        var data = $"{cluster.Directory}/their-etcd";
        Certificates(pki);
        StartEtcd(cluster, pki);
        Wait.Until("etcd answers", () => Etcdctl("endpoint", "health").Code == 0);
        node.Configure($"store: etcd://{Cluster.OutsideAddress}:2379", $"etcd.ca: {pki}/ca.pem", $"etcd.cert: {pki}/client.pem",
            $"etcd.key: {pki}/client.key");
        node.Start();
        node.Cli("init", "--address", node.Address, "--name", "node1");
        node.Cli("network", "create", "--subnet", "10.10.0.0/24", "app");
        node.Cli("service", "create", "--network", "app", "--port", "80", "web");

        var before = Received();
        for (var i = 0; i < 20; i++)
            Etcdctl("put", "/another-program/key", new string('x', 100_000)).Succeeded();
        Recovery.Converge(node, [node]);
        Assert.InRange(Received() - before, 0, 1_000_000);

        Recovery.UntilStatus(node, "auto-compaction");
        Etcdctl("compact", "3").Succeeded();
        Wait.Until("the compaction is noticed", () => !Recovery.Status(node).Contains("auto-compaction", StringComparison.Ordinal));

        Cluster.Script("reap", cluster.Directory, "etcd");
        Recovery.UntilStatus(node, "the external etcd does not answer");
        Commands.Run("cp", "-a", data, $"{data}.saved").Succeeded();
        Certificates(pki, days: "-1");
        Recovery.UntilStatus(node, "the certificate in etcd.cert expired");
        Certificates(pki);
        StartEtcd(cluster, pki);
        Recovery.Converge(node, [node]);

        cluster.AddBackend("web1", node, "app", "web");
        using var traffic = Recovery.Traffic(cluster.Attach("client", node, "app"), "web");
        Cluster.Script("reap", cluster.Directory, "etcd");
        Directory.Delete(data, recursive: true);
        Directory.Move($"{data}.saved", data);
        StartEtcd(cluster, pki);
        Recovery.Keep(node);
        Recovery.UntilStatus(node, "the cluster state was rolled back");
        Recovery.Converge(node, [node]);
        Recovery.AssertUninterrupted(traffic);

        foreach (var command in (string[])["user add root:root", "user grant-role root root", "user add client:client", "role add ours",
            "user grant-role client ours", "role grant-permission ours --prefix read /overlaynet/", "auth enable"])
            Etcdctl(command.Split(' ')).Succeeded();
        Assert.Equal(1, node.TryCli("network", "create", "denied").Code);
        Recovery.UntilStatus(node, "needs readwrite permission");
        Etcdctl("--user", "root:root", "role", "grant-permission", "ours", "--prefix", "readwrite", "/overlaynet/").Succeeded();
        Wait.Until("the error ends by itself", () => !Recovery.Status(node).Contains("readwrite", StringComparison.Ordinal));

        long Received() => long.Parse(Commands.In(node.Netns, "cat", "/sys/class/net/eth0/statistics/rx_bytes").Text,
            System.Globalization.CultureInfo.InvariantCulture);
        CommandResult Etcdctl(params string[] arguments) => ExternalStoreTests.Etcdctl(cluster, pki, arguments);
    }

    [Theory]
    [InlineData(false, false)]
    [InlineData(false, true)]
    [InlineData(true, true)]
    public void A_rollback_is_noticed_after_other_programs_have_passed_its_revision(bool stopsManager, bool compacts)
    {
        using var cluster = Cluster.Lay(2);
        var (manager, worker) = (cluster.Nodes[0], cluster.Nodes[1]);
        var (pki, data) = (Directory.CreateDirectory($"{cluster.Directory}/pki").FullName, $"{cluster.Directory}/their-etcd");
        Certificates(pki);
        Restart(() => { });
        manager.Configure($"store: etcd://{Cluster.OutsideAddress}:2379", $"etcd.ca: {pki}/ca.pem", $"etcd.cert: {pki}/client.pem",
            $"etcd.key: {pki}/client.key");
        Array.ForEach([manager, worker], node => node.Start());
        manager.Cli("init");
        worker.Cli("join", "--token", Recovery.Token(manager), manager.Address);
        manager.Cli("network", "create", "app");
        manager.Cli("service", "create", "--network", "app", "--port", "80", "web");
        Restart(() => Commands.Run("cp", "-a", data, $"{data}.saved").Succeeded());
        Recovery.Converge(manager, cluster.Nodes);
        Assert.DoesNotContain("rolled back", Recovery.Status(manager), StringComparison.Ordinal);
        cluster.AddBackend("web1", worker, "app", "web");
        using var traffic = Recovery.Traffic(cluster.Attach("client", manager, "app"), "web");
        Recovery.Converge(manager, cluster.Nodes);
        if (stopsManager)
        {
            // An interruption without a later change.
            var revision = (long)manager.Status()["registryRevision"]!;
            Restart(() => { });
            Wait.Until("a timeline begins", () => (long)manager.Status()["registryRevision"]! > revision);
        }
        var passed = (long)manager.Status()["registryRevision"]! + 5;
        if (stopsManager)
            manager.Stop();
        var reconnect = Recovery.BlockPorts(manager, "2379");

        Restart(() => Commands.Run("sh", "-c", "rm -r $0 && mv $0.saved $0", data).Succeeded());
        while ((long)JsonNode.Parse(Etcdctl(cluster, pki, "put", "-w", "json", "/other", "x").Output)!["header"]!["revision"]! < passed)
            continue;
        if (compacts)
            Etcdctl(cluster, pki, "compact", $"{passed}").Succeeded();
        // A manager's write may reach the restored etcd before the manager has read it again.
        if (!stopsManager)
            Etcdctl(cluster, pki, "put", "/overlaynet/k/trace", "").Succeeded();
        reconnect();
        if (stopsManager)
            manager.Start();

        Recovery.Take(manager, worker);
        Recovery.Converge(manager, cluster.Nodes);
        Recovery.AssertUninterrupted(traffic);

        void Restart(Action meanwhile)
        {
            if (Directory.Exists(data))
                Cluster.Script("reap", cluster.Directory, "etcd");
            meanwhile();
            StartEtcd(cluster, pki);
            Wait.Until("etcd answers", () => Etcdctl(cluster, pki, "endpoint", "health").Code == 0);
        }
    }

    [Fact]
    public void Expired_managers_learn_from_the_external_etcd_that_they_were_demoted_or_removed()
    {
        using var cluster = Cluster.Lay(3);
        var (manager, demoted, removed) = (cluster.Nodes[0], cluster.Nodes[1], cluster.Nodes[2]);
        var pki = Directory.CreateDirectory($"{cluster.Directory}/pki").FullName;
        Certificates(pki);
        StartEtcd(cluster, pki);
        foreach (var node in cluster.Nodes)
        {
            node.Configure($"store: etcd://{Cluster.OutsideAddress}:2379", $"etcd.ca: {pki}/ca.pem", $"etcd.cert: {pki}/client.pem",
                $"etcd.key: {pki}/client.key", "manager.certificateLife: 40s");
            node.Start();
            node.Cli(node == manager ? ["init"] : ["join", "--token", Recovery.Token(manager, "manager"), manager.Address]);
        }
        Array.ForEach([demoted, removed], node => node.Stop());
        manager.Cli("node", "demote", "node2");
        manager.Cli("node", "rm", "--force", "node3");
        Recovery.UntilExpired(demoted, removed);

        Array.ForEach([demoted, removed], node => node.Start());

        Recovery.UntilStatus(removed, "this node was removed from the cluster; use 'overlaynet leave --force'");
        removed.Cli("leave", "--force");
        Recovery.UntilStatus(demoted, "this node was demoted");
        Recovery.UntilStatus(demoted, $"--token TOKEN {manager.Address}");
        Recovery.Repair(demoted, "join", manager);
        Recovery.Converge(manager, [manager, demoted]);
        Assert.Equal("worker", (string)demoted.Status()["role"]!);
    }

    private static CommandResult Etcdctl(Cluster cluster, string pki, params string[] arguments) =>
        Commands.AsRootIn(cluster.Outside, "env",
        [
            "-i", "etcdctl", "--endpoints", $"https://{Cluster.OutsideAddress}:2379", "--cacert", $"{pki}/ca.pem",
            "--cert", $"{pki}/client.pem", "--key", $"{pki}/client.key", .. arguments,
        ]);

    private static void StartEtcd(Cluster cluster, string pki) =>
        Cluster.Script("spawn", cluster.Directory, "etcd", cluster.Outside, "env", "ETCD_UNSUPPORTED_ARCH=arm64", "etcd",
            "--name", "theirs", "--data-dir", $"{cluster.Directory}/their-etcd", "--max-txn-ops", "1024", "--logger", "zap", "--log-level",
            "error",
            "--listen-client-urls", $"https://{Cluster.OutsideAddress}:2379", "--advertise-client-urls",
            $"https://{Cluster.OutsideAddress}:2379",
            "--listen-peer-urls", "http://127.0.0.1:2380", "--initial-advertise-peer-urls", "http://127.0.0.1:2380", "--initial-cluster",
            "theirs=http://127.0.0.1:2380",
            "--client-cert-auth", "--trusted-ca-file", $"{pki}/ca.pem", "--cert-file", $"{pki}/server.pem", "--key-file",
            $"{pki}/server.key");

    private static void Certificates(string pki, string days = "2")
    {
        Commands.Run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "2",
            "-subj", "/CN=their CA", "-keyout", $"{pki}/ca.key", "-out", $"{pki}/ca.pem").Succeeded();
        foreach (var (name, extensions) in new[] { ("server", $"subjectAltName=IP:{Cluster.OutsideAddress}"),
            ("client", "extendedKeyUsage=clientAuth") })
        {
            Commands.Run("openssl", "req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-subj", $"/CN={name}",
                "-keyout", $"{pki}/{name}.key", "-out", $"{pki}/{name}.csr").Succeeded();
            File.WriteAllText($"{pki}/{name}.ext", extensions + "\n");
            Commands.Run("openssl", "x509", "-req", "-days", days, "-in", $"{pki}/{name}.csr", "-CA", $"{pki}/ca.pem", "-CAkey",
                $"{pki}/ca.key", "-CAcreateserial", "-extfile", $"{pki}/{name}.ext", "-out", $"{pki}/{name}.pem").Succeeded();
        }
    }
}
