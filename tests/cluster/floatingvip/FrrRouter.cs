using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Failover;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>FRR's vrrpd on a host, with the zebra it needs and the macvlan it wants to find.</summary>
internal sealed class FrrRouter : IDisposable
{
    private const string Macvlan = "vrrp-51";
    private readonly VrrpHost _host;
    private readonly string _files = Directory.CreateTempSubdirectory("onvt-").FullName;
    private readonly ConcurrentQueue<string> _log = new();
    private readonly Process _process;

    public FrrRouter(VrrpHost host, string root, VrrpConfig config)
    {
        _host = host;
        var ip6 = config.Family == System.Net.Sockets.AddressFamily.InterNetworkV6;
        // The parent would answer ARP for the macvlan's addresses while that is down.
        host.Run("sysctl", "-qw", "net.ipv4.conf.eth0.arp_ignore=1");
        host.Run("ip", "link", "add", Macvlan, "link", "eth0", "type", "macvlan", "mode", "bridge");
        host.Run("ip", "link", "set", Macvlan, "addrgenmode", "random");
        host.Run("ip", "link", "set", Macvlan, "address",
            string.Create(CultureInfo.InvariantCulture, $"00:00:5e:00:0{(ip6 ? 2 : 1)}:{config.VirtualRouterId:x2}"));
        // Without the look for duplicates, which finds the router that has the address until this one takes it over.
        host.Run("sysctl", "-qw", $"net/ipv6/conf/{Macvlan}/accept_dad=0");
        foreach (var address in config.Addresses)
            host.Run("ip", "addr", "add", $"{address}", "dev", Macvlan);
        host.Run("ip", "link", "set", Macvlan, "up");

        var id = config.VirtualRouterId;
        File.WriteAllLines(Path.Combine(_files, "frr.conf"),
        [
            "interface eth0",
            $" vrrp {id} version {(int)config.Version}",
            $" vrrp {id} priority {config.Priority}",
            $" vrrp {id} advertisement-interval {config.AdvertisementIntervalCs * 10}",
            .. config.Addresses.Select(address => $" vrrp {id} {(ip6 ? "ipv6" : "ip")} {address.Address}"),
        ]);
        // Both give up root's rights, and read and write as their own user.
        const string start = $"""
            install -d -o frr -g frr /run/frr && install -o frr -g frr -m 640 {OtherRoot.Files}/frr.conf /run/frr/ && touch /run/frr/zebra.conf
            /usr/lib/frr/zebra -f /run/frr/zebra.conf --log-level errors -P 0 >/dev/null 2>&1 &
            echo $! >{OtherRoot.Files}/zebra.pid
            while ! [ -S /run/frr/zserv.api ]; do sleep 0.1; done
            exec /usr/lib/frr/vrrpd -f /run/frr/frr.conf --log stdout --log-level informational -P 0
            """;
        _process = Process.Start(
            new ProcessStartInfo("nsenter", [$"--net={host.Namespace.Path}", "--", .. OtherRoot.Chroot(root, _files, ["sh", "-c", start])])
            {
                RedirectStandardOutput = true,
                RedirectStandardError = true,
            })!;
        _process.OutputDataReceived += (_, line) => Keep(line.Data);
        _process.ErrorDataReceived += (_, line) => Keep(line.Data);
        _process.BeginOutputReadLine();
        _process.BeginErrorReadLine();
    }

    public IReadOnlyList<string> Log => [.. _log];

    /// <summary>SIGTERM and wait: it hands over, and leaves its macvlan as it was.</summary>
    public void Dispose()
    {
        Signal("-TERM", _process.Id);
        if (!_process.WaitForExit(10_000))
            _process.Kill(entireProcessTree: true);
        _process.Dispose();
        Signal("-KILL", int.Parse(File.ReadAllText(Path.Combine(_files, "zebra.pid")), CultureInfo.InvariantCulture));
        _host.Run("ip", "link", "del", Macvlan);
        Scratch.Remove(_files);
    }

    private static void Signal(string signal, int process) =>
        TestNamespace.Execute("kill", [signal, process.ToString(CultureInfo.InvariantCulture)]);

    private void Keep(string? line)
    {
        if (line is not null)
            _log.Enqueue(line);
    }
}
