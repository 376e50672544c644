using System.Collections.Concurrent;
using System.Diagnostics;
using OverlayNet.Kernel;
using OverlayNet.Overlay;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Overlay;

/// <summary>What the monitor hears, and how soon.</summary>
public sealed class MonitorTests : IDisposable
{
    private readonly Underlay _underlay = new(2);
    private readonly BlockingCollection<OverlayEvent> _events = [];
    private readonly OverlayMonitor _monitor;

    public MonitorTests() => _monitor = new OverlayMonitor(NamedNamespaces.PathOf(_underlay.Hosts[0].Name), _events.Add);

    public void Dispose()
    {
        _monitor.Dispose();
        _underlay.Dispose();
        _events.Dispose();
    }

    [Fact]
    public void TheEndOfANamespaceIsHeardAtOnceByItsNameAndByItsLink()
    {
        var host = _underlay.Hosts[0];
        var named = _underlay.Container("named");
        // A container of a runtime: a process in a namespace without a name.
        using var process = Shell.Start("unshare", "-n", "sleep", "1000");
        var path = $"/proc/{process.Id}/ns/net";
        WaitUntil(() => File.ResolveLinkTarget(path, false)?.Name != File.ResolveLinkTarget("/proc/self/ns/net", false)?.Name);
        var network = new TestNetwork("web", 5201).With(host, named, 11);
        var config = network.For(host, _underlay.Hosts);
        config = config with
        {
            Endpoints = [.. config.Endpoints, config.Endpoints[0] with { Id = "web-12", HostInterface = "ve12", Netns = path,
                Mac = network.Mac(12), Address4 = network.Address4(12), Address6 = network.Address6(12) }]
        };
        host.Config = host.Config with { Networks = [config] };
        _monitor.Watch(host.Config);
        Assert.All(host.Apply().Endpoints.Values, report => Assert.Equal(EndpointOutcome.Ready, report.Outcome));
        _monitor.Watch(host.Config);

        process.Kill();
        process.WaitForExit();
        var clock = Stopwatch.StartNew();
        Assert.Equal(new EndpointVanished("web", "web-12"), Wait<EndpointVanished>());
        var byLink = clock.Elapsed;
        clock.Restart();
        _underlay.RemoveContainer(named);
        Assert.Equal(new EndpointVanished("web", "web-11"), Wait<EndpointVanished>());
        Console.WriteLine($"heard the end of a process's namespace after {byLink.TotalMilliseconds:f1} ms, of a named one " +
            $"after {clock.Elapsed.TotalMilliseconds:f1} ms");
    }

    [Fact]
    public void ANamespaceThatARuntimeCreatesAfterItAskedForTheNetworkIsHeard()
    {
        var host = _underlay.Hosts[0];
        var name = _underlay.Container("late");
        _underlay.RemoveContainer(name);
        var network = new TestNetwork("web", 5203).With(host, name, 11).For(host, _underlay.Hosts);
        var pending = network.Endpoints[0] with { RuntimeConfigured = true, HandOver = "vc11" };
        _monitor.Watch(host.Config with { Networks = [network with { Endpoints = [pending] }] });
        Assert.Empty(_events.OfType<NamespaceAppeared>());

        NamedNamespaces.Create(name);

        Assert.Equal(new NamespaceAppeared(), Wait<NamespaceAppeared>());
    }

    [Fact]
    public void ChangesByHandAreHeardAndMended()
    {
        var host = _underlay.Hosts[0];
        var (a, b) = (_underlay.Container("a"), _underlay.Container("b"));
        var network = new TestNetwork("web", 5202).With(host, a, 11).With(_underlay.Hosts[1], b, 12);
        _underlay.Apply(network);
        _monitor.Watch(host.Config);
        var netns = host.Netns("web");
        foreach (var damage in new[]
        {
            $"bridge -n {netns} fdb del 02:42:00:01:00:0c dev vx0 self",
            $"ip -n {netns} neigh del 10.96.1.12 dev br0",
            $"ip -n {netns} addr flush dev br0",
            $"ip -n {netns} link set vx0 down",
            $"ip -n {netns} link set vx0 type bridge_slave flood on",
            $"ip -n {netns} route del 10.96.1.0/24",
            $"ip -n {host.Name} link del oe{host.Config.NodeShortId}{5202:x6}",
            $"ip netns del {netns}",
        })
        {
            while (_events.TryTake(out _, TimeSpan.FromMilliseconds(100)))
            {
            }
            Shell.Run(damage);
            Wait<OverlayChanged>(damage);
            Assert.NotEmpty(host.Apply().Changes);
            Assert.True(host.Apply().InSync, damage);
            _monitor.Watch(host.Config);
            Overlays.AssertPing(a, network.Address4(12));
        }
    }

    [Fact]
    public void A_resync_as_deep_as_the_monitor_asks_repairs_the_damage_and_a_port_needs_no_routes()
    {
        var host = _underlay.Hosts[0];
        _underlay.Apply(new TestNetwork("web", 5209).With(host, _underlay.Container("a"), 11));
        host.Config = host.Config with { Networks = [host.Config.Networks[0] with { HostAccess = true }] };
        host.Apply();
        _monitor.Watch(host.Config);
        var (link, port) = ($"ip -n {host.Netns("web")} link set", host.Config.Networks[0].Endpoints[0].HostInterface);

        Assert.Equal(ResyncDepth.Links, ScopeAfter($"{link} {port} type bridge_slave learning on").DepthOf("web"));
        string[] damages =
        [
            $"{link} {port} down", $"{link} {port} nomaster", $"{link} br0 down && {link} br0 up",
            $"ip -n {host.Name} route del 10.96.1.11", $"ip -n {host.Name} -6 route del fd00:96:1::/64 table 28534",
        ];
        foreach (var damage in damages)
        {
            Assert.NotEmpty(host.Overlay.ApplyChange(host.Config, host.Config, ScopeAfter(damage)).Changes);
            Assert.True(host.Apply().InSync, damage);
        }

        OverlayScope ScopeAfter(string damage)
        {
            // Also waits for the notifications that an earlier change still causes.
            while (_events.TryTake(out _, TimeSpan.FromSeconds(2)))
            {
            }
            Array.ForEach(damage.Split(" && "), command => Shell.Run(command));
            var scope = OverlayScope.Nothing.With("web", Wait<OverlayChanged>(damage).Depth);
            while (_events.TryTake(out var heard, TimeSpan.FromMilliseconds(100)))
                scope = heard is OverlayChanged changed ? scope.With("web", changed.Depth) : scope;
            return scope;
        }
    }

    [Fact]
    public void AnEndpointThatWasGoneBeforeWatchingIsReported()
    {
        var host = _underlay.Hosts[0];
        var network = new TestNetwork("web", 5203).With(host, "ovt-no-such-container", 11);
        _underlay.Apply(network);
        _monitor.Watch(host.Config);
        Assert.Equal(new EndpointVanished("web", "web-11"), Wait<EndpointVanished>());
    }

    private T Wait<T>(string after = "") where T : OverlayEvent
    {
        while (_events.TryTake(out var item, TimeSpan.FromSeconds(20)))
        {
            if (item is T wanted)
                return wanted;
        }
        throw new TimeoutException($"no {typeof(T).Name} after {after}");
    }

    private static void WaitUntil(Func<bool> condition)
    {
        var clock = Stopwatch.StartNew();
        while (!condition())
        {
            if (clock.Elapsed > TimeSpan.FromSeconds(20))
                throw new TimeoutException();
            Thread.Sleep(5);
        }
    }
}
