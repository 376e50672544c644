using System.Diagnostics;
using System.Globalization;
using System.Net;
using System.Text.Json.Nodes;
using OverlayNet.TestHarness;

namespace OverlayNet.Bench.Attach;

/// <summary>Three nodes of one release, and the times measured on them.</summary>
internal sealed class Subject : IDisposable
{
    private readonly Cluster _cluster;
    private readonly List<Asker> _askers;
    private BackgroundProcess? _upstream;
    private bool _isUpstreamDead;
    private int _runs;

    /// <param name="programs">The directory of the daemon and the CLI.</param>
    public Subject(string programs)
    {
        _cluster = Cluster.StartFrom(programs);
        _cluster.Nodes[0].Cli("network", "create", "--subnet", "10.99.0.0/16", "--subnet6", "fd00:99::/64", "net");
        var gateway = new IPEndPoint(IPAddress.Parse("10.99.0.1"), 53);
        _askers = [.. _cluster.Nodes.Select(node => new Asker(_cluster.Attach($"ask{node.Index}", node, "net"), gateway))];
    }

    public List<Sample> WithLiveUpstream { get; } = [];

    public List<Sample> WithDeadUpstream { get; } = [];

    /// <summary>A name that does not exist yet is asked upstream. The dead server takes queries and answers none.</summary>
    public void ReplaceUpstream(bool isDead)
    {
        _upstream?.End("TERM");
        _upstream?.Dispose();
        _isUpstreamDead = isDead;
        _upstream = isDead
            ? BackgroundProcess.In(_cluster.Outside, "socat", "-u", $"UDP-RECV:53,bind={Cluster.OutsideAddress}", "/dev/null")
            : BackgroundProcess.In(_cluster.Outside, "dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts",
                "--bind-interfaces", $"--listen-address={Cluster.OutsideAddress}", "--address=/#/").Says("started");
    }

    /// <summary>Attaches the first backend of a new service, and removes both again.</summary>
    public void Measure()
    {
        var (manager, run) = (_cluster.Nodes[0], _runs++);
        var name = string.Create(CultureInfo.InvariantCulture, $"s{run}");
        var service = manager.CliJson("service", "create", "--network", "net", "--port", "80", name);
        var vip = new IPEndPoint(IPAddress.Parse((string)service["vip4"]!), 80);
        using var backend = _cluster.AddContainer($"b{run}", _cluster.Nodes[run % _cluster.Nodes.Count]);
        using var listener = Listener.In(backend.NetnsPath, 80);
        var api = new Api(backend.Node.Socket);

        var started = Stopwatch.GetTimestamp();
        var address = IPAddress.Parse((string)api.Post("/v1/attach", new JsonObject
        {
            ["network"] = "net",
            ["service"] = name,
            ["netns"] = backend.NetnsPath,
        })["endpoint"]!["address4"]!);
        var returned = Stopwatch.GetTimestamp();
        // Each asker on a thread of its own; the slowest node counts.
        var seen = _askers.AsParallel().WithDegreeOfParallelism(_askers.Count).Select(asker => asker.Serving(name, address, vip)).ToList();
        (_isUpstreamDead ? WithDeadUpstream : WithLiveUpstream).Add(new Sample(
            Stopwatch.GetElapsedTime(started, returned).TotalMilliseconds,
            Math.Max(0, seen.Max(times => Stopwatch.GetElapsedTime(returned, times.Name).TotalMilliseconds)),
            Math.Max(0, seen.Max(times => Stopwatch.GetElapsedTime(returned, times.Vip).TotalMilliseconds))));
        api.Post("/v1/detach", new JsonObject { ["network"] = "net", ["netns"] = backend.NetnsPath });
        manager.Cli("service", "rm", name);
    }

    public void Dispose()
    {
        _askers.ForEach(asker => asker.Dispose());
        _upstream?.Dispose();
        _cluster.Dispose();
    }
}
