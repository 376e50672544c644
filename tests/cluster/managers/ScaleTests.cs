using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json.Nodes;
using OverlayNet.Kernel;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Compatibility;
using OverlayNet.TestHarness.Managers;

namespace OverlayNet.ClusterTests.Managers;

/// <summary>
/// One real manager, and agents that are light: each has a certificate, a watch stream over TLS with its heartbeats on it, but
/// no kernel to program. They begin at the registry's revision, as an agent does that has its file.
/// </summary>
public sealed class RegistryScale(ITestOutputHelper output)
{
    private const int PerSecond = 10, Changes = 200;
    private static readonly TimeSpan Quiet = TimeSpan.FromSeconds(10);

    [Fact]
    [Trait("Category", "Soak")]
    public async Task Registry_scale_five_thousand_agents_and_fifty_thousand_endpoints()
    {
        var agents = Number("OVERLAYNET_AGENTS") ?? 5000;
        var endpoints = Number("OVERLAYNET_ENDPOINTS") ?? 50_000;
        using var cluster = Cluster.Lay(1);
        var node = cluster.Nodes[0];
        node.Start();
        node.Cli("init", "--address", node.Address, "--name", "node1");
        node.Cli("network", "create", "--subnet", "10.128.0.0/15", "app");
        var token = node.Cli("token", "show", "--quiet", "worker").Text;
        // The simulated nodes' hosts are alive: the kernel refuses the manager's probes of them.
        Commands.In(node.Netns, "ip", "route", "add", "local", "10.77.0.0/16", "dev", "lo").Succeeded();
        using var api = new NodeApi(node);
        using var ns = NetworkNamespace.Open($"/run/netns/{node.Netns}");
        var watch = Stopwatch.StartNew();

        var joined = new ConcurrentBag<LightAgent>();
        using var filled = new CancellationTokenSource();
        var waiting = SendHeartbeatsAsync(api, joined, filled.Token);
        await Parallel.ForAsync(0, agents, new ParallelOptions { MaxDegreeOfParallelism = 16 },
            async (i, _) => joined.Add(await LightAgent.JoinAsync(api, node, ns, token, i)));
        output.WriteLine($"{watch.Elapsed.TotalSeconds:0.0} s: {joined.Count} nodes joined");
        var ids = joined.Select(a => a.NodeId).ToList();
        await Parallel.ForAsync(0, endpoints, new ParallelOptions { MaxDegreeOfParallelism = 64 }, async (i, _) =>
        {
            var id = string.Create(CultureInfo.InvariantCulture, $"scale{i:d7}");
            var (status, body, _) = await api.SendAsync(HttpMethod.Post, "/v1/endpoints",
                new JsonObject { ["id"] = id, ["name"] = id, ["nodeId"] = ids[i % ids.Count], ["network"] = "app" });
            Assert.True(status == HttpStatusCode.Created, $"{status} {body}");
        });
        output.WriteLine($"{watch.Elapsed.TotalSeconds:0.0} s: {endpoints} endpoints made");

        var revision = (long)node.Status()["registryRevision"]!;
        // As nodes come up, not all in the same moment; that is what the restart below does.
        foreach (var some in joined.Chunk(100))
        {
            foreach (var agent in some)
                agent.Start(revision);
            Wait.Until("these agents follow", () => some.All(a => a.Lines > 0), TimeSpan.FromMinutes(1));
        }
        await filled.CancelAsync();
        await waiting;
        Wait.Until("every node is ready", () => node.Get("/v1/nodes").AsArray().All(one => (string?)one!["state"] == "ready"),
            TimeSpan.FromMinutes(5));
        output.WriteLine($"{watch.Elapsed.TotalSeconds:0.0} s: every agent follows and sends heartbeats");

        var cpu = Cpu(node.Pid);
        var measured = Stopwatch.StartNew();
        await Task.Delay(Quiet);
        output.WriteLine(
            $"manager: CPU {(Cpu(node.Pid) - cpu) / measured.Elapsed.TotalSeconds * 100:0} % of one processor with heartbeats alone");
        cpu = Cpu(node.Pid);
        measured.Restart();
        var sent = new Dictionary<long, long>();
        using (var pace = new PeriodicTimer(TimeSpan.FromSeconds(1.0 / PerSecond)))
        {
            for (var i = 0; i < Changes && await pace.WaitForNextTickAsync(); i++)
            {
                var at = Stopwatch.GetTimestamp();
                var (_, _, changed) = await api.SendAsync(HttpMethod.Patch, $"/v1/endpoints/scale{i % endpoints:d7}",
                    new JsonObject { ["weight"] = 2 + (i % 50) });
                sent[changed] = at;
            }
        }
        Wait.Until("every agent has every change", () => joined.All(a => a.Last >= sent.Keys.Max()), TimeSpan.FromMinutes(2));
        var used = (Cpu(node.Pid) - cpu) / measured.Elapsed.TotalSeconds;
        var delays = joined.SelectMany(a => a.Heard).Where(h => sent.ContainsKey(h.Revision))
            .Select(h => Stopwatch.GetElapsedTime(sent[h.Revision], h.At).TotalMilliseconds).Order().ToList();
        output.WriteLine($"propagation of {sent.Count} changes at {PerSecond}/s to {joined.Count} agents, from before the request: " +
            $"p50 {delays[delays.Count / 2]:0} ms, p99 {delays[(int)(delays.Count * 0.99)]:0} ms, max {delays[^1]:0} ms " +
                $"({delays.Count} samples)");
        output.WriteLine(
            $"manager: RSS {Rss(node.Pid)} MB, CPU {used * 100:0} % of one processor, heartbeats of {joined.Count} agents included");
        Assert.Equal(sent.Count * joined.Count, delays.Count);

        node.Kill();
        var (restart, agentsCpu, received) = (Stopwatch.StartNew(), Cpu(Environment.ProcessId), joined.Sum(a => a.Bytes));
        node.Start();
        var up = restart.Elapsed;
        var (_, _, marker) = await api.SendAsync(HttpMethod.Patch, "/v1/endpoints/scale0000001", new JsonObject { ["weight"] = 77 });
        Wait.Until("every agent is in step again", () => joined.All(a => a.Last >= marker), TimeSpan.FromMinutes(3),
            () => $"{joined.Count(a => a.Last >= marker)} of {joined.Count}");
        output.WriteLine($"manager killed and started: its API answers after {up.TotalSeconds:0.0} s, every agent is in " +
            $"step {restart.Elapsed.TotalSeconds:0.0} s after the start; snapshots " +
                $"sent: {joined.Sum(a => a.Snapshots)}; RSS {Rss(node.Pid)} MB");
        var bytesEach = (joined.Sum(a => a.Bytes) - received) / joined.Count;
        output.WriteLine($"CPU time until then: manager {Cpu(node.Pid):0} s, agents {Cpu(Environment.ProcessId) - agentsCpu:0} s; " +
            $"{bytesEach} bytes sent to each");
        output.WriteLine($"machine: {Environment.ProcessorCount} processors, " +
            $"load {File.ReadAllText("/proc/loadavg").Split(' ')[0]} (agents and whatever else ran included)");

        // If the manager took the waiting nodes for silent, it would send each of them a health record for every other.
        Assert.InRange(bytesEach, 0, 10_000);

        // The timeout has spared every running node, and still finds one that stops.
        var stopped = joined.First();
        await stopped.DisposeAsync();
        var noticed = Wait.Until("the stopped node is noticed", () => TimedOut() > 0, TimeSpan.FromMinutes(2));
        output.WriteLine($"a stopped node is unmanaged after {noticed.TotalSeconds:0} s; RSS {Rss(node.Pid)} MB");
        Assert.Equal(1, TimedOut());
        Assert.Equal("unmanaged", (string?)node.CliJson("node", "inspect", stopped.NodeId)[0]!["state"]);
        foreach (var agent in joined.Except([stopped]))
            await agent.DisposeAsync();

        int TimedOut() => node.Log.AsSpan().Count("no heartbeat for");
    }

