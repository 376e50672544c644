namespace OverlayNet.TestHarness;

/// <summary>
/// A dual-stack network with everything that a new container must reach with its first packet: a service of each balancer, another
/// container, and a host outside. The client is <c>first_packet.c</c>, which makes one attempt at each.
/// </summary>
public sealed class FirstPacketNetwork : IDisposable
{
    private static readonly Lazy<string> Built = new(() => StaticProgram.Build("tests/harness/first_packet.c"));
    private static int _count;
    private readonly BackgroundProcess _outside;
    private readonly string _id;

    /// <param name="serverNode">Where the backends run.</param>
    /// <param name="balancers">One service for each.</param>
    /// <param name="options">Of <c>network create</c>.</param>
    public FirstPacketNetwork(Cluster cluster, ClusterNode serverNode, string[] balancers, params string[] options)
    {
        var number = Interlocked.Increment(ref _count);
        var outsidePort = Cluster.Number(7000 + number);
        _id = Cluster.Number(number);
        Name = $"first{_id}";
        cluster.Nodes[0].Cli(["network", "create", "--subnet", $"{Address4(0)}/24", "--subnet6", $"{Address6(0)}/64", .. options, Name]);
        List<string> names = [], others = [];
        foreach (var balancer in balancers)
        {
            var service = cluster.Nodes[0].CliJson("service", "create", "--network", Name, "--port", "80", "--port", "80/udp",
                "--balancer", balancer, balancer);
            var server = cluster.Attach($"{Name}-{balancer}", serverNode, Name, balancer);
            server.Start(Client, "serve", "80").Says("running");
            Vips.AddRange([(string)service["vip4"]!, (string)service["vip6"]!]);
            names.AddRange([$"tcp,{balancer},80", $"tcp,{server.Name},80"]);
            others = [.. Both(server.Address!, "80"), .. Both(server.Address6!, "80")];
        }
        _outside = BackgroundProcess.In(cluster.Outside, Client, "serve", outsidePort).Says("running");
        Targets =
        [
            .. Vips.SelectMany(vip => Both(vip, "80")), .. names, .. others,
            .. options.Contains("--internal") ? [] : Both(Cluster.OutsideAddress, outsidePort).Concat(Both("2001:db8:51::1", outsidePort)),
        ];
    }

    /// <summary>Path of the client.</summary>
    public static string Client => Built.Value;

    public string Name { get; }

    /// <summary>Those of all services, in both families.</summary>
    public List<string> Vips { get; } = [];

    /// <summary>The client's arguments.</summary>
    public IReadOnlyList<string> Targets { get; }

    /// <summary>Fails unless the client's output has an answer from each target, and nothing else.</summary>
    /// <param name="targets">Null: <see cref="Targets"/>.</param>
    public void AssertAllAnswered(string output, IEnumerable<string>? targets = null)
    {
        var lines = output.Split('\n', StringSplitOptions.RemoveEmptyEntries);
        Assert.True(lines.All(line => line.Split(' ') is [_, "ok", _]), string.Join('\n', lines.Where(line => !line.Contains(" ok "))));
        Assert.Equal((targets ?? Targets).Order(StringComparer.Ordinal),
            lines.Select(line => line.Split(' ')[0]).Order(StringComparer.Ordinal));
    }

    /// <summary>Runs the client by <c>overlaynet run</c>.</summary>
    public string Run(ClusterNode node, params string[] options) =>
        node.Cli(["run", "--network", Name, .. options, "--", Client, .. Targets]).Output;

    public string Address4(int host) => $"10.99.{_id}.{Cluster.Number(host)}";

    public string Address6(int host) => $"fd00:99:{_id}::{Cluster.Number(host)}";

    public void Dispose() => _outside.Dispose();

    private static string[] Both(string address, string port) => [$"tcp,{address},{port}", $"udp,{address},{port}"];
}
