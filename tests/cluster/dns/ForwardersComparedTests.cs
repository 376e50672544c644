using System.Collections.Concurrent;
using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text;
using Microsoft.Extensions.Logging.Abstractions;
using OverlayNet.Daemon.Machine;
using OverlayNet.Dns;
using OverlayNet.Kernel;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Dns;

/// <summary>
/// Our server, dnsmasq and unbound in the same place, before upstreams of every kind, with programs of glibc, musl and Node.js
/// as clients: before each kind as many names resolve through ours as through the better of the two.
/// </summary>
/// <remarks>Each kind has a domain of its own, for which all three ask the servers of that kind.</remarks>
[Collection(Alone.Name)]
public sealed class ForwardersComparedTests : IDisposable
{
    private static readonly string[] Forwarders = ["ours", "dnsmasq", "unbound"];

    // Prints, for each name that resolves, the library and the name. Not all at once: the machine is to be no bottleneck.
    private const string Clients =
        """
        address=$1 musl=$2; shift 2
        export address musl
        printf '%s\n' "$@" | xargs -P 12 -I NAME sh -c 'case $(getent ahosts glibc-NAME) in *"$address"*) echo glibc-NAME;; esac' &
        printf '%s\n' "$@" | xargs -P 12 -I NAME sh -c 'case $("$musl" musl-NAME) in *"$address"*) echo musl-NAME;; esac' &
        node -e '
            const [address, ...names] = process.argv.slice(1), { promises: dns } = require("dns");
            for (const name of names)
                dns.resolve4("node-" + name).then(found => found.includes(address) && console.log("node-" + name), () => {});
        ' "$address" "$@" &
        wait
        """;

    private readonly ITestOutputHelper _output;
    private readonly TestNamespaces _namespaces = new();
    private readonly string _netns;
    private readonly SocketMaker _sockets;
    private readonly string _directory = Directory.CreateTempSubdirectory("overlaynet-compared-").FullName;
    private readonly List<IDisposable> _running = [];

