using System.Diagnostics;
using System.Globalization;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Dns;

namespace OverlayNet.Bench.Dns;

/// <summary>How soon names outside the cluster resolve, through this project's server, dnsmasq and unbound, before the same
/// upstreams.</summary>
/// <param name="directory">For the others' configuration.</param>
/// <param name="names">Asked for of each server before each kind of upstream, ten a second.</param>
internal sealed class OutsideNames(string directory, int names)
{
    private const int ServerCpu = 0;
    private const int UpstreamPort = 25320;
    private const int FirstPort = 25321;

    /// <summary>Between two names: all kinds and servers are asked at the same time.</summary>
    private static readonly TimeSpan Gap = TimeSpan.FromMilliseconds(100);

    /// <summary>As C libraries ask with the resolv.conf of a container: again after a second, five times.</summary>
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(1);
    private const int Attempts = 5;

    public static readonly string[] Servers = ["overlaynet", "unbound", "dnsmasq"];

    private const int Silent = 100;

    /// <summary>A second server, where there is one, is near and loses nothing.</summary>
    private static readonly (string Name, Reach First, Reach? Second)[] Kinds =
    [
        ("2 ms away", new(), null),
        ("150 ms away", new(Away: 150), null),
        ("needs 1.5 s for a new name", new(Searching: 1500), null),
        ("5 % lost", new(Away: 20, LostPercent: 5), null),
        ("20 % lost", new(Away: 20, LostPercent: 20), null),
        ("half lost", new(Away: 20, LostPercent: 50), null),
        ("first of two silent", new(LostPercent: Silent), new()),
        ("first of two loses half", new(LostPercent: 50), new()),
        ("first of two needs 1.5 s", new(Searching: 1500), new()),
    ];

    /// <summary>Milliseconds until each name resolved, infinity where it did not, by kind of upstream and server.</summary>
    public List<(string Kind, double[][] Times)> Results { get; } = [];

    /// <summary>Where the names of each kind are to be forwarded.</summary>
    public static IReadOnlyList<DnsDomainUpstreams> Domains { get; } =
        [.. Kinds.Select(
            (kind, i) => new DnsDomainUpstreams(
                $"k{i}.example", kind.Second is null ? [Endpoint(i, 1)] : [Endpoint(i, 1), Endpoint(i, 2)]))];

    public void Run()
    {
        var upstreams = new List<PoorServer>();
        var servers = new List<ServerProcess>();
        try
        {
            foreach (var (i, kind) in Kinds.Index())
            {
                upstreams.Add(new PoorServer(Endpoint(i, 1), kind.First));
                if (kind.Second is { } second)
                    upstreams.Add(new PoorServer(Endpoint(i, 2), second));
            }

            servers.Add(ServerProcess.Start(Servers[0], FirstPort, ServerCpu, Host.Program, "host-outside", $"{FirstPort}"));
            servers.Add(ServerProcess.Start(Servers[1], FirstPort + 1, ServerCpu, "unbound", "-d", "-c",
                Write("unbound-outside.conf", Unbound(FirstPort + 1))));
            servers.Add(ServerProcess.Start(Servers[2], FirstPort + 2, ServerCpu, "dnsmasq",
                "--conf-file=" + Write("dnsmasq-outside.conf", Dnsmasq(FirstPort + 2))));
            foreach (var server in servers)
                Measure.WaitUntilReady(server, IPAddress.Loopback, Measure.Query("warm." + Domains[0].Domain), anyAnswer: false);

            var tasks = Kinds.Select((_, kind) => servers.Select(server => AskAllAsync(server, Domains[kind].Domain)).ToArray()).ToArray();
            foreach (var (i, kind) in Kinds.Index())
                Results.Add((kind.Name, [.. tasks[i].Select(task => task.GetAwaiter().GetResult())]));
        }
        finally
        {
            foreach (var server in servers)
                server.Dispose();
            foreach (var upstream in upstreams)
                upstream.Dispose();
        }
    }

