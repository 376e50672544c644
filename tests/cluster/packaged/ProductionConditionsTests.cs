using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Managers;

namespace OverlayNet.ClusterTests.Packaged;

/// <summary>Test clusters run as the package's unit runs the daemon, and the daemon works under those conditions.</summary>
public sealed class ProductionConditionsTests
{
    private static readonly string Unit = Path.Combine(Tree.Root, "tools/packaging/overlaynetd.service");

    // Without what tools/test adds to save time.
    static ProductionConditionsTests() => Environment.SetEnvironmentVariable("OVERLAYNET_DAEMON_ENVIRONMENT", null);

    [Fact]
    public void The_daemon_has_the_units_capabilities_umask_and_environment_and_clients_are_not_root()
    {
        using var cluster = Cluster.Start(1);
        var node = cluster.Nodes[0];

        Assert.Equal(Setting("UMask"), Status(node.Pid, "Umask"));
        Assert.Equal("1", Status(node.Pid, "NoNewPrivs"));
        // Neither SIGINT nor SIGQUIT, the unit's restart signal, is ignored.
        Assert.Equal(0, Convert.ToInt64(Status(node.Pid, "SigIgn"), 16) & 0b110);
        Assert.Equal(Capabilities(Environment.ProcessId).Intersect(Setting("CapabilityBoundingSet").ToLowerInvariant().Split(' ')),
            Capabilities(node.Pid));
        Assert.Equal(["LANG", "PATH"], Variables(node.Pid).Except(["DOTNET_ROOT"]));

        node.Cli("network", "create", "app");
        var client = cluster.Attach("client", node, "app");
        Assert.Equal(ClientUser.Id, client.Exec("busybox", "id", "-u").Text);
        Assert.StartsWith(client.Address!, client.Exec("getent", "ahostsv4", "client").Succeeded().Text, StringComparison.Ordinal);

        // As an earlier release left it.
        node.Stop();
        File.SetUnixFileMode($"/etc/netns/{client.Netns}/resolv.conf", UnixFileMode.UserRead | UnixFileMode.UserWrite);
        node.Start();
        Assert.StartsWith(client.Address!, client.Exec("getent", "ahostsv4", "client").Succeeded().Text, StringComparison.Ordinal);
    }

    [Fact]
    public void A_change_of_the_unit_reaches_the_tests_or_stops_them()
    {
        var unit = Path.GetTempFileName();
        try
        {
            File.WriteAllText(unit, "[Service]\nUMask=0027\nEnvironment=A=1 B=2\nCapabilityBoundingSet=CAP_KILL\n");
            Assert.Equal(["0027", "12", "CapEff:\t0000000000000020"],
                Commands.Run(Tree.Library("unit-exec"), unit, "sh", "-c", "umask; echo $A$B; grep CapEff /proc/self/status").Lines);

            File.AppendAllText(unit, "ProtectHome=yes\n");
            var refused = Commands.Run(Tree.Library("unit-exec"), unit, "true");
            Assert.Equal(2, refused.Code);
            Assert.Contains("ProtectHome is not supported", refused.Error, StringComparison.Ordinal);
        }
        finally
        {
            File.Delete(unit);
        }
    }

