using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Diagnosis;

/// <summary>Every check and program has a marker and fails, so that the daemon quotes it wherever it can.</summary>
public sealed class BundleCredentialTests
{
    [Fact]
    public void No_credential_is_in_a_bundle_while_it_is_in_use_or_afterwards()
    {
        using var cluster = Cluster.Start(1, 4, "consul.listen: 127.0.0.1:8500");
        var node = cluster.Nodes[0];
        var program = $"{cluster.Directory}/program";
        File.WriteAllText(program, "#!/bin/sh\necho MARK-output\nexit 1\n");
        File.SetUnixFileMode(program, UnixFileMode.UserRead | UnixFileMode.UserExecute);
        node.Cli("network", "create", "--subnet", "10.10.0.0/24", "app");
        Service("web", "http:/?key=MARK-query", "header=Authorization: Bearer MARK-header", "body=MARK-body");
        Service("db", "exec:echo MARK-exec; exit 1");
        Service("game", "udp:9", "send=MARK-send", "expect=MARK-expect");
        node.Cli("service", "create", "--network", "app", "--port", "80", "--backend", "192.0.2.254:80", "--health", "http:/MARK-path",
            "out");
        Vip("front", "51", "--on-takeover", program, "--track", $"script:{program} MARK-script,weight=-5",
            "--track", "cmdline:sleep MARK-cmdline,weight=-5", "--notify-script", $"{program} MARK-notify,user=root");
        Vip("back", "52", "--vrrp-version", "2", "--auth-pass", "MARKpass", "--track", $"command:{program} 'a b' MARK-command,user=root");
        Commands.In(node.Netns, "curl", "-sf", "-X", "PUT", "127.0.0.1:8500/v1/agent/service/register", "-d", """
            {"Name": "api", "Port": 9, "Tags": ["auth=MARK-tag"], "Meta": {"key": "MARK-meta"}, "Check": {"Notes": "MARK-notes",
            "HTTP": "http://me:MARK-user@127.0.0.1:9/MARK-url?MARK-query", "Header": {"Key": ["MARK-header"]}, "Interval": "1s"}}
            """).Succeeded();
        string Said() => node.Cli("events").Output + node.TryCli("vip", "explain", "back").Output + node.Log
            + File.ReadAllText($"{node.State}/snapshot.json");
        string[] quoted = ["contain 'MARK-body", "code 1: MARK-exec", "code 1: MARK-output", "MARK-script, sleep", "MARK-command is down",
            "MARK-notify INSTANCE", "MARK-url"];
        Wait.Until("all are quoted", () => Said() is var said && quoted.All(said.Contains), TimeSpan.FromSeconds(60), Said);

        AssertClean("running");
        node.Cli("vip", "rm", "front", "back");
        node.Cli("service", "update", "--health", "none", "db");
        node.Cli("service", "update", "--health", "tcp", "web");
        AssertClean("removed");
        node.Kill();
        AssertClean("dead");

        void Service(string name, string check, params string[] options)
        {
            node.Cli(["service", "create", "--network", "app", "--port", "80", "--label", "note=MARK-label", "--health", check,
                "--health-interval", "200ms", "--health-timeout", "200ms", .. options.Select(one => $"--health-option={one}"), name]);
            cluster.Attach($"{name}1", node, "app", name).Serve(80);
        }

        void Vip(string name, string id, params string[] more) => node.Cli(["vip", "create", "--mode", "vrrp", "--address",
            $"192.0.2.{id}/24", "--vrid", id, "--interface", "eth0", "--priority", "node1=100", .. more, name]);

        void AssertClean(string name)
        {
            var directory = Directory.CreateDirectory($"{cluster.Directory}/{name}").FullName;
            node.Cli("bundle", "--state", node.State, $"{directory}.tgz");
            Commands.Run("tar", "-xzf", $"{directory}.tgz", "-C", directory).Succeeded();
            Assert.Contains("with code 1: REDACTED", File.ReadAllText($"{directory}/overlaynet-node1/events.ndjson"));
            var found = Commands.Run("grep", "-ro", ".\\{0,100\\}MARK.\\{0,20\\}", directory);
            Assert.True(found.Code == 1, found.Output);
        }
    }
}
