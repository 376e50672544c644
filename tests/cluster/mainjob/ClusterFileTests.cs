using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.MainJob;

/// <summary>A cluster is kept in files: written out, applied again, killed half-way, by two people at once.</summary>
public sealed class ClusterFileTests : IDisposable
{
    private const int Differs = 3, Many = 120;

    private const string Everything =
        """
        name: shop
        networks:
          app: {subnet: 10.61.0.0/24, subnet6: "fd00:61::/64", labels: {team: blue}}
        services:
          web:
            network: app
            ports: ["8080:80", 443]
            health: http:/
            health-options: [status=200-299, "header=X-A: 1"]
            aliases: [www]
            drain: 5
          db: {network: app, endpoint-mode: dnsrr, port: 5432}
        vips:
          front: {address: 192.0.2.100/24, vrid: 51, interface: eth0, priorities: {node1: 150, node2: 100}, service: web, port: 80, track: "process:overlaynetd,weight=5"}
          plain: {address: 192.0.2.101/24, vrid: 52, interface: eth0, mode: vrrp, priorities: {node1: 90, node2: 80}, vrrp-version: 2, auth-pass: "1111"}

        """;

    private readonly Cluster _cluster = Cluster.Start(nodes: 2);

    private ClusterNode Manager => _cluster.Nodes[0];

    public void Dispose() => _cluster.Dispose();

    [Fact]
    public void What_is_written_out_changes_nothing_and_what_is_left_out_goes()
    {
        var file = Write("cluster.yaml", Everything);
        Assert.Equal(Differs, Manager.TryCli("apply", "--dry-run", "-f", file).Code);
        Assert.Equal("[]", Manager.Cli("network", "ls", "--json").Text);
        Manager.Cli("apply", "-f", file);
        _cluster.AddBackend("web1", _cluster.Nodes[1], "app", "web");

        // As it was written, and as the cluster says it.
        var exported = Write("exported.yaml", Manager.Cli("export").Output);
        foreach (var same in new[] { file, exported })
            Assert.Contains("nothing to do; 5 unchanged", Manager.Cli("apply", "--dry-run", "-f", same).Output,
                StringComparison.Ordinal);

        // With a mistake, and with something in use that is to go, nothing at all is done.
        var broken = Manager.TryCli("apply", "-f",
            Write("broken.yaml", Everything.Replace("drain: 5", "drain: soon", StringComparison.Ordinal)));
        Assert.Equal(2, broken.Code);
        Assert.Contains("broken.yaml:11:12: drain 'soon'", broken.Error, StringComparison.Ordinal);
        var empty = Write("empty.yaml", "name: shop\n");
        var inUse = Manager.TryCli("apply", "--prune", "-f", empty);
        Assert.Equal(2, inUse.Code);
        Assert.Contains("web1", inUse.Error, StringComparison.Ordinal);
        Assert.Equal(2, Manager.CliJson("vip", "ls").AsArray().Count);

        _cluster.Containers[0].Dispose();
        _cluster.Nodes[1].TryCli("detach", "web1");
        Manager.Cli("apply", "--prune", "-f", empty);
        Assert.Equal("[]", Manager.Cli("network", "ls", "--json").Text);
    }

    [Fact]
    public void Killed_half_way_or_by_two_at_once_it_ends_right()
    {
        string Services(int port) => "networks:\n  many: {subnet: 10.62.0.0/22}\nservices:\n" + string.Concat(
            Enumerable.Range(1, Many).Select(number => $"  s{Cluster.Number(number)}: {{network: many, port: {Cluster.Number(port)}}}\n"));
        var (one, two) = (Write("one.yaml", Services(80)), Write("two.yaml", Services(81)));
        using (var apply = Apply(one))
        {
            Wait.Until("the first services", () => Manager.CliJson("service", "ls").AsArray().Count > 0);
            apply.Kill();
        }
        Manager.Cli("apply", "-f", one);
        Assert.Equal(0, Manager.TryCli("apply", "--dry-run", "-f", one).Code);
        Assert.Equal(Many, Manager.CliJson("service", "ls").AsArray().Count);

        // Whoever comes second is told where it ended, and repeats: then all of it is as that file says.
        using var first = Apply(two);
        var second = Manager.TryCli("apply", "-f", one);
        Wait.Until("the other's end", () => first.Ended);
        Assert.True(second.Code == 0 || second.Error.Contains("command was running", StringComparison.Ordinal), second.ToString());
        Manager.Cli("apply", "-f", one);
        Assert.Equal(0, Manager.TryCli("apply", "--dry-run", "-f", one).Code);
    }

    private BackgroundProcess Apply(string file) =>
        BackgroundProcess.InHost(Path.Combine(Tree.Out, "overlaynet"), "--socket", Manager.Socket, "apply", "-f", file);

    private string Write(string name, string text)
    {
        var file = Path.Combine(_cluster.Directory, name);
        File.WriteAllText(file, text);
        return file;
    }
}
