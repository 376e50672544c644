using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip.Fence;

namespace OverlayNet.TestHarness.Failover;

/// <summary>A host that has a VIP of both families on eth0, with clients on that link, behind its link eth1, and on itself.</summary>
public sealed class FencedHost : IDisposable
{
    public const string Vip4 = "10.77.0.100", Vip6 = "2001:db8:77::100";
    private static int _hosts;
    private readonly VrrpLan _lan = new(2);
    private GateDispatcher? _dispatcher;

    public FencedHost()
    {
        Host.Run("ip", "addr", "add", $"{Vip4}/24", "dev", "eth0");
        Host.Run("ip", "addr", "add", $"{Vip6}/64", "dev", "eth0", "nodad");
        Connect(Side, "eth1", 78);
    }

    public static IReadOnlyList<string> AllClients { get; } =
        ["lan arp", "lan ipv4", "lan ipv6", "side arp", "side ipv4", "side ipv6", "local ipv4", "local ipv6"];

    public TestNamespace Host => _lan[1].Namespace;
    public TestNamespace Neighbour => _lan[2].Namespace;
    public TestNamespace Side { get; } = new("side");

    public FenceGateConfig Config { get; } = new()
    {
        Name = $"h{Environment.ProcessId}-{Interlocked.Increment(ref _hosts)}",
        Interfaces = ["eth0"],
        Addresses = [IPAddress.Parse(Vip4), IPAddress.Parse(Vip6), IPAddress.Parse("fe80::200:5eff:fe00:233")],
        Advertisements = [new(51, IPAddress.Parse(Vip4), 0), new(51, IPAddress.Parse(Vip6), 1)],
    };

    /// <summary>Links a namespace to the host, which is .1 in 10.SUBNET.0.0/24 and 2001:db8:SUBNET::/64, and its default router.</summary>
    public void Connect(TestNamespace other, string link, int subnet)
    {
        Host.Run("ip", "link", "add", link, "type", "veth", "peer", "name", "eth0", "netns", other.Name);
        foreach (var (netns, name, last) in new[] { (Host, link, 1), (other, "eth0", 2) })
        {
            netns.Run("sh", "-ec", $"ip link set {name} addrgenmode none; ip link set {name} up; " +
                $"ip addr add 10.{subnet}.0.{last}/24 dev {name}; ip addr add fe80::{last}/64 dev {name} nodad; " +
                $"ip addr add 2001:db8:{subnet}::{last}/64 dev {name} nodad");
        }
        other.Run("sh", "-ec", $"ip route add default via 10.{subnet}.0.1; ip route add default via 2001:db8:{subnet}::1");
    }

    /// <summary>The gate of a new daemon, which adopts what the one before has left.</summary>
    public KernelGate Gate(bool tcx = true, FenceGateConfig? config = null)
    {
        _dispatcher?.Dispose();
        _dispatcher = new GateDispatcher(Config.Name, tcx);
        return AnotherGate(config ?? Config);
    }

    public KernelGate AnotherGate(FenceGateConfig config) => Inside(() => new KernelGate(config, _dispatcher!));

    /// <summary>What a daemon does with the gate of a VIP that is gone.</summary>
    public void RemoveGate()
    {
        _dispatcher?.Dispose();
        using var dispatcher = new GateDispatcher(Config.Name);
        Inside(() => KernelGate.Remove(Config.Name, dispatcher));
    }

    public T Inside<T>(Func<T> function)
    {
        using var netns = Host.Open();
        return netns.Run(function);
    }

    public void Inside(Action action)
    {
        using var netns = Host.Open();
        netns.Run(action);
    }

    /// <summary>What the daemon does when the host has changed.</summary>
    public void Repair(params KernelGate[] gates) => Inside(() =>
    {
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route);
        var links = new RouteLinks(socket).Dump();
        _dispatcher!.Reattach(links, new RouteAddresses(socket).Dump());
        var filters = KernelGate.Filters(socket);
        foreach (var gate in gates)
            gate.Repair(links, filters);
    });

    /// <summary>Those of <see cref="AllClients"/> that the VIP answers.</summary>
    public IReadOnlyList<string> Answered()
    {
        Neighbour.Run("ip", "neigh", "flush", "dev", "eth0");
        Func<bool>[] clients =
        [
            () => Arping(Neighbour), () => Ping(Neighbour, Vip4), () => Ping(Neighbour, Vip6),
            () => Arping(Side), () => Ping(Side, Vip4), () => Ping(Side, Vip6),
            () => Ping(Host, Vip4), () => Ping(Host, Vip6),
        ];
        var answers = new bool[clients.Length];
        var threads = clients.Select((client, i) => new Thread(() => answers[i] = client())).ToList();
        threads.ForEach(thread => thread.Start());
        threads.ForEach(thread => thread.Join());
        return [.. AllClients.Where((_, i) => answers[i])];
    }

    /// <summary>Saves the host's ruleset and loads it into a namespace without links, as at boot.</summary>
    /// <returns>The saved text.</returns>
    public string SaveAndBoot(string timeZone = "UTC")
    {
        var saved = Host.Run("env", $"TZ={timeZone}", "nft", "list", "ruleset");
        Assert.Equal((0, ""), TestNamespace.Execute("env", [$"TZ={timeZone}", "unshare", "-n", "nft", "-f", "-"], saved));
        return saved;
    }

    /// <summary>As <c>systemctl reload nftables</c>.</summary>
    public void Reload(string saved) =>
        Assert.Equal((0, ""), TestNamespace.Execute("nsenter", [$"--net={Host.Path}", "nft", "-f", "-"], $"flush ruleset\n{saved}"));

    public static void AwaitBootTime(TimeSpan moment)
    {
        while (BootClock.Now <= moment)
            Thread.Sleep(10);
    }

    public static bool Ping(TestNamespace from, string address) => from.TryRun("busybox", "ping", "-c", "1", "-W", "2", address).Code == 0;

    public void Dispose()
    {
        RemoveGate();
        Side.Dispose();
        _lan.Dispose();
    }

    private static bool Arping(TestNamespace from) =>
        from.TryRun("busybox", "arping", "-f", "-c", "1", "-w", "2", "-I", "eth0", Vip4).Code == 0;
}