    [Fact]
    public void Files_have_the_same_modes_under_any_umask_and_etcd_gets_a_clean_environment()
    {
        using var cluster = Cluster.Lay(2);
        var (open, packaged) = (cluster.Nodes[0], cluster.Nodes[1]);
        foreach (var node in cluster.Nodes)
        {
            Directory.Delete(node.State);
            node.Configure("backup.interval: 0");
            // Nothing listens there, and etcd refuses to start with a variable that repeats one of its flags.
            File.WriteAllLines($"{node.Directory}/environment",
            [
                "HTTPS_PROXY=http://192.0.2.254:3128", "ETCD_NAME=stray", $"OVERLAYNET_DOCKER_PLUGIN={node.Directory}/new/plugins/p.sock",
                .. node == open ? ["sh", "-c", "umask 0; exec \"$0\" \"$@\""] : Array.Empty<string>(),
            ]);
            node.Start();
        }
        Assert.Equal("0000", Status(open.Pid, "Umask"));
        Cluster.Script("form", cluster.Directory);
        open.Cli("network", "create", "app");
        open.Cli("node", "promote", packaged.Name);
        ManagersCluster.UntilVoters(packaged, 2);

        foreach (var node in cluster.Nodes)
        {
            Assert.Equal(["ETCD_UNSUPPORTED_ARCH", "PATH"], Variables(ManagersCluster.EtcdPid(node)).Except(["PWD"]));
            var container = cluster.Attach($"c{node.Name}", node, "app");
            node.Cli("backup", "--output", $"{node.State}/copies/registry.backup");
            Assert.Equal([], Find(node.State, "(", "-type", "d", "!", "-perm", "700", "-o", "!", "-type", "d", "!", "-perm", "600", ")"));
            Assert.Equal(["755", "755", "660"], Commands.Run("find", $"{node.Directory}/new", "-printf", "%m\\n").Lines);
            Assert.Equal(["755", "644"], Commands.Run("find", $"/etc/netns/{container.Netns}", "-printf", "%m\\n").Lines);
        }
    }

    [Fact]
    public void Every_rename_in_the_state_directory_is_followed_by_an_fsync_of_its_directory()
    {
        using var cluster = Cluster.Lay(1);
        var node = cluster.Nodes[0];
        var trace = $"{node.Directory}/trace";
        node.Start();
        // One file for each thread, so that calls are in order.
        using var strace = BackgroundProcess.InHost("strace", "-ff", "-y", "-s", "300", "-o", trace, "-e",
            "trace=/^rename,fsync,fdatasync", "-p", Cluster.Number(node.Pid)).Says("attached");
        Cluster.Script("form", cluster.Directory);
        node.Cli("network", "create", "app");
        node.Cli("backup");
        Wait.Until("the snapshot is saved", () => File.Exists($"{node.State}/snapshot.json"));
        node.Stop();
        strace.End();

        var renamed = new HashSet<string>();
        foreach (var calls in Directory.GetFiles(node.Directory, "trace.*").Select(file => File.ReadAllLines(file)))
        {
            for (var i = 0; i < calls.Length; i++)
            {
                if (Regex.Match(calls[i], $"^rename.*\"({Regex.Escape(node.State)}[^\"]*)\"[^\"]*= 0$") is not { Success: true } call)
                    continue;
                renamed.Add(Path.GetFileName(call.Groups[1].Value));
                Assert.Matches($@"^fsync\(\d+<{Regex.Escape(Path.GetDirectoryName(call.Groups[1].Value)!)}>\) += 0",
                    calls.Skip(i + 1).First(line => !line.StartsWith("---", StringComparison.Ordinal)));
            }
        }
        Assert.Superset(new HashSet<string> { "identity", "node.pem", "snapshot.json" }, renamed);
    }

