using System.Net;
using OverlayNet.GuestTests.Framework;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Failover;

namespace OverlayNet.GuestTests.Vip;

/// <summary>
/// keepalived's own samples with a <c>virtual_server</c>. What keepalived writes into IPVS, as ipvsadm reads it, says which servers must
/// answer which addresses once a node runs the file's import.
/// </summary>
[Trait(GuestKernel.Needs, GuestKernel.Speed)]
public sealed class ImportedVirtualServersTests(ITestOutputHelper output)
{
    private static readonly string Servers = Tree.Library("real_servers.py");

    // Firewall marks are refused by the importer.
    public static TheoryData<string> Samples() =>
        [.. KeepalivedSamples.With("virtual_server ").Except(KeepalivedSamples.With("virtual_server fwmark"))];

    [Fact]
    public void A_group_of_virtual_servers_is_served_as_keepalived_serves_it() => Compare("keepalived.conf.virtual_server_group");

    [Theory]
    [MemberData(nameof(Samples))]
    [Trait("Category", "Soak")]
    public void Every_sample_is_served_as_keepalived_serves_it(string sample) => Compare(sample);

    private void Compare(string sample)
    {
        using var cluster = Cluster.Start(1);
        var node = cluster.Nodes[0];
        var table = TableOf(KeepalivedSamples.Text(sample), cluster.AddContainer("director", node).Netns);
        var real = table.Select(row => row.Real).Distinct().ToList();
        Ip(cluster.Outside, real.Select(server => $"addr replace {server.Address} dev lo"));
        var pem = $"{cluster.Directory}/server.pem";
        Commands.Run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=server",
            "-keyout", pem, "-out", pem).Succeeded();
        // Some samples check port 80 or 444 of servers that work on another.
        var places = real.SelectMany(server => new[] { server.Port, 80, 444 }.Select(port => $"{new IPEndPoint(server.Address, port)}"));
        using var servers = BackgroundProcess.In(cluster.Outside, Servers, ["serve", pem, .. places.Distinct()]);
        servers.Says("running");
        // One sample has a virtual address that is also a real server's, which no director can serve.
        table.RemoveAll(row => real.Exists(server => server.Address.Equals(row.Virtual.Address)));
        Ip(cluster.Outside, [$"route add default via {node.Address}", $"route add default via {node.Address6}"]);

        KeepalivedSamples.Apply(sample, node);
        // As with keepalived, an address that no vrrp_instance has is the host's to configure.
        var floating = node.Cli("vip", "ls", "--json").Output.Split('"', '/');
        Ip(node.Netns,
            table.Select(row => $"{row.Virtual.Address}").Except(floating).Select(address => $"addr add {address} dev lo"));

        var exported = node.Cli("export").Output;
        Assert.All(real, server => Assert.Contains($"{server}", exported, StringComparison.Ordinal));
        foreach (var port in table.GroupBy(row => (row.Protocol, row.Virtual.Port)))
        {
            var asked = port.Select(row => $"{row.Virtual}").Distinct().ToList();
            CommandResult? answers = null;
            Wait.Until($"{port.Key} is answered",
                () => (answers = Commands.In(cluster.Outside, Servers, ["ask", port.Key.Protocol, .. asked])).Code == 0,
                TimeSpan.FromSeconds(90), () => $"{answers}{exported}{node.Log}");
            Assert.Subset(port.Select(row => $"{row.Real}").ToHashSet(), answers!.Lines.ToHashSet());
            output.WriteLine($"{string.Join(' ', asked)} answered by {string.Join(' ', answers.Lines.Distinct())}");
        }
    }

    /// <summary>What keepalived makes of a configuration while it takes every real server for healthy.</summary>
    private static List<(string Protocol, IPEndPoint Virtual, IPEndPoint Real)> TableOf(string configuration, string netns)
    {
        // No server answers here: none is left out before its first check (alpha), and that check is far off (warmup).
        var lines = configuration.Split('\n').Where(line => line.Trim() != "alpha")
            .Select(line => line.TrimStart().StartsWith("delay_loop", StringComparison.Ordinal) ? "delay_loop 4000\nwarmup 4000" : line);
        using var keepalived = new Keepalived($"/run/netns/{netns}", string.Join('\n', lines), part: "--check");
        Wait.Until("keepalived has filled IPVS", () => keepalived.Log.Any(line => line.Contains("Activating", StringComparison.Ordinal)),
            seen: () => string.Join('\n', keepalived.Log));
        var table = Commands.In(netns, "ipvsadm", "-Sn").Succeeded().Lines.Select(line => line.Split(' '))
            .Where(words => words is ["-a", "-t" or "-u", ..])
            .Select(words => (words[1] == "-t" ? "tcp" : "udp", IPEndPoint.Parse(words[2]), IPEndPoint.Parse(words[4]))).ToList();
        Assert.NotEmpty(table);
        return table;
    }

    private static void Ip(string netns, IEnumerable<string> commands)
    {
        foreach (var command in commands)
            Commands.Run("ip", ["-n", netns, .. command.Split(' ')]).Succeeded();
    }
}