    private async Task<double[]> AskAllAsync(ServerProcess server, string domain)
    {
        var asking = new List<Task<double>>();
        for (var i = 0; i < names; i++)
        {
            // The labels behind the first are the same for all, and with them what is lost.
            asking.Add(ResolveAsync(server.Port, Measure.Query($"{server.Name}.n{i}.{domain}")));
            await Task.Delay(Gap);
        }

        return await Task.WhenAll(asking);
    }

    private static async Task<double> ResolveAsync(int port, byte[] query)
    {
        var begun = Stopwatch.GetTimestamp();
        using var socket = new Socket(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp);
        await socket.ConnectAsync(IPAddress.Loopback, port);
        var buffer = new byte[512];
        for (var attempt = 0; attempt < Attempts; attempt++)
        {
            await socket.SendAsync(query);
            using var enough = new CancellationTokenSource(Timeout);
            try
            {
                await socket.ReceiveAsync(buffer, SocketFlags.None, enough.Token);
                // What is no address is a failure, after which libraries ask again, too.
                if (buffer[7] > 0)
                    return Stopwatch.GetElapsedTime(begun).TotalMilliseconds;
            }
            catch (OperationCanceledException)
            {
                // It is asked again, and the answer to any of the questions counts.
            }
        }

        return double.PositiveInfinity;
    }

    private static IPEndPoint Endpoint(int kind, byte server) => new(new IPAddress([127, 3, (byte)kind, server]), UpstreamPort);

    private string Write(string name, string text)
    {
        var path = Path.Combine(directory, name);
        File.WriteAllText(path, text + "\n");
        return path;
    }

    private static string ForAll(Func<DnsDomainUpstreams, string> line) => string.Join('\n', Domains.Select(line));

    private static string Dnsmasq(int port) =>
        $"""
        port={port}
        listen-address=127.0.0.1
        bind-interfaces
        no-resolv
        no-hosts
        no-daemon
        user=root
        pid-file
        dns-forward-max=1000
        {ForAll(domain => string.Join('\n', domain.Upstreams.Select(server => $"server=/{domain.Domain}/{server.Address}#{server.Port}")))}
        """;

    private string Unbound(int port) =>
        $"""
        server:
          interface: 127.0.0.1
          port: {port}
          num-threads: 1
          do-daemonize: no
          chroot: ""
          username: ""
          directory: "{directory}"
          pidfile: ""
          use-syslog: no
          do-not-query-localhost: no
          module-config: "iterator"
        remote-control:
          control-enable: no
        {ForAll(domain => $"forward-zone:\n  name: {domain.Domain}\n" + string.Join('\n', domain.Upstreams.Select(server => $"  forward-addr: {server.Address}@{server.Port}")))}
        """;

    /// <summary>Median, 95th percentile and mean of those that resolved, and how many did not.</summary>
    public static (double? P50, double? P95, double? Mean, int Failed) Summary(double[] times)
    {
        var sorted = times.Where(double.IsFinite).Order().ToArray();
        return sorted.Length == 0
            ? (null, null, null, times.Length)
            : (sorted[sorted.Length / 2], sorted[sorted.Length * 95 / 100], sorted.Average(), times.Length - sorted.Length);
    }

    public void WriteTable()
    {
        Console.WriteLine();
        Console.WriteLine($"names outside, {names} each: ms until one resolves, p50 / p95 / mean (and how many did not)");
        Console.WriteLine($"{"upstream",-28}{string.Concat(Servers.Select(server => $"{server,-28}"))}");
        foreach (var (kind, times) in Results)
            Console.WriteLine($"{kind,-28}{string.Concat(times.Select(t => $"{Text(Summary(t)),-28}"))}");

        static string Text((double? P50, double? P95, double? Mean, int Failed) summary) => string.Create(
            CultureInfo.InvariantCulture,
            $"{summary.P50:F0} / {summary.P95:F0} / {summary.Mean:F0}{(summary.Failed > 0 ? $" ({summary.Failed})" : "")}");
    }
}
