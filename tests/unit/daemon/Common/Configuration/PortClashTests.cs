using OverlayNet.Daemon.Configuration;
using OverlayNet.TestHarness;

namespace OverlayNet.UnitTests.Daemon.Configuration;

public sealed class PortClashTests
{
    [Theory]
    [InlineData("--metrics-listen 0.0.0.0:7374", "hold-all")]
    [InlineData("--metrics-listen [::]:7373", "the API")]
    [InlineData("--consul-listen 192.0.2.1:7379 --node-address 192.0.2.1", "manager.etcdClientPort")]
    [InlineData("--consul-listen 192.0.2.1:7380", "manager.etcdPeerPort")]
    [InlineData("--listen-port 9000 --metrics-listen 0.0.0.0:9001", "hold-all")]
    [InlineData("--metrics-listen 127.0.0.1:8500 --consul-listen 0.0.0.0:8500", "used by metrics.listen")]
    public void A_port_that_two_listeners_need_is_named(string flags, string other) =>
        Assert.Contains(other, Assert.Single(Clashes(flags)), StringComparison.Ordinal);

    [Theory]
    [InlineData("--metrics-listen 127.0.0.1:7374")]
    [InlineData("--metrics-listen 192.0.2.9:7374 --node-address 192.0.2.1")]
    [InlineData("--listen-port 9000 --metrics-listen 0.0.0.0:7374")]
    [InlineData("--metrics-listen 127.0.0.1:8500 --consul-listen 192.0.2.1:8500")]
    public void Other_addresses_and_ports_are_fine(string flags) => Assert.Empty(Clashes(flags));

    [Theory]
    [InlineData("docs/reference/metrics.md")]
    [InlineData("docs/reference/settings.md")]
    [InlineData("tools/packaging/overlaynetd.yaml")]
    public void The_examples_port_is_free_on_any_address(string file)
    {
        var example = System.Text.RegularExpressions.Regex.Match(
            File.ReadAllText(Path.Combine(Tree.Root, file)), @"metrics\.listen: \S+:(\d+)");

        Assert.Empty(Clashes($"--metrics-listen 0.0.0.0:{example.Groups[1].Value}"));
    }

    private static IEnumerable<string> Clashes(string flags) =>
        PortClashes.Of(ConfigurationLoader.Load(["--config", "/dev/null", .. flags.Split(' ')], new Dictionary<string, string>()));
}
