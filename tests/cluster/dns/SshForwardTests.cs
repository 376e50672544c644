using System.Text.RegularExpressions;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Dns;

/// <summary>The command of docs/guides/publishing.md that reaches an unpublished service from a laptop.</summary>
public sealed class SshForwardTests
{
    [Fact]
    public void A_node_without_the_database_forwards_to_its_full_name_and_to_an_internal_network_that_it_lists()
    {
        using var cluster = Cluster.Start(2);
        var (gateway, other) = (cluster.Nodes[0], cluster.Nodes[1]);
        var guide = File.ReadAllText(Path.Combine(Tree.Root, "docs/guides/publishing.md"));
        gateway.Cli("network", "create", "app");
        gateway.Cli("network", "create", "--internal", "back");
        foreach (var network in (string[])["app", "back"])
        {
            gateway.Cli("service", "create", "--network", network, "--port", "5432", "db");
            cluster.Attach($"db-{network}", other, network, "db").Serve(5432);
        }
        gateway.Stop();
        gateway.Configure(Regex.Match(guide, "`(host.networks: .*?)`").Groups[1].Value);
        gateway.Start();
        // Only for the programs that start from now on. HostServerTests has the manual's setups.
        File.WriteAllText($"{Directory.CreateDirectory($"/etc/netns/{gateway.Netns}").FullName}/resolv.conf", "nameserver 169.254.53.53\n");
        using var sshd = new SshServer(gateway.Netns);

        foreach (var network in (string[])["app", "back"])
        {
            var command = Regex.Match(guide, "^ssh .*$", RegexOptions.Multiline).Value.Replace("USER", "root")
                .Replace(".app.", $".{network}.");
            using var laptop = BackgroundProcess.In(cluster.Outside, "env", [sshd.ClientPath, .. command.Split(' ')]);

            Wait.Until($"the database on {network} answers", () => Commands.In(cluster.Outside, "curl", "-sm", "3", "127.0.0.1:5432").Text
                .StartsWith($"db-{network} ", StringComparison.Ordinal), seen: () => laptop.Output);
        }
    }
}