    [Fact]
    [Trait("Category", "Soak")]
    public async Task Among_five_thousand_nodes_a_real_worker_pauses_its_heartbeats_and_one_of_10d5ecc1_does_not()
    {
        const string Count = "overlaynet_heartbeat_lateness_seconds_count";
        using var cluster = Cluster.Lay(3);
        var (manager, current, earlier) = (cluster.Nodes[0], cluster.Nodes[1], cluster.Nodes[2]);
        // The simulated nodes only join. Marking each would change the registry, and every change causes a heartbeat.
        manager.Configure("manager.unmanagedAfter: 1h");
        manager.Start();
        manager.Cli("init", "--address", manager.Address, "--name", manager.Name);
        var token = manager.Cli("token", "show", "--quiet", "worker").Text;
        Commands.In(manager.Netns, "ip", "route", "add", "local", "10.77.0.0/16", "dev", "lo").Succeeded();
        using var api = new NodeApi(manager);
        using var ns = NetworkNamespace.Open($"/run/netns/{manager.Netns}");
        await Parallel.ForAsync(0, 5000, new ParallelOptions { MaxDegreeOfParallelism = 16 },
            async (i, _) => await (await LightAgent.JoinAsync(api, manager, ns, token, i)).DisposeAsync());
        earlier.Programs = Releases.Programs(Releases.Of10d5ecc1);
        foreach (var worker in new[] { current, earlier })
        {
            worker.Start();
            worker.Cli("join", "--token", token, "--name", worker.Name, manager.Address);
            using var own = new NodeApi(worker);
            Wait.Until("it counts its heartbeats", () => own.GetText("/metrics").Contains(Count, StringComparison.Ordinal));
        }
        var (logged, paused, usual) = (current.Log.Length, Heartbeats(current), Heartbeats(earlier));

        Wait.Until("the earlier release has sent 45 heartbeats", () => Heartbeats(earlier) >= usual + 45, TimeSpan.FromMinutes(2));

        Assert.InRange(Heartbeats(current) - paused, 5, 20);
        Assert.DoesNotContain("lost the connection", current.Log[logged..], StringComparison.Ordinal);
        Assert.DoesNotMatch("node[23] .*to (unknown|down)", manager.Cli("events").Output);
        Assert.Matches("""node_health{node="node2",state="(ok|degraded)"}""", api.GetText("/metrics"));

        static double Heartbeats(ClusterNode node) => Recovery.Metric(node, Count);
    }