    [Theory]
    [InlineData(false, false)]
    [InlineData(false, true)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public void Log_lines_have_a_time_and_for_the_journal_a_priority(bool json, bool journal)
    {
        using var cluster = Cluster.Lay(1);
        var node = cluster.Nodes[0];
        // An address that the node does not have: an error, after a warning about the port.
        node.Configure($"log.json: {(json ? "true" : "false")}", "metrics.listen: 192.0.2.9:7376", "consul.listen: 192.0.2.9:7376");
        File.WriteAllText(node.LogFile, "");
        var stream = Commands.Run("stat", "-c", "%d:%i", journal ? node.LogFile : node.Directory).Text;
        File.WriteAllText($"{node.Directory}/environment", $"JOURNAL_STREAM={stream}\n");
        node.Start();
        Wait.Until("the daemon is ready", () => node.Log.Contains("ready on", StringComparison.Ordinal));
        node.Stop();

        var lines = File.ReadAllLines(node.LogFile);
        foreach (var (text, priority) in new[] { ("ready on", "<6>"), ("is also used by", "<4>"), ("cannot listen on", "<3>") })
            Assert.Equal(journal, lines.First(line => line.Contains(text, StringComparison.Ordinal)).StartsWith(priority));
        Assert.All(lines.Select(line => journal ? line[3..] : line), line =>
            Assert.Matches(@"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z( |$)", json ? (string)JsonNode.Parse(line)!["Timestamp"]! : line));
    }

    [Fact]
    public void A_port_clash_is_reported_by_whichever_listener_lost()
    {
        using var cluster = Cluster.Start(1, 4, "metrics.listen: 0.0.0.0:7374");
        var node = cluster.Nodes[0];
        Assert.Contains("warning: metrics.listen: 0.0.0.0:7374: TCP port 7374 is also used by floating VIPs",
            node.Cli("config", "check", $"{node.Directory}/config.yaml").Output, StringComparison.Ordinal);

        node.TryCli("vip", "create", "--address", "192.0.2.100/24", "--vrid", "7", "--interface", "eth0", "--priority", "node1=100",
            "--store-loss", "hold-all", "front");
        foreach (var command in new[] { ["vip", "explain", "front"], new[] { "doctor" } })
            Wait.Until($"{command[0]} names the port", () => node.TryCli(command).ToString().Contains("hold-all needs TCP port 7374"),
                seen: () => node.TryCli(command).ToString());

        node.Stop();
        node.Configure("consul.listen: 0.0.0.0:7373");
        node.Start();
        Wait.Until("status names the setting", () => JsonNode.Parse(node.TryCli("status", "--json").Output)!["parts"]!.AsArray()
            .Any(part => (string)part!["name"]! == "consul.listen" && !(bool)part["ok"]!));
        var doctor = node.TryCli("doctor");
        Assert.Equal(1, doctor.Code);
        Assert.Contains("cannot listen on 0.0.0.0:7373", doctor.Output, StringComparison.Ordinal);
    }

    [Fact]
    public void A_listener_on_the_apis_port_does_not_break_init_and_one_on_etcds_port_is_reported()
    {
        using var cluster = Cluster.Lay(2);
        var (first, second) = (cluster.Nodes[0], cluster.Nodes[1]);
        first.Configure("metrics.listen: 0.0.0.0:7373");
        second.Configure("metrics.listen: 192.0.2.2:7379");
        first.Start();
        second.Start();
        Cluster.Script("form", cluster.Directory);
        Assert.Contains("the API needs this port", first.TryCli("doctor").Output, StringComparison.Ordinal);
        Assert.DoesNotContain("metrics.listen", second.Status()["parts"]!.ToJsonString(), StringComparison.Ordinal);

        Assert.Contains("etcd cannot listen: tcp port 7379 is held by overlaynetd", first.TryCli("node", "promote", second.Name).Error);
        // A node that is down cannot be checked.
        second.Stop();
        first.Cli("node", "promote", second.Name);
        second.Start();

        Wait.Until("status names etcd's port", () => second.TryCli("status").Output.Contains("etcd needs the same port"),
            seen: () => second.TryCli("status").ToString());
    }

    [Fact]
    public void Config_check_reads_standard_input()
    {
        var check = Commands.Run("sh", "-c", "echo 'bad: 1' | \"$0\" config check /dev/stdin", Path.Combine(Tree.Out, "overlaynet"));

        Assert.Equal(2, check.Code);
        Assert.Contains("/dev/stdin, line 1: bad: there is no such setting", check.Error, StringComparison.Ordinal);
    }

    private static string Setting(string key) => File.ReadLines(Unit).Single(line => line.StartsWith($"{key}=")).Split('=', 2)[1];

    private static string Status(int pid, string field) =>
        File.ReadLines($"/proc/{pid}/status").Single(line => line.StartsWith($"{field}:")).Split('\t')[1];

    private static string[] Capabilities(int pid) => Commands.Run("capsh", $"--decode={Status(pid, "CapEff")}").Text.Split('=')[1].Split(',');

    private static IEnumerable<string> Variables(int pid) =>
        File.ReadAllText($"/proc/{pid}/environ").Split('\0', StringSplitOptions.RemoveEmptyEntries).Select(entry => entry.Split('=')[0])
            .Order(StringComparer.Ordinal);

    private static IReadOnlyList<string> Find(string directory, params string[] tests) =>
        Commands.Run("find", [directory, "-ignore_readdir_race", .. tests, "-printf", "%m %p\\n"]).Succeeded().Lines;
}
