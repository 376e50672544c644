using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Managers;

namespace OverlayNet.ClusterTests.Managers;

/// <summary>
/// Managers whose etcd is exchanged for Debian testing's, one after the other, as an upgrade of the distribution does it.
/// Optional: it fetches a Debian testing (<c>tools/test soak EtcdVersions</c>), which takes debootstrap and a mirror.
/// </summary>
[Trait("Category", "Soak")]
public sealed class EtcdVersionsTests(ITestOutputHelper output)
{
    [Fact]
    public void Managers_go_to_the_next_etcd_one_by_one_under_writes_and_answer_soon_after_a_restore()
    {
        var directory = Directory.CreateTempSubdirectory("overlaynet-test-etcd-").FullName;
        try
        {
            // Alone: everything else that the daemon runs is this machine's.
            var newer = Path.Combine(directory, "etcd");
            File.Copy(Path.Combine(OtherRoot.Testing, "usr", "bin", "etcd"), newer);
            output.WriteLine($"from {Version("etcd")} to {Version(newer)}");
            Assert.NotEqual(Version("etcd"), Version(newer));

            using var managers = new ManagersCluster(workers: 1);
            var client = managers.Populate(managers.Nodes[3]);
            ManagersCluster.UntilVoters(managers.Nodes[0], 3);
            Wait.Until("the service answers", () => client.Exec("curl", "-s", "-m", "2", "http://web/").Code == 0);
            var steady = client.AskSteadily("http://web/");
            using var writer = new SteadyWriter("during", managers.Nodes.Take(3));
            foreach (var node in managers.Nodes.Take(3))
            {
                var pid = ManagersCluster.EtcdPid(node);
                node.Stop();
                ManagersCluster.Signal(pid, "TERM");
                Wait.Until($"the etcd of {node.Name} has ended", () => !Directory.Exists($"/proc/{Cluster.Number(pid)}"));
                File.WriteAllText($"{node.Directory}/environment", $"PATH={directory}:{Environment.GetEnvironmentVariable("PATH")}\n");
                node.Start();
                ManagersCluster.UntilVoters(node, 3);
                Assert.Equal(newer, File.ResolveLinkTarget($"/proc/{Cluster.Number(ManagersCluster.EtcdPid(node))}/exe",
                    returnFinalTarget: false)?.FullName);
            }
            writer.Stop();
            var known = managers.Nodes[0].CliJson("network", "ls").AsArray().Select(network => (string?)network!["name"]).ToHashSet();
            Assert.NotEmpty(writer.Acknowledged);
            Assert.DoesNotContain(writer.Acknowledged, name => !known.Contains(name));

            var backup = Path.Combine(directory, "backup");
            managers.Nodes[1].Cli("backup", "--output", backup);
            managers.Nodes[1].Cli("restore", "--force", backup);
            foreach (var node in managers.Nodes.Take(3))
                ManagersCluster.UntilVoters(node, 3, TimeSpan.FromSeconds(30));
            var result = steady.Finish();
            Assert.True(result.Failed == 0, string.Join('\n', result.Errors));
        }
        finally
        {
            Directory.Delete(directory, recursive: true);
        }
    }

    private static string Version(string program) => Commands.Run(program, "--version").Succeeded().Text.Split('\n')[0];
}