    /// <summary>
    /// For the agents that have no watch stream yet. They open it only when the registry is filled, because one machine cannot deliver
    /// 55,000 changes to each of 5,000 agents in a few minutes.
    /// </summary>
    private static async Task SendHeartbeatsAsync(NodeApi api, IEnumerable<LightAgent> agents, CancellationToken stop)
    {
        while (!stop.IsCancellationRequested)
        {
            var round = Task.Delay(TimeSpan.FromSeconds(10), stop);
            await Parallel.ForEachAsync(agents.Where(agent => agent.Lines == 0), new ParallelOptions { MaxDegreeOfParallelism = 64 },
                async (agent, _) =>
                {
                    var (status, body, _) = await api.SendAsync(HttpMethod.Post, $"/v1/nodes/{agent.NodeId}/heartbeat",
                        new JsonObject { ["nodeId"] = agent.NodeId });
                    Assert.True(status == HttpStatusCode.OK, $"{status} {body}");
                });
            await round.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private static int? Number(string variable) =>
        int.TryParse(Environment.GetEnvironmentVariable(variable), out var number) ? number : null;

    /// <summary>Megabytes.</summary>
    internal static long Rss(int pid) =>
        long.Parse(File.ReadLines($"/proc/{pid}/status").First(l => l.StartsWith("VmRSS", StringComparison.Ordinal))
            .Split(' ', StringSplitOptions.RemoveEmptyEntries)[1], CultureInfo.InvariantCulture) / 1024;

    /// <summary>Seconds of processor time; fields 14 and 15 of /proc/PID/stat, in ticks of 10 ms.</summary>
    internal static double Cpu(int pid)
    {
        var fields = File.ReadAllText($"/proc/{pid}/stat").Split(") ")[1].Split(' ');
        return (long.Parse(fields[11], CultureInfo.InvariantCulture) + long.Parse(fields[12], CultureInfo.InvariantCulture)) / 100.0;
    }

    private sealed class LightAgent : IAsyncDisposable
    {
        private readonly HttpClient _http;
        private readonly X509Certificate2 _certificate;
        private readonly CancellationTokenSource _stop = new();
        private readonly List<Task> _running = [];
        private long _last;
        private int _lines;
        private volatile int _pauseMs;
        private volatile Stream? _stream;

        private LightAgent(string nodeId, X509Certificate2 certificate, ClusterNode manager, NetworkNamespace ns)
        {
            NodeId = nodeId;
            _certificate = certificate;
            var address = new IPEndPoint(IPAddress.Parse(manager.Address), 7373);
            _http = new HttpClient(new SocketsHttpHandler
            {
                ConnectCallback = async (_, cancel) =>
                {
                    var socket = ns.Run(
                        () => new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp) { NoDelay = true });
                    await socket.ConnectAsync(address, cancel);
                    return new NetworkStream(socket, ownsSocket: true);
                },
                SslOptions = new SslClientAuthenticationOptions
                {
                    // The agents share their processors with the manager: none looks for a chain at each handshake.
                    ClientCertificateContext = SslStreamCertificateContext.Create(certificate, null, offline: true),
                    CertificateChainPolicy = new X509ChainPolicy
                    {
                        TrustMode = X509ChainTrustMode.CustomRootTrust,
                        RevocationMode = X509RevocationMode.NoCheck,
                        DisableCertificateDownloads = true,
                    },
                    RemoteCertificateValidationCallback = (_, _, _, _) => true,
                },
            })
            { BaseAddress = new Uri($"https://{manager.Address}:7373"), Timeout = Timeout.InfiniteTimeSpan };
        }

        public string NodeId { get; }

        public long Last => Volatile.Read(ref _last);

        public int Lines => Volatile.Read(ref _lines);

        public long Bytes { get; private set; }

        public int Snapshots { get; private set; }

        public ConcurrentQueue<(long Revision, long At)> Heard { get; } = new();

        public static async Task<LightAgent> JoinAsync(NodeApi api, ClusterNode manager, NetworkNamespace ns, string token, int index)
        {
            using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
            var csr = new CertificateRequest("CN=light", key, HashAlgorithmName.SHA256).CreateSigningRequestPem();
            var (status, body, _) = await api.SendAsync(HttpMethod.Post, "/v1/join", new JsonObject
            {
                ["token"] = token,
                ["nodeName"] = $"light{Cluster.Number(index)}",
                ["address"] = $"10.77.{Cluster.Number(index / 250)}.{Cluster.Number(1 + (index % 250))}",
                ["csr"] = csr,
            });
            Assert.True(status == HttpStatusCode.OK, $"{status} {body}");
            return new LightAgent((string)body!["nodeId"]!,
                X509Certificate2.CreateFromPem((string)body["certificate"]!, key.ExportPkcs8PrivateKeyPem()), manager, ns);
        }

        public void Start(long revision)
        {
            _last = revision;
            _running.Add(Task.Run(WatchAsync));
            _running.Add(Task.Run(BeatAsync));
        }

        public async ValueTask DisposeAsync()
        {
            await _stop.CancelAsync();
            foreach (var task in _running)
                await task.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            _http.Dispose();
            _certificate.Dispose();
            _stop.Dispose();
        }

        private async Task WatchAsync()
        {
            while (!_stop.IsCancellationRequested)
            {
                try
                {
                    using var request = new HttpRequestMessage(HttpMethod.Get, FormattableString.Invariant($"/v1/watch?from={Last}"))
                    {
                        Headers = { { "Connection", "Upgrade" }, { "Upgrade", "overlaynet-watch" } },
                    };
                    using var response = await _http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, _stop.Token);
                    if (response.StatusCode != HttpStatusCode.SwitchingProtocols)
                        throw new HttpRequestException($"{response.StatusCode}");
                    using var reader = new StreamReader(_stream = await response.Content.ReadAsStreamAsync(_stop.Token));
                    while (await reader.ReadLineAsync(_stop.Token) is { } line)
                    {
                        if (line[0] == '!')
                        {
                            _pauseMs = line.Length > 1 ? (int?)JsonNode.Parse(line[1..])!["pauseMs"] ?? 0 : _pauseMs;
                            continue;
                        }
                        var at = Stopwatch.GetTimestamp();
                        Interlocked.Increment(ref _lines);
                        Bytes += line.Length;
                        // Light: the revision alone is read, which comes before what changed.
                        var from = line.IndexOf("\"revision\":", StringComparison.Ordinal) + 11;
                        var revision = long.Parse(line.AsSpan(from, line.AsSpan(from).IndexOfAny(',', '}')), CultureInfo.InvariantCulture);
                        if (line.Contains("\"snapshot\":", StringComparison.Ordinal))
                            Snapshots++;
                        if (revision > Last)
                            Heard.Enqueue((revision, at));
                        Volatile.Write(ref _last, Math.Max(Last, revision));
                    }
                }
                catch (Exception e) when (e is HttpRequestException or IOException)
                {
                    _stream = null;
                    await Task.Delay(Random.Shared.Next(1000, 3000), CancellationToken.None);
                }
            }
        }

        private async Task BeatAsync()
        {
            await Task.Delay(Random.Shared.Next(1000), CancellationToken.None);
            while (true)
            {
                await Task.Delay(1000, _stop.Token);
                await Task.Delay(_pauseMs, _stop.Token);
                try
                {
                    var beat = FormattableString.Invariant($"{{\"nodeId\":\"{NodeId}\",\"appliedRevision\":{Last},\"canPause\":true}}\n");
                    if (_stream is { } stream)
                        await stream.WriteAsync(Encoding.ASCII.GetBytes(beat), _stop.Token);
                }
                catch (Exception e) when (e is IOException or ObjectDisposedException)
                {
                    // The manager is away; the next beat may be heard.
                }
            }
        }
    }
}
