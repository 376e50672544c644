using System.Collections.Concurrent;
using System.Collections.Immutable;
using System.Diagnostics;
using Microsoft.Extensions.Logging.Abstractions;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.TestHarness.Failover;

/// <summary>Hosts as namespaces on one bridge: 10.77.0.N/24, 2001:db8:77::N/64 and fe80::77:N on eth0.</summary>
public sealed class VrrpLan : IDisposable
{
    private readonly TestNamespace _switch = new("sw");
    private readonly List<VrrpHost> _hosts = [];

    public VrrpLan(int hosts)
    {
        _switch.Run("ip", "link", "add", "br0", "type", "bridge", "mcast_snooping", "0");
        _switch.Run("ip", "link", "set", "br0", "up");
        for (var i = 1; i <= hosts; i++)
            _hosts.Add(new VrrpHost(_switch, i));
    }

    public VrrpHost this[int number] => _hosts[number - 1];

    public TestNamespace Switch => _switch;

    /// <summary>Waits for a condition; the failure says what was awaited and what the hosts looked like.</summary>
    public void Await(string what, Func<bool> condition, double seconds = 15)
    {
        var watch = Stopwatch.StartNew();
        while (!condition())
        {
            if (watch.Elapsed.TotalSeconds > seconds)
                Assert.Fail($"after {seconds} s still not: {what}\n{string.Join('\n', _hosts.Select(h => h.Describe()))}");
            Thread.Sleep(10);
        }
    }

    public void Dispose()
    {
        foreach (var host in _hosts)
            host.Dispose();
        _switch.Dispose();
    }
}

/// <summary>One host of a <see cref="VrrpLan"/>, running this project's VRRP or keepalived.</summary>
public sealed class VrrpHost : IDisposable
{
    private readonly TestNamespace _namespace;
    private readonly List<Keepalived> _keepalived = [];

    internal VrrpHost(TestNamespace lan, int number)
    {
        Number = number;
        _namespace = new TestNamespace($"h{number}");
        lan.Run("ip", "link", "add", $"p{number}", "type", "veth", "peer", "name", "eth0", "netns", _namespace.Name);
        lan.Run("ip", "link", "set", $"p{number}", "master", "br0", "up");
        Run("ip", "link", "set", "eth0", "addrgenmode", "none");
        Run("ip", "addr", "add", $"10.77.0.{number}/24", "dev", "eth0");
        Run("ip", "addr", "add", $"fe80::77:{number}/64", "dev", "eth0", "nodad");
        Run("ip", "addr", "add", $"2001:db8:77::{number}/64", "dev", "eth0", "nodad");
        Run("ip", "link", "set", "eth0", "up");
    }

    public int Number { get; }
    public TestNamespace Namespace => _namespace;
    public VrrpRunner? Runner { get; private set; }
    public ConcurrentQueue<VrrpOutput> Said { get; } = new();
    public IReadOnlyList<string> KeepalivedLog => [.. _keepalived.SelectMany(one => one.Log)];

    public string Run(string program, params string[] arguments) => _namespace.Run(program, arguments);

    public void Start(params ImmutableArray<VrrpConfig> members) => Start(companion: null, members);

    public void Start(IVrrpCompanion? companion, params ImmutableArray<VrrpConfig> members)
    {
        using var netns = _namespace.Open();
        Runner = new VrrpRunner([.. members.Select(c => new VrrpMember("eth0", c))], NullLogger.Instance, netns,
            (_, output) => Said.Enqueue(output), companion);
    }

    public void Stop()
    {
        Runner?.Dispose();
        Runner = null;
    }

    /// <summary>Starts keepalived; its log goes on from the one before.</summary>
    public void StartKeepalived(string instances) => _keepalived.Add(new Keepalived(_namespace.Path, instances));

    /// <summary>SIGTERM and wait: keepalived sends priority 0 and removes its addresses.</summary>
    public void StopKeepalived() => _keepalived[^1].Dispose();

    /// <summary>The child that speaks VRRP, for signals.</summary>
    public int KeepalivedVrrpPid => _keepalived[^1].VrrpPid;

    public bool Has(string address) =>
        _namespace.Run("ip", "-o", "addr", "show", "dev", "eth0").Contains($" {address}/", StringComparison.Ordinal);

    public string Describe() =>
        $"host {Number}: {_namespace.TryRun("ip", "-br", "addr").Output.ReplaceLineEndings(" ")} {Runner?.Routers[0].State} {Runner?.Failure}\n  {string.Join("\n  ", KeepalivedLog)}";

    public void Dispose()
    {
        Stop();
        _keepalived.ForEach(one => one.Kill());
        _namespace.Dispose();
    }
}