    public ForwardersComparedTests(ITestOutputHelper output)
    {
        _output = output;
        _netns = _namespaces.Create("compared");
        _sockets = new SocketMaker(_netns);
        try
        {
            var domains = new List<DnsDomainUpstreams>();
            foreach (var (i, kind) in UpstreamKind.All.Index())
            {
                var first = new IPAddress([127, 1, (byte)i, 1]);
                _running.Add(new MisbehavingServer(_netns, first, kind.First, kind.Udp, kind.Tcp));
                domains.Add(new(DomainOf(i), [new(first, 53)]));
                if (kind.Second is not { } behaviour)
                    continue;
                var second = new IPAddress([127, 1, (byte)i, 2]);
                _running.Add(new MisbehavingServer(_netns, second, behaviour));
                domains[^1] = domains[^1] with { Upstreams = [new(first, 53), new(second, 53)] };
            }

            _running.Add(Ours(domains));
            _running.Add(BackgroundProcess.In(_netns, "dnsmasq", "--no-daemon", $"--conf-file={Dnsmasq(domains)}").Says("started"));
            _running.Add(BackgroundProcess.In(_netns, "unbound", "-d", "-c", Unbound(domains)).Says("start of service"));
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    public void Dispose()
    {
        foreach (var running in _running)
            running.Dispose();
        _sockets.Dispose();
        _namespaces.Dispose();
        Scratch.Remove(_directory);
    }

    [Fact]
    public Task Every_kind_of_upstream() => CompareAsync(names: 2);

    [Fact]
    [Trait("Category", "Soak")]
    public Task Every_kind_of_upstream_soak() => CompareAsync(names: 40);

    /// <summary>A busy machine loses names, too: where ours has fewer, all three are asked again for others, twice at most.</summary>
    private async Task CompareAsync(int names)
    {
        _ = MuslResolver.Path;
        Wait.Until("all three answer", () => Enumerable.Range(0, Forwarders.Length).All(i => Resolve(i, "warm", 1, [0]).Count > 0));
        List<int> kinds = [.. Enumerable.Range(0, UpstreamKind.All.Count)];
        for (var round = 1; kinds.Count > 0; round++)
        {
            var resolved = await Task.WhenAll(Enumerable.Range(0, Forwarders.Length).Select(i => Task.Factory.StartNew(
                () => Resolve(i, $"round{round}", names, kinds), CancellationToken.None, TaskCreationOptions.LongRunning,
                TaskScheduler.Default)));
            var counts = kinds.ToDictionary(kind => kind,
                kind => resolved.Select(lines => lines.Count(line => line.EndsWith('.' + DomainOf(kind), StringComparison.Ordinal)))
                    .ToArray());
            var table = new StringBuilder();
            table.AppendLine(CultureInfo.InvariantCulture,
                $"{"names resolved of " + (3 * names),-36}{string.Concat(Forwarders.Select(name => $"{name,9}"))}");
            foreach (var (kind, row) in counts)
                table.AppendLine(CultureInfo.InvariantCulture,
                    $"{UpstreamKind.All[kind].Name,-36}{string.Concat(row.Select(count => $"{count,9}"))}");
            _output.WriteLine(table.ToString());
            kinds.RemoveAll(kind => counts[kind][0] >= counts[kind].Max());
            Assert.True(kinds.Count == 0 || round < 3,
                $"ours has fewer before: {string.Join("; ", kinds.Select(kind => UpstreamKind.All[kind].Name))}\n{table}");
        }
    }

    private static string DomainOf(int kind) => string.Create(CultureInfo.InvariantCulture, $"k{kind}.example");

    /// <summary>Names that the clients resolve through one of the forwarders.</summary>
    private IReadOnlyList<string> Resolve(int forwarder, string label, int count, IReadOnlyList<int> kinds)
    {
        var configuration = Path.Combine(_directory, $"resolv.{forwarder}");
        File.WriteAllText(configuration, $"nameserver 127.0.0.{forwarder + 1}\n{ResolverOptions.Line("ndots:0")}\n");
        var names = new List<string>();
        for (var i = 0; i < count; i++)
        {
            foreach (var kind in kinds)
            {
                // The labels behind the first are the same for all, and with them what is lost.
                names.Add($"{Forwarders[forwarder]}.{label}-{i}.{DomainOf(kind)}");
                if (UpstreamKind.All[kind].HasDeadNames)
                    names.Add($"{Forwarders[forwarder]}.{label}-{UpstreamKind.Dead}{i}.{DomainOf(kind)}");
            }
        }

        return Commands.Run(
            TimeSpan.FromMinutes(10),
            "nsenter",
            [
                $"--net=/run/netns/{_netns}", "unshare", "--mount", "--propagation", "private", "sh", "-c",
                $"mount --bind {configuration} /etc/resolv.conf && exec sh -c \"$0\" sh \"$@\"",
                Clients, new IPAddress(ServedQuestion.Address).ToString(), MuslResolver.Path, .. names,
            ]).Lines;
    }

    private DnsServer Ours(IReadOnlyList<DnsDomainUpstreams> domains)
    {
        var server = new DnsServer(
            new DnsServerOptions
            {
                UpstreamSocket = (family, type) =>
                    _sockets.Make(() => new Socket(family, type, type == SocketType.Dgram ? ProtocolType.Udp : ProtocolType.Tcp)),
            },
            NullLogger.Instance);
        server.Apply(new DnsConfig { Synced = true, Forward = new DnsForwardConfig { Domains = domains } });
        var (udp, tcp) = _sockets.Make(() => DnsSockets.Open(new IPEndPoint(IPAddress.Loopback, 53)));
        server.AddListener("test", null, udp, tcp, leaveOpen: false);
        return server;
    }

    private string Dnsmasq(IReadOnlyList<DnsDomainUpstreams> domains) => Configure(
        "dnsmasq.conf",
        $"""
        no-resolv
        no-hosts
        bind-interfaces
        listen-address=127.0.0.2
        user=root
        pid-file=
        dns-forward-max=1000
        {string.Join('\n', domains.SelectMany(domain => domain.Upstreams.Select(server => $"server=/{domain.Domain}/{server.Address}")))}
        """);

    private string Unbound(IReadOnlyList<DnsDomainUpstreams> domains) => Configure(
        "unbound.conf",
        $"""
        server:
          interface: 127.0.0.3
          num-threads: 1
          do-daemonize: no
          chroot: ""
          username: ""
          directory: "{_directory}"
          pidfile: ""
          use-syslog: no
          verbosity: 1
          do-not-query-localhost: no
          module-config: "iterator"
        remote-control:
          control-enable: no
        {string.Join('\n', domains.Select(domain => $"forward-zone:\n  name: {domain.Domain}\n{string.Join('\n', domain.Upstreams.Select(server => $"  forward-addr: {server.Address}"))}"))}
        """);

    private string Configure(string name, string text)
    {
        var path = Path.Combine(_directory, name);
        File.WriteAllText(path, text + "\n");
        return path;
    }

    /// <summary>One thread that lives in the namespace: a thread for each socket would make our server slower than the others.</summary>
    private sealed class SocketMaker : IDisposable
    {
        private readonly BlockingCollection<Action> _orders = [];

        public SocketMaker(string netns)
        {
            new Thread(() =>
            {
                using var space = NamedNamespaces.OpenPinned(netns);
                space.Run(() =>
                {
                    foreach (var order in _orders.GetConsumingEnumerable())
                        order();
                });
            })
            { IsBackground = true }.Start();
        }

        public T Make<T>(Func<T> make)
        {
            using var done = new ManualResetEventSlim();
            T result = default!;
            Exception? failure = null;
            _orders.Add(() =>
            {
                try
                {
                    result = make();
                }
                catch (Exception e)
                {
                    failure = e;
                }

                done.Set();
            });
            done.Wait();
            return failure is null ? result : throw failure;
        }

        public void Dispose() => _orders.CompleteAdding();
    }
}
